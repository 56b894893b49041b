package quorum

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// A node that is not an owner reads from the fastest owner.
func TestGetPrefersFast(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		n := owners[3]
		for _, o := range owners[:3] {
			o.seed(testKey, newObject(9, "v"))
		}
		n.links[owners[0].index].delay = 20 * time.Millisecond
		n.links[owners[1].index].delay = 5 * time.Millisecond
		n.links[owners[2].index].delay = 1 * time.Millisecond
		all := strictOptions(3)
		all.R = LevelAll
		for range 3 {
			if _, err := n.get(all); err != nil {
				t.Fatal(err)
			}
		}
		one := strictOptions(3)
		one.R = 1
		start := time.Now()
		if _, err := n.get(one); err != nil || time.Since(start) != time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		// An owner that is down is queried last, even if it was fast.
		n.alive[owners[2].index] = false
		start = time.Now()
		if _, err := n.get(one); err != nil || time.Since(start) != 5*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

// Dynamo §4.5: a read needs R replicas. A slow replica is replaced after its usual latency, and an
// unreachable one immediately.
func TestPaperReadsDoNotWaitForTheSlow(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		o := newObject(9, "v")
		c.seedAll(o, o, o)
		n := c.nodes[0]
		n.links[1].delay, n.links[2].delay = 2*time.Millisecond, 2*time.Millisecond
		all := strictOptions(3)
		all.R = LevelAll
		for range minLatencySamples {
			if _, err := n.get(all); err != nil {
				t.Fatal(err)
			}
		}
		n.links[1].unresponsive = true
		hedge := latencyCeiling(latencyBucket(2 * time.Millisecond))
		start := time.Now()
		if _, err := n.get(strictOptions(3)); err != nil || time.Since(start) != hedge+2*time.Millisecond {
			t.Errorf("slow: %v after %v", err, time.Since(start))
		}
		if s := n.coordinator.Stats(); s.Hedges != 1 {
			t.Errorf("%+v", s)
		}
		n.links[1].unresponsive, n.links[1].cut = false, true
		start = time.Now()
		if _, err := n.get(strictOptions(3)); err != nil || time.Since(start) != 2*time.Millisecond {
			t.Errorf("unreachable: %v after %v", err, time.Since(start))
		}
		synctest.Wait()
		if s := n.coordinator.Stats(); s.ReadRepairs != 0 {
			t.Errorf("one that could not be reached was sent a repair: %+v", s)
		}
	})
}

// If the replica that was asked for the full object is unresponsive, the hedged read requests the
// full object.
func TestGetHedgesFullRead(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		o := newObject(9, "v")
		for _, n := range owners[:3] {
			n.seed(testKey, o)
		}
		n := owners[3]
		n.links[owners[0].index].unresponsive = true
		n.links[owners[2].index].delay = time.Millisecond
		start := time.Now()
		res, err := n.get(strictOptions(3))
		if err != nil || joinValues(res.Object) != "v" || time.Since(start) != unknownHedgeDelay+time.Millisecond {
			t.Errorf("%q, %v after %v", joinValues(res.Object), err, time.Since(start))
		}
	})
}

// A full read that never completes does not prevent the read from fetching the object from another
// replica.
func TestGetSurvivesStuckFullRead(t *testing.T) {
	old := newObject(9, "old")
	newer := overwrite(old, 10, "new")
	for name, last := range map[string]vclock.Object{"older": old, "missing": {}} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			owners[1].seed(testKey, newer)
			if !last.Missing() {
				owners[2].seed(testKey, last)
			}
			n := owners[3]
			n.links[owners[0].index].unresponsive = true
			start := time.Now()
			res, err := n.get(strictOptions(3))
			if err != nil || joinValues(res.Object) != "new" || time.Since(start) != unknownHedgeDelay {
				t.Errorf("last is %s: %q, %v after %v", name, joinValues(res.Object), err, time.Since(start))
			}
		})
	}
}

// replicaWithHealth adds a fixed PeerHealth to a replica.
type replicaWithHealth struct {
	Replica
	usable, answering, overloaded bool
	alive                         bool // the peer shows signs of life
}

func (j replicaWithHealth) Usable() bool    { return j.usable }
func (j replicaWithHealth) Answering() bool { return j.answering }

