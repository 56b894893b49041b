package membership

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// doneQuestion is the request of cluster.KindDone.
type doneQuestion struct {
	Version  uint64    `json:"Version"`            // of the asker's ring
	Drained  bool      `json:"Drained"`            // all members have drained that version
	Document []byte    `json:"Document,omitempty"` // for one that has an older ring
	Looks    bool      `json:"Looks"`              // the asker looks after changes
	Waits    string    `json:"Waits,omitempty"`    // for what the next ring waits, if it does
	Pace     paceOrder `json:"Pace,omitzero"`
}

// doneAnswer is the answer to it.
type doneAnswer struct {
	Report   Report    `json:"Report"`
	Joiners  []joiner  `json:"Joiners,omitempty"`  // who has asked this member
	Accepted []byte    `json:"Accepted,omitempty"` // a next ring that may be decided or not
	Pace     paceOrder `json:"Pace,omitzero"`
}

// poll asks all members how far they are, and hands the present ring to those who have an older one. looks says that this node
// looks after changes.
func (c *Changer) poll(ctx context.Context, looks bool) polled {
	p := polled{doc: *c.cfg.Chain.Document(), reports: map[string]Report{}, silent: map[string]time.Duration{}, risk: c.cfg.RemovalRisk}
	c.mu.Lock()
	q := doneQuestion{Version: p.doc.Version, Drained: c.rounds.drained && c.rounds.version == p.doc.Version, Looks: looks, Waits: c.waits, Pace: c.pace}
	c.mu.Unlock()

	// Each question is encoded once, for all: with many members a ring takes some 100 KiB.
	question := encode(q)
	late := sync.OnceValue(func() []byte {
		q.Document = encodeRing(p.doc)
		return encode(q)
	})
	answers := askMembers(ctx, c, others(p.doc, c.cfg.Self), func(ctx context.Context, uuid string) (a doneAnswer, err error) {
		a, err = ask[doneAnswer](ctx, c, uuid, doneEndpoint, question)
		switch {
		case cluster.IsUnknownKind(err):
			return doneAnswer{Report: Report{Version: p.doc.Version, Waits: "it runs an older version that does " +
				"not support membership changes; upgrade it"}}, nil
		case err != nil:
			c.greet(ctx, uuid) // one that has removed this node answers nothing else
			return a, err
		case a.Report.Version < p.doc.Version:
			return ask[doneAnswer](ctx, c, uuid, doneEndpoint, late())
		}
		return a, nil
	})
	for uuid, a := range answers {
		if a.Report.Version > p.doc.Version {
			c.greet(ctx, uuid)
			break // one is enough, and if it was not, the next round asks another one
		}
	}
	answers[c.cfg.Self] = doneAnswer{Report: c.cfg.State(q.Version, q.Drained), Accepted: c.accepted(&p.doc), Joiners: c.asking()}
	for _, uuid := range slices.Sorted(maps.Keys(answers)) {
		a := answers[uuid]
		p.reports[uuid] = a.Report
		p.joiners = append(p.joiners, a.Joiners...)
		if doc, err := ring.DecodeDocument(a.Accepted); err == nil && doc.Parent == p.doc.Hash() {
			p.accepted = &doc
		}
		c.obey(a.Pace)
	}
	p.joiners = inOrder(p.joiners)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rounds.note(&p, c.cfg.Alive, time.Now())
	p.alarm = c.alarm
	return p
}

func (c *Changer) asking() []joiner {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.joiners.lately(time.Now())
}

// greet takes the ring of a member, if it is a later one.
func (c *Changer) greet(ctx context.Context, uuid string) {
	if h, err := ask[hello](ctx, c, uuid, helloEndpoint, encode(hello{})); err == nil {
		c.learn(h.Document)
	}
}

// learn takes a ring that came with an answer, if there is one and it is a later one.
func (c *Changer) learn(data []byte) {
	if len(data) == 0 {
		return
	}
	doc, err := ring.DecodeDocument(data)
	if err == nil && doc.Cluster == c.cfg.Chain.Document().Cluster && doc.Version >= c.cfg.Chain.Document().Version {
		err = c.Take(doc)
	}
	if err != nil {
		c.cfg.Logger.Warn("could not apply a ring received from another node", "err", err)
	}
}

// others returns the uuids of the other members that are not dead.
func others(doc ring.Document, self string) (uuids []string) {
	for _, m := range doc.Members {
		if m.UUID != self && !m.Dead {
			uuids = append(uuids, m.UUID)
		}
	}
	return uuids
}

// askMembers asks all these members at once, and returns the answers of those who gave one, by uuid.
func askMembers[A any](ctx context.Context, c *Changer, uuids []string, ask func(ctx context.Context, uuid string) (A, error)) map[string]A {
	var mu sync.Mutex
	var wg sync.WaitGroup
	answers := map[string]A{}
	for _, uuid := range uuids {
		wg.Go(func() {
			a, err := ask(ctx, uuid)
			if err != nil {
				c.cfg.Logger.Debug("a membership request to a member failed", "member", uuid, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[uuid] = a
		})
	}
	wg.Wait()
	return answers
}

// ask asks one member.
func ask[A any](ctx context.Context, c *Changer, uuid string, endpoint rpc.RawEndpoint, question []byte) (a A, err error) {
	within := callTimeout
	if !c.cfg.Alive(uuid) {
		within = absentTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	data, err := endpoint.Call(ctx, c.cfg.Call, uuid, question)
	if err == nil {
		err = json.Unmarshal(data, &a)
	}
	return a, err
}
