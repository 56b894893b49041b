package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// session is one client: it remembers what it last read of each key.
type session struct {
	c     *Cluster
	h     *History
	name  string
	rng   *rand.Rand
	style style
	think int // it waits up to so many milliseconds between two requests
	last  map[ring.Key]view
	ops   int
}

// style is what a client asks for as a rule.
type style int

const (
	anyNode   style = iota // fallbacks may stand in for owners
	ownersToo              // a majority of owners reads and writes, repaired before the answer: read your writes, monotonic reads
	noSloppy               // fallbacks count for nothing
	styles
)

func keyOf(i int) ring.Key {
	return ring.Key{Type: "default", Bucket: "sim", Key: fmt.Sprintf("k%d", i)}
}

// run works until the deadline.
func (s *session) run(until time.Time) {
	for time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(s.think)) * time.Millisecond)
		if s.ops++; s.c.plan.reaps {
			s.live()
			continue
		}
		key := keyOf(s.rng.IntN(keys))
		if s.rng.IntN(100) < 45 {
			s.read(key)
		} else {
			s.write(key)
		}
	}
}

// options draws levels: mostly majorities, sometimes others.
func (s *session) options() quorum.Options {
	o := quorum.Options{
		N: s.c.plan.nval, Lossy: s.c.plan.lossy, R: quorum.LevelQuorum, W: quorum.LevelQuorum, DW: quorum.LevelQuorum, NotFoundOK: true,
		Timeout: time.Duration(500+s.rng.IntN(4000)) * time.Millisecond,
	}
	sloppy(&o, s.style != noSloppy)
	if s.style == ownersToo {
		o.PR, o.PW, o.RepairBefore = quorum.LevelQuorum, quorum.LevelQuorum, true
		return o
	}
	switch s.rng.IntN(10) {
	case 0:
		o.R, o.W, o.DW = 1, 1, 1
	case 1:
		o.R, o.W, o.DW = quorum.LevelAll, quorum.LevelAll, quorum.LevelAll
	case 2:
		o.PR, o.PW = quorum.LevelQuorum, quorum.LevelQuorum
	case 3:
		o.RepairBefore = true
	}
	return o
}

func (s *session) read(key ring.Key) { s.readAt(s.rng.IntN(len(s.c.machines)), key, s.options()) }

func (s *session) readAt(at int, key ring.Key, o quorum.Options) {
	var got quorum.GetResult
	start := time.Now()
	if !s.c.ask(at, func(c *quorum.Coordinator) (err error) {
		got, err = c.Get(context.Background(), quorum.GetRequest{Key: key, Options: o})
		return err
	}) {
		return
	}
	s.learn(got.Object, read{key: key, start: start, receipt: got.Receipt, firm: o.RepairBefore, promise: promised(o, o.PR, o.R),
		what: fmt.Sprintf("the read of %s at %s (r=%d, %+v)", s.name, s.c.machines[at].name, o.R, got.Receipt)})
	s.last[key] = viewOf(key, got.Object)
}

// learn notes an answer that showed an object.
func (s *session) learn(o vclock.Object, r read) {
	if o.Missing() && r.receipt.Primaries == 0 {
		return // a write that was forwarded answers without the object
	}
	r.end, r.found = time.Now(), ids(o)
	s.h.observe(r.key, o)
	s.h.read(r)
}

// ask has a node do something, and reports whether its client got an answer without an error.
func (c *Cluster) ask(at int, do func(*quorum.Coordinator) error) bool {
	n, life := c.running(at)
	if n == nil {
		return false
	}
	still := &c.machines[at].disk.still
	still.pass()
	err := do(n.Coordinator())
	still.pass()
	_, now := c.running(at)
	return err == nil && now == life
}

func (s *session) write(key ring.Key) {
	o := s.options()
	req := quorum.PutRequest{Key: key, ContentType: "text/plain", Options: o}
	for i := range req.RequestID {
		req.RequestID[i] = byte(s.rng.Uint32())
	}
	if req.RequestID.IsLasting() {
		req.RequestID[0]++ // its record would stay for a day
	}
	kind := "blind write"
	seen := map[vclock.RequestID]bool{}
	if known := s.last[key]; known.context != nil && s.rng.IntN(5) > 0 {
		kind = "write"
		req.Context, seen = known.context, known.saw
		if roll := s.rng.IntN(6); roll == 0 || s.c.plan.reaps && roll < 4 {
			kind, req.Deleted = "delete", true
		}
	} else if !s.c.plan.reaps && s.rng.IntN(6) == 0 {
		s.deleteAny(key, req.RequestID, o)
		return
	}
	what := fmt.Sprintf("%s %x of %s (w=%d)", kind, req.RequestID[:4], s.name, o.W)
	var life time.Duration
	if !req.Deleted {
		if life = s.lifetime(); life > 0 {
			req.Expiry = time.Now().Add(life).UnixMilli()
		}
		req.Value = []byte(what)
		if s.rng.IntN(60) == 0 {
			req.Value = append(req.Value, make([]byte, 150<<10)...) // in chunks and, with siblings, in parts
		}
	}
	w := s.h.begin(write{id: req.RequestID, key: key, seen: seen, start: time.Now(), what: what, deleted: req.Deleted, life: life,
		promise: promised(o, o.PW, o.W)})
	s.insist(w, func(at int) bool {
		var res quorum.PutResult
		req.Attempt = len(w.tries)
		ok := s.c.ask(at, func(c *quorum.Coordinator) (err error) {
			res, err = c.Put(context.Background(), req)
			return err
		})
		if ok {
			s.learn(res.Object, read{key: key, start: w.start, receipt: quorum.Receipt{N: res.Receipt.N}, what: "the response to " + what})
			s.h.acknowledge(w, res.Receipt)
		}
		return ok
	})
}

// deleteAny deletes whatever is there. What that is only the node knows, which reads it first.
func (s *session) deleteAny(key ring.Key, id vclock.RequestID, o quorum.Options) {
	w := s.h.begin(write{id: id, key: key, seen: map[vclock.RequestID]bool{}, start: time.Now(),
		what: fmt.Sprintf("delete %x of %s without a context (w=%d)", id[:4], s.name, o.W), any: true, looked: s.c.plan.owners(o),
		promise: promised(o, o.PW, o.W)})
	s.insist(w, func(at int) bool {
		var res quorum.DeleteResult
		ok := s.c.ask(at, func(c *quorum.Coordinator) (err error) {
			res, err = c.Delete(context.Background(), quorum.DeleteRequest{Key: key, RequestID: id, Attempt: len(w.tries), Options: o})
			return err
		})
		switch {
		case ok && res.NotFound:
			s.learn(res.Object, read{key: key, start: w.tries[len(w.tries)-1].at, receipt: res.Receipt, what: "the read before " + w.what})
		case ok:
			s.h.acknowledge(w, res.Receipt)
		}
		return ok
	})
}

// insist has a client try a write at one node after the other until it is acknowledged, or it gives
// up. Tries with one id are one write, though more than one node may have stored it.
func (s *session) insist(w *write, put func(at int) bool) {
	for range 1 + s.rng.IntN(3) {
		at := s.rng.IntN(len(s.c.machines))
		w.tries = append(w.tries, try{s.c.machines[at].name, time.Now()})
		if put(at) || s.c.plan.reaps {
			return
		}
	}
}