func (j replicaWithHealth) Quiet() time.Duration {
	if j.alive {
		return 0
	}
	return time.Hour
}
func (j replicaWithHealth) Behind() bool { return j.overloaded }

// A peer with an open circuit breaker is read last. A peer with a half-open breaker is probed by
// reads, which are hedged, but not by forwarded puts, which are not.
func TestResponsiveOwnersArePreferred(t *testing.T) {
	for name, tc := range map[string]struct {
		usable, answering     bool
		wantRead, wantForward int // index of the owner
	}{
		"closed": {true, true, 0, 0}, "half open": {true, false, 0, 1}, "open": {false, false, 1, 1},
	} {
		runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			n := owners[4]
			co := New(Config{}, func() *View {
				v := n.view()
				first := owners[0].index
				v.Replicas[first] = replicaWithHealth{Replica: v.Replicas[first], usable: tc.usable, answering: tc.answering}
				return v
			})
			o := strictOptions(3)
			o.R = 1
			if _, err := co.Get(context.Background(), GetRequest{Key: testKey, Options: o}); err != nil {
				t.Fatal(err)
			}
			if n.links[owners[tc.wantRead].index].reads.Load() != 1 {
				t.Errorf("%s: another owner than %d was read", name, tc.wantRead)
			}
			if _, err := co.Put(context.Background(), newPutRequest("v", o, nil)); err != nil {
				t.Fatal(err)
			}
			if owners[tc.wantForward].store.mints != 1 {
				t.Errorf("%s: owner %d did not coordinate the put", name, tc.wantForward)
			}
			co.Close()
		})
	}
}

// An overloaded owner gets neither the write nor a hint if the other owners suffice, and
// anti-entropy repairs it later. If they do not suffice, writes are rejected. Reads are never
// rejected.
func TestOverloadedOwnerIsSkipped(t *testing.T) {
	for _, tc := range []struct {
		name             string
		overloaded, down int // numbers of owners other than the coordinator
		w                Level
		refused          bool
	}{
		{"one of three", 1, 0, 2, false},
		{"one, and all are needed", 1, 0, 3, true},
		{"two of three", 2, 0, 2, true},
		{"two, and one suffices", 2, 0, 1, false},
		{"one, and another is down", 1, 1, 2, false}, // a fallback node stores the hint
	} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			var missed atomic.Int32
			co := New(Config{Missed: func(string, uint16) { missed.Add(1) }}, func() *View {
				v := owners[0].view()
				for _, o := range owners[3-tc.overloaded : 3] {
					v.Replicas[o.index] = replicaWithHealth{Replica: v.Replicas[o.index], usable: true, answering: true, overloaded: true}
				}
				for _, o := range owners[1 : 1+tc.down] {
					v.Alive[o.index] = false
				}
				return v
			})
			defer co.Close()
			o := sloppyOptions(3)
			o.W, o.DW = tc.w, tc.w
			_, err := co.Put(context.Background(), newPutRequest("v", o, nil))
			if refused := errors.Is(err, ErrOverloaded); refused != tc.refused || !refused && err != nil {
				t.Fatalf("%s: %v, %+v", tc.name, err, co.Stats())
			}
			synctest.Wait()
			replicas := 0
			for _, o := range owners[3-tc.overloaded : 3] {
				if !o.object(testKey).Missing() {
					replicas++
				}
			}
			if hints := len(owners[3].hintedOwners(testKey)); replicas != 0 || hints != tc.down || tc.refused && owners[0].store.mints != 0 ||
				!tc.refused && int(missed.Load()) != tc.overloaded {
				t.Errorf("%s: %d replicas, %d hints, %d missed, %d dots", tc.name, replicas, hints, missed.Load(), owners[0].store.mints)
			}
			if _, err := co.Get(context.Background(), GetRequest{Key: testKey, Options: strictOptions(3)}); err != nil {
				t.Errorf("%s: get: %v", tc.name, err)
			}
		})
	}
}

