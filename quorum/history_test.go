package quorum

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

var (
	seed      = flag.Uint64("seed", 0, "run only the history of this seed")
	histories = flag.Uint64("histories", 20, "how many histories to run, with the seeds from 1 on")
)

// TestHistories runs clients against a cluster whose links are randomly slow, unresponsive or cut,
// and checks the quorum guarantees after every read.
func TestHistories(t *testing.T) {
	longtest.Heavy(t)
	seeds := []uint64{*seed}
	if *seed == 0 {
		seeds = nil
		for s := range *histories {
			seeds = append(seeds, s+1)
		}
	}
	for _, s := range seeds {
		for _, faults := range []bool{false, true} {
			for _, sloppy := range []bool{false, true} {
				t.Run(fmt.Sprintf("seed=%d/faults=%v/sloppy=%v", s, faults, sloppy), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { runHistory(t, s, faults, sloppy) })
				})
			}
		}
	}
}

// history records the operations of one run.
type history struct {
	t      *testing.T
	sloppy bool

	mu    sync.Mutex
	acked map[ring.Key][]vclock.Sibling // writes that were acknowledged
	// writes that relied on fallback nodes, which count once their hints are delivered
	hinted   map[ring.Key][]vclock.Sibling
	contexts map[ring.Key][]vclock.Clock                  // the contexts of all writes
	writer   map[ring.Key]map[vclock.Dot]vclock.RequestID // the request id of every dot that a read has returned
	seen     map[ring.Key]vclock.Clock                    // the join of the clocks that reads with RepairBefore have returned
	reads    int
	failures int
}

func runHistory(t *testing.T, seed uint64, faults, sloppy bool) {
	c := newCluster(t, 5, 3, Config{FollowUpTimeout: time.Second})
	h := &history{
		t: t, sloppy: sloppy, acked: map[ring.Key][]vclock.Sibling{}, hinted: map[ring.Key][]vclock.Sibling{},
		contexts: map[ring.Key][]vclock.Clock{},
		writer:   map[ring.Key]map[vclock.Dot]vclock.RequestID{}, seen: map[ring.Key]vclock.Clock{},
	}
	for i, n := range c.nodes {
		n.store.fsync = time.Duration(i) * time.Millisecond
		n.randomizeLinks(rand.New(rand.NewPCG(seed, uint64(i))), false)
	}
	var clients sync.WaitGroup
	for i := range 4 {
		clients.Go(func() { h.runClient(c, rand.New(rand.NewPCG(seed, 100+uint64(i)))) })
	}
	stop := make(chan struct{})
	var nemesis sync.WaitGroup
	nemesis.Go(func() {
		rnd := rand.New(rand.NewPCG(seed, 99))
		for faults {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(rnd.IntN(200)) * time.Millisecond):
				n := c.nodes[rnd.IntN(len(c.nodes))]
				n.randomizeLinks(rnd, rnd.IntN(3) > 0)
				n.randomizeGossip(rnd)
			}
		}
	})
	clients.Wait()
	close(stop)
	nemesis.Wait()
	if !faults && h.failures > 0 {
		t.Errorf("%d requests failed without faults", h.failures)
	}
	// After the faults are healed, a read of all replicas returns every write and leaves the
	// replicas equal.
	for _, n := range c.nodes {
		n.markAllUp()
		n.randomizeLinks(rand.New(rand.NewPCG(seed, 98)), false)
	}
	time.Sleep(10 * time.Second)
	h.deliverHints(c)
	for key := range h.acked {
		o := strictOptions(3)
		o.R, o.RepairBefore = LevelAll, true
		if !h.checkedRead(c.nodes[0], key, o) {
			t.Error("the last read failed")
		}
		owners := c.preferenceList(key)
		for _, n := range owners[1:3] {
			if !n.object(key).Equal(owners[0].object(key)) {
				t.Errorf("replicas differ after healing")
			}
		}
	}
	if h.reads < 50 {
		t.Errorf("only %d reads were checked", h.reads)
	}
	c.close()
}

// deliverHints delivers all hints to their owners.
func (h *history) deliverHints(c *testCluster) {
	hints := 0
	for _, n := range c.nodes {
		for _, owner := range c.nodes {
			for i := range 2 {
				key := ring.Key{Bucket: "b", Key: fmt.Sprint(i)}
				if o := n.hint(owner, key); !o.Missing() {
					hints++
					owner.seed(key, o)
				}
			}
		}
	}
	for key, writes := range h.hinted {
		h.acked[key] = append(h.acked[key], writes...)
	}
	h.t.Logf("%d hints, %d writes relied on fallbacks", hints, len(h.hinted[ring.Key{Bucket: "b", Key: "0"}]))
}

// randomizeLinks gives the node's links random delays, and also random faults if faulty is set.
func (n *testNode) randomizeLinks(rnd *rand.Rand, faulty bool) {
	for i, l := range n.links {
		if i == n.index {
			continue // the local replica is always reachable
		}
		l.mu.Lock()
		l.delay = time.Duration(rnd.IntN(5000)) * time.Microsecond
		l.cut, l.unresponsive = false, false
		if faulty {
			switch rnd.IntN(6) {
			case 0:
				l.cut = true
			case 1:
				l.unresponsive = true
			case 2:
				l.delay = time.Duration(rnd.IntN(1500)) * time.Millisecond
			}
		}
		l.mu.Unlock()
	}
}

