package membership

// sleep-ok: a town is always inside a bubble.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// town is a world whose nodes serve, and change their ring. Its own fields are under the world's lock.
type town struct {
	*world
	hashes   map[uint64]string // of each version that was ever on a disk
	versions map[string]uint64 // on the disk of each node, by uuid
	slow     time.Duration     // up to which a member needs for a step
	took     map[string]steps  // by UUID, from the members that responded
	ballots  func(from *formNode)
	disk     *plan.Disk // of each member
	apart    bool       // two parts live, each with its own chain
}

// steps is when a member has done what the version waits for.
type steps struct {
	version         uint64
	drained, copied time.Time
}

func newTown(t *testing.T, seed uint64) *town {
	w := &town{world: newWorld(t, seed), hashes: map[uint64]string{}, versions: map[string]uint64{}, took: map[string]steps{}}
	w.joined, w.refuses = w.live, w.refuse
	return w
}

// begin starts node i. Those above expect join a ring.
func (w *town) begin(i, expect int, change ...func(*FormConfig)) *formNode {
	self := selfAt(i)
	w.mu.Lock()
	n := w.nodes[self.Peer]
	if n == nil {
		n = &formNode{uuid: self.UUID, addr: self.Peer, store: newStore()}
		n.store.told = func(name string) { w.saved(n, name) }
		w.nodes[self.Peer] = n
	}
	n.life = w.rng.Uint64()
	w.mu.Unlock()
	cfg := w.config(n, i, 3)
	if cfg.Expect = expect; i > expect {
		cfg.Expect = 1
	}
	for _, c := range change {
		c(&cfg)
	}
	return w.run(n, cfg)
}

// saved checks each ring that comes to a disk: all versions are one chain, and members differ by one version at most.
func (w *town) saved(n *formNode, name string) {
	if name != RingFile {
		return
	}
	doc, err := ring.DecodeDocument(n.store.docs[name])
	if err != nil {
		w.t.Error(err)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.apart {
		return
	}
	if h := w.hashes[doc.Version]; h != "" && h != doc.Hash() {
		w.t.Errorf("there are two rings of version %d", doc.Version)
	}
	w.hashes[doc.Version], w.versions[n.uuid] = doc.Hash(), doc.Version
	for _, m := range doc.Members {
		if v := w.versions[m.UUID]; !m.Dead && v > 0 && v+1 < doc.Version {
			w.t.Errorf("%s takes version %d, and %s has %d", n.uuid, doc.Version, m.UUID, v)
		}
	}
}

// live is the life of a member.
func (w *town) live(ctx context.Context, n *formNode, chain *Chain) error {
	c, err := NewChanger(ChangerConfig{
		Self: n.uuid, Chain: chain, Store: n.store, RemovalRisk: noRisk, Taken: func(ring.Document) {},
		Call: func(ctx context.Context, uuid string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if kind == cluster.KindBallot && w.ballots != nil {
				// The hook may break the command off. Then this ballot must not leave.
				if w.ballots(n); ctx.Err() != nil {
					return nil, ctx.Err()
				}
			}
			return w.call(ctx, n, w.addr(uuid), kind, payload)
		},
		Alive: func(uuid string) bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, o := range w.nodes {
				if o.uuid == uuid {
					return o.former != nil && !w.cut[[2]string{n.addr, o.addr}] && !w.cut[[2]string{o.addr, n.addr}]
				}
			}
			return false
		},
		State: func(version uint64, all bool) Report { return w.state(n.uuid, chain.Document().Version, version, all) },
	})
	if err != nil {
		return err
	}
	w.mu.Lock()
	n.changer = c
	w.mu.Unlock()
	return c.Run(ctx)
}

func (w *town) addr(uuid string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for addr, n := range w.nodes {
		if n.uuid == uuid {
			return addr
		}
	}
	return ""
}

// state is what a member says of its work, which takes it some time.
func (w *town) state(uuid string, have, version uint64, all bool) Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, now := w.took[uuid], time.Now()
	if have < s.version {
		return Report{Version: s.version} // another ring has come meanwhile
	}
	if s.version != have {
		s = steps{version: have, drained: now.Add(w.late())}
	}
	r := Report{Version: have, Drained: !now.Before(s.drained), Waits: "it is busy"}
	if all && have == version && s.copied.IsZero() {
		if !r.Drained {
			w.t.Errorf("%s is told that all have drained version %d", uuid, version)
		}
		s.copied = now.Add(w.late())
	}
	w.took[uuid] = s
	r.Copied = all && !now.Before(s.copied)
	r.Clean, r.Disk = r.Copied, w.disk
	return r
}

func (w *town) late() time.Duration { return time.Duration(w.rng.Int64N(int64(w.slow) + 1)) }

// refuse serves members of the same part only.
func (w *town) refuse(from *formNode, by *Chain, kind cluster.Kind) error {
	w.mu.Lock()
	f := from.former
	w.mu.Unlock()
	if kind != cluster.KindJoin && (f == nil || f.chain.Document() == nil || isSplit(*by.Document(), *f.chain.Document())) {
		return errors.New("a stranger")
	}
	if doc := by.Document(); kind != cluster.KindJoin && (!isMember(doc, from.uuid) || Removed(doc, from.uuid)) {
		return errors.New("no member")
	}
	return nil
}

// settled waits until all that run have the same ring with so many members, and no change is open.
func (w *town) settled(members int, within time.Duration) ring.Document {
	w.t.Helper()
	reason := ""
	for until := time.Now().Add(within); time.Now().Before(until); time.Sleep(time.Second) {
		var doc ring.Document
		if doc, reason = w.agreed(members); reason == "" {
			return doc
		}
	}
	w.t.Fatalf("after %v: %s", within, reason)
	return ring.Document{}
}

func (w *town) agreed(members int) (doc ring.Document, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		if n.former == nil || n.err != nil {
			continue
		}
		if n.changer == nil {
			return doc, fmt.Sprintf("%s waits: %s", n.uuid, n.former.Waiting())
		}
		own := n.former.chain.Document()
		_, open := own.Advance()
		switch {
		case open || own.Invites():
			return doc, fmt.Sprintf("%s has an open change, version %d, and waits: %s", n.uuid, own.Version, n.changer.Status().Waits)
		case doc.Version != 0 && doc.Hash() != own.Hash():
			return doc, fmt.Sprintf("versions %d and %d", doc.Version, own.Version)
		}
		doc = *own
	}
	if len(doc.Members) != members {
		return doc, fmt.Sprintf("%d members, want %d", len(doc.Members), members)
	}
	return doc, ""
}

// found makes a town of three.
func found(t *testing.T, seed uint64) *town {
	w := newTown(t, seed)
	w.slow = time.Duration(rand.New(rand.NewPCG(seed, 3)).Int64N(int64(3 * time.Second)))
	for i := 1; i <= 3; i++ {
		w.begin(i, 3)
	}
	w.settled(3, 10*time.Second)
	return w
}

func (w *town) at(i int) *formNode { return w.nodes[selfAt(i).Peer] }