// An overloaded owner that was skipped gets the write after all if another replica fails.
func TestOverloadedOwnerIsUsedWhenNeeded(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes int
		fail  func(c *testCluster, owners []*testNode)
		o     func(n int) Options
	}{
		"the other one refuses":          {3, func(_ *testCluster, owners []*testNode) { owners[0].links[owners[1].index].cut = true }, sloppyOptions},
		"the other one is unresponsive":  {3, func(c *testCluster, owners []*testNode) { c.makeUnresponsive(owners[1]) }, sloppyOptions},
		"the only fallback is down, too": {4, func(c *testCluster, owners []*testNode) { c.takeDown(owners[1], owners[3]) }, sloppyOptions},
		"fallbacks do not count":         {4, func(_ *testCluster, owners []*testNode) { owners[0].links[owners[1].index].cut = true }, strictOptions},
		"fallbacks do not count for PW": {4, func(c *testCluster, owners []*testNode) { c.makeUnresponsive(owners[1]) }, func(n int) Options {
			o := sloppyOptions(n)
			o.PW = 2
			return o
		}},
		"fallbacks do not count, and the other one is unresponsive": {4, func(c *testCluster, owners []*testNode) { c.makeUnresponsive(owners[1]) }, strictOptions},
		"the other one and its fallback are unresponsive":           {4, func(c *testCluster, owners []*testNode) { c.makeUnresponsive(owners[1], owners[3]) }, sloppyOptions},
		"the other one's fallback refuses": {4, func(_ *testCluster, owners []*testNode) {
			owners[0].links[owners[1].index].cut, owners[0].links[owners[3].index].cut = true, true
		}, sloppyOptions},
	} {
		runCluster(t, tc.nodes, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			tc.fail(c, owners)
			co := New(Config{}, func() *View {
				v := owners[0].view()
				v.Replicas[owners[2].index] = replicaWithHealth{Replica: v.Replicas[owners[2].index], usable: true, answering: true, overloaded: true}
				return v
			})
			defer co.Close()
			r := newPutRequest("v", tc.o(3), nil)
			r.Attempt = 1
			done, err := co.Put(context.Background(), r)
			if err != nil || done.Receipt.Primaries != 2 || owners[2].object(testKey).Missing() {
				t.Errorf("%s: %+v, %v; the overloaded owner has %q", name, done.Receipt, err, joinValues(owners[2].object(testKey)))
			}
		})
	}
}

// An owner that shows signs of life causes no hint until it has acknowledged nothing for
// hangTimeout. An owner without signs of life causes a hint after HintAfter.
func TestSlowOwnerIsNotUnresponsive(t *testing.T) {
	for _, tc := range []struct {
		alive       bool
		takes, hint time.Duration // hint is 0 if no hint is expected
	}{
		{true, hangTimeout - time.Second, 0}, {true, time.Hour, hangTimeout}, {false, hangTimeout - time.Second, 250 * time.Millisecond},
	} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			owners[0].links[owners[2].index].delay = tc.takes
			co := New(Config{}, func() *View {
				v := owners[0].view()
				last := owners[2].index
				v.Replicas[last] = replicaWithHealth{Replica: v.Replicas[last], usable: true, answering: true, alive: tc.alive}
				return v
			})
			defer co.Close()
			if _, err := co.Put(context.Background(), newPutRequest("v", sloppyOptions(3), nil)); err != nil {
				t.Fatal(err)
			}
			if tc.hint > 0 {
				time.Sleep(tc.hint - time.Millisecond)
				if n := co.Stats().HintsSent; n != 0 {
					t.Errorf("%+v: %d hints too early", tc, n)
				}
			}
			time.Sleep(hangTimeout)
			if n := co.Stats().HintsSent; (n == 1) != (tc.hint > 0) {
				t.Errorf("%+v: %d hints", tc, n)
			}
		})
	}
}

// A forwarded put keeps waiting for a slow owner that shows signs of life, but waits only a second
// for an unresponsive one.
func TestForwardWaitsForSlowOwner(t *testing.T) {
	for alive, again := range map[bool]uint64{true: 0, false: 1} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			n := owners[3]
			n.links[owners[0].index].delay = 3 * time.Second
			co := New(Config{}, func() *View {
				v := n.view()
				first := owners[0].index
				v.Replicas[first] = replicaWithHealth{Replica: v.Replicas[first], usable: true, answering: true, alive: alive}
				return v
			})
			defer co.Close()
			o := sloppyOptions(3)
			o.Timeout = time.Minute
			if _, err := co.Put(context.Background(), newPutRequest("v", o, nil)); err != nil {
				t.Fatal(err)
			}
			if got := co.Stats().Reforwarded; got != again {
				t.Errorf("alive %v: passed on %d times, want %d", alive, got, again)
			}
		})
	}
}