// randomizeGossip gives the node a random, and possibly wrong, view of which members are up.
func (n *testNode) randomizeGossip(rnd *rand.Rand) {
	alive := make([]bool, len(n.cluster.nodes))
	for i := range alive {
		alive[i] = i == n.index || rnd.IntN(4) > 0
	}
	n.aliveOverride.Store(&alive)
}

func (n *testNode) markAllUp() {
	alive := make([]bool, len(n.cluster.nodes))
	for i := range alive {
		alive[i] = true
	}
	n.aliveOverride.Store(&alive)
}

// runClient reads and writes two keys. Its writes are either blind or use the context of a read.
func (h *history) runClient(c *testCluster, rnd *rand.Rand) {
	for range 60 {
		time.Sleep(time.Duration(rnd.IntN(30)) * time.Millisecond)
		n := c.nodes[rnd.IntN(len(c.nodes))]
		key := ring.Key{Bucket: "b", Key: fmt.Sprint(rnd.IntN(2))}
		o := Options{N: 3, R: 2, PR: 2, W: 2, PW: 2, NotFoundOK: true, Timeout: 2 * time.Second, RepairBefore: rnd.IntN(2) == 0, Sloppy: h.sloppy}
		if h.sloppy && rnd.IntN(2) == 0 {
			o.PR, o.PW = 0, 0
		}
		if rnd.IntN(2) == 0 {
			h.checkedRead(n, key, o)
			continue
		}
		var base vclock.Clock
		if rnd.IntN(3) > 0 {
			res, err := n.coordinator.Get(context.Background(), GetRequest{Key: key, Options: o})
			if err != nil {
				continue
			}
			base = res.Object.Context()
		}
		h.write(n, key, o, base, rnd.IntN(5) == 0)
	}
}

func (h *history) write(n *testNode, key ring.Key, o Options, base vclock.Clock, deleted bool) {
	r := newPutRequest("", o, base)
	r.Key, r.ReturnBody, r.Deleted = key, true, deleted
	if !deleted {
		r.Value = r.RequestID[:]
	}
	h.mu.Lock()
	h.contexts[key] = append(h.contexts[key], base)
	h.mu.Unlock()
	res, err := n.coordinator.Put(context.Background(), r)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.failures++
		return
	}
	acked := h.acked
	if o.PW == 0 {
		acked = h.hinted
	}
	if res.Receipt.Primaries < int(o.PW) || res.Receipt.Durable < 2 {
		h.t.Errorf("acknowledged with %+v", res.Receipt)
	}
	for _, s := range res.Object.Siblings {
		if s.RequestID == r.RequestID {
			acked[key] = append(acked[key], s)
			return
		}
	}
	// Two owners may assign dots to one request, and a later write may already have replaced this
	// dot.
	if !h.isCovered(key, res.Object.Clock) {
		h.t.Errorf("an acknowledged write is not in the object that came with it")
	}
}

// isCovered reports whether the context of any write includes an actor of clock.
func (h *history) isCovered(key ring.Key, clock vclock.Clock) bool {
	for _, c := range h.contexts[key] {
		for _, d := range clock {
			if c.Get(d.Actor) > 0 {
				return true
			}
		}
	}
	return false
}

// checkedRead reads a key and checks three properties. Every write that was acknowledged earlier is
// present or was replaced by a later write, no dot belongs to two writes, and reads with
// RepairBefore are monotonic.
func (h *history) checkedRead(n *testNode, key ring.Key, o Options) bool {
	h.mu.Lock()
	acked, minClock := h.acked[key], h.seen[key]
	if o.PR == 0 && o.R != LevelAll {
		acked, minClock = nil, nil // the read may have reached only fallback nodes
	}
	h.mu.Unlock()
	res, err := n.coordinator.Get(context.Background(), GetRequest{Key: key, Options: o})
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.failures++
		return false
	}
	h.reads++
	for _, s := range acked {
		if !res.Object.Clock.Covers(s.Dot) {
			h.t.Errorf("the acknowledged %v is not known to a later read", s.Dot)
		}
		if !h.isPresent(key, res.Object, s) {
			h.t.Errorf("the acknowledged %v is lost", s.Dot)
		}
	}
	if h.writer[key] == nil {
		h.writer[key] = map[vclock.Dot]vclock.RequestID{}
	}
	for _, s := range res.Object.Siblings {
		if id, ok := h.writer[key][s.Dot]; ok && id != s.RequestID {
			h.t.Errorf("dot %v was used twice", s.Dot)
		}
		h.writer[key][s.Dot] = s.RequestID
	}
	if !res.Object.Clock.Descends(minClock) {
		h.t.Errorf("a read returned older data than an earlier read with RepairBefore")
	}
	if o.RepairBefore && o.PR > 0 {
		h.seen[key] = h.seen[key].Join(res.Object.Clock)
	}
	return true
}

// isPresent reports whether a write is in the object or was read by a later writer. It compares
// request ids, because two owners may have assigned dots to the write.
func (h *history) isPresent(key ring.Key, o vclock.Object, s vclock.Sibling) bool {
	if o.HasRequest(s.RequestID) {
		return true
	}
	for _, c := range h.contexts[key] {
		if c.Covers(s.Dot) || (vclock.Object{Clock: c}).Replaced(s.RequestID) {
			return true
		}
	}
	return false
}
