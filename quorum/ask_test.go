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

// sleep-ok: bubble runs these tests in one of synctest.

// A node that does not own the key reads from the owner that answers fastest.
func TestGetPrefersFast(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.owners(testKey)
		n := owners[3]
		for _, o := range owners[:3] {
			o.plant(testKey, made(9, "v"))
		}
		n.links[owners[0].index].delay = 20 * time.Millisecond
		n.links[owners[1].index].delay = 5 * time.Millisecond
		n.links[owners[2].index].delay = 1 * time.Millisecond
		all := defaults(3)
		all.R = LevelAll
		for range 3 {
			if _, err := n.get(all); err != nil {
				t.Fatal(err)
			}
		}
		one := defaults(3)
		one.R = 1
		start := time.Now()
		if _, err := n.get(one); err != nil || time.Since(start) != time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		// A node thought dead is asked last, even if it was fast.
		n.alive[owners[2].index] = false
		start = time.Now()
		if _, err := n.get(one); err != nil || time.Since(start) != 5*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

// Dynamo §4.5: a read is answered by R replicas; a slow one is replaced after the time in
// which it usually answers, and a dead one at once.
func TestPaperReadsDoNotWaitForTheSlow(t *testing.T) {
	bubble(t, 3, 3, func(t *testing.T, c *testCluster) {
		o := made(9, "v")
		c.plantAll(o, o, o)
		n := c.nodes[0]
		n.links[1].delay, n.links[2].delay = 2*time.Millisecond, 2*time.Millisecond
		all := defaults(3)
		all.R = LevelAll
		for range minLatencySamples {
			if _, err := n.get(all); err != nil {
				t.Fatal(err)
			}
		}
		n.links[1].silent = true
		hedge := latencyCeiling(latencyBucket(2 * time.Millisecond))
		start := time.Now()
		if _, err := n.get(defaults(3)); err != nil || time.Since(start) != hedge+2*time.Millisecond {
			t.Errorf("slow: %v after %v", err, time.Since(start))
		}
		if s := n.coordinator.Stats(); s.Hedges != 1 {
			t.Errorf("%+v", s)
		}
		n.links[1].silent, n.links[1].cut = false, true
		start = time.Now()
		if _, err := n.get(defaults(3)); err != nil || time.Since(start) != 2*time.Millisecond {
			t.Errorf("dead: %v after %v", err, time.Since(start))
		}
		synctest.Wait()
		if s := n.coordinator.Stats(); s.ReadRepairs != 0 {
			t.Errorf("one that could not be reached was sent a repair: %+v", s)
		}
	})
}

// If the one that was to send the full copy is silent, the hedge brings a full copy.
func TestGetHedgesFullCopy(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.owners(testKey)
		o := made(9, "v")
		for _, n := range owners[:3] {
			n.plant(testKey, o)
		}
		n := owners[3]
		n.links[owners[0].index].silent = true
		n.links[owners[2].index].delay = time.Millisecond
		start := time.Now()
		res, err := n.get(defaults(3))
		if err != nil || values(res.Object) != "v" || time.Since(start) != unknownHedgeDelay+time.Millisecond {
			t.Errorf("%q, %v after %v", values(res.Object), err, time.Since(start))
		}
	})
}

// A full copy that never comes does not keep the read from fetching another one.
func TestGetStuckFullCopy(t *testing.T) {
	old := made(9, "old")
	newer := after(old, 10, "new")
	for name, last := range map[string]vclock.Object{"older": old, "missing": {}} {
		bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			owners[1].plant(testKey, newer)
			if !last.Missing() {
				owners[2].plant(testKey, last)
			}
			n := owners[3]
			n.links[owners[0].index].silent = true
			start := time.Now()
			res, err := n.get(defaults(3))
			if err != nil || values(res.Object) != "new" || time.Since(start) != unknownHedgeDelay {
				t.Errorf("last is %s: %q, %v after %v", name, values(res.Object), err, time.Since(start))
			}
		})
	}
}

// judged is a replica that knows how its peer has answered lately.
type judged struct {
	Replica
	usable, answering, behind bool
	alive                     bool // something has just come from it
}

func (j judged) Usable() bool    { return j.usable }
func (j judged) Answering() bool { return j.answering }

func (j judged) Quiet() time.Duration {
	if j.alive {
		return 0
	}
	return time.Hour
}
func (j judged) Behind() bool { return j.behind }

// A peer to which calls would fail is read last; one that has not answered lately is tried by
// reads, which are hedged, and not by forwarded puts, which are not.
func TestPrefersWhoAnswers(t *testing.T) {
	for name, tc := range map[string]struct {
		usable, answering     bool
		wantRead, wantForward int // which owner
	}{
		"closed": {true, true, 0, 0}, "half open": {true, false, 0, 1}, "open": {false, false, 1, 1},
	} {
		bubble(t, 5, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			n := owners[4]
			co := New(Config{}, func() *View {
				v := n.view()
				first := owners[0].index
				v.Replicas[first] = judged{Replica: v.Replicas[first], usable: tc.usable, answering: tc.answering}
				return v
			})
			o := defaults(3)
			o.R = 1
			if _, err := co.Get(context.Background(), GetRequest{Key: testKey, Options: o}); err != nil {
				t.Fatal(err)
			}
			if n.links[owners[tc.wantRead].index].reads.Load() != 1 {
				t.Errorf("%s: another owner than %d was read", name, tc.wantRead)
			}
			if _, err := co.Put(context.Background(), putOf("v", o, nil)); err != nil {
				t.Fatal(err)
			}
			if owners[tc.wantForward].store.mints != 1 {
				t.Errorf("%s: another owner than %d minted", name, tc.wantForward)
			}
			co.Close()
		})
	}
}

// An owner that has too much to do gets no copy where the others suffice, and no hint: it is compared with
// them later. Where they do not, clients have to wait with their writes, and never with reads.
func TestOwnerIsBehind(t *testing.T) {
	for _, tc := range []struct {
		name         string
		behind, away int // of the owners beside the first
		w            Level
		refused      bool
	}{
		{"one of three", 1, 0, 2, false},
		{"one, and all are needed", 1, 0, 3, true},
		{"two of three", 2, 0, 2, true},
		{"two, and one suffices", 2, 0, 1, false},
		{"one, and another is away", 1, 1, 2, false}, // a fallback takes its hint
	} {
		bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			var missed atomic.Int32
			co := New(Config{Missed: func(string, uint16) { missed.Add(1) }}, func() *View {
				v := owners[0].view()
				for _, o := range owners[3-tc.behind : 3] {
					v.Replicas[o.index] = judged{Replica: v.Replicas[o.index], usable: true, answering: true, behind: true}
				}
				for _, o := range owners[1 : 1+tc.away] {
					v.Alive[o.index] = false
				}
				return v
			})
			defer co.Close()
			o := sloppy(3)
			o.W, o.DW = tc.w, tc.w
			_, err := co.Put(context.Background(), putOf("v", o, nil))
			if refused := errors.Is(err, ErrOverloaded); refused != tc.refused || !refused && err != nil {
				t.Fatalf("%s: %v, %+v", tc.name, err, co.Stats())
			}
			synctest.Wait()
			replicas := 0
			for _, o := range owners[3-tc.behind : 3] {
				if !o.object(testKey).Missing() {
					replicas++
				}
			}
			if hints := len(owners[3].hints(testKey)); replicas != 0 || hints != tc.away || tc.refused && owners[0].store.mints != 0 ||
				!tc.refused && int(missed.Load()) != tc.behind {
				t.Errorf("%s: %d copies, %d hints, %d missed, %d minted", tc.name, replicas, hints, missed.Load(), owners[0].store.mints)
			}
			if _, err := co.Get(context.Background(), GetRequest{Key: testKey, Options: defaults(3)}); err != nil {
				t.Errorf("%s: get: %v", tc.name, err)
			}
		})
	}
}

// An owner that was left out, as it has too much to do, gets the write after all when one of the others fails the put.
func TestOwnerBehindIsNeeded(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes int
		fail  func(c *testCluster, owners []*node)
		o     func(n int) Options
	}{
		"the other one refuses":          {3, func(_ *testCluster, owners []*node) { owners[0].links[owners[1].index].cut = true }, sloppy},
		"the other one is silent":        {3, func(c *testCluster, owners []*node) { c.mute(owners[1]) }, sloppy},
		"the only fallback is away, too": {4, func(c *testCluster, owners []*node) { c.down(owners[1], owners[3]) }, sloppy},
		"fallbacks do not count":         {4, func(_ *testCluster, owners []*node) { owners[0].links[owners[1].index].cut = true }, defaults},
		"fallbacks do not count for PW": {4, func(c *testCluster, owners []*node) { c.mute(owners[1]) }, func(n int) Options {
			o := sloppy(n)
			o.PW = 2
			return o
		}},
		"fallbacks do not count, and the other one is silent": {4, func(c *testCluster, owners []*node) { c.mute(owners[1]) }, defaults},
		"the other one and its fallback are silent":           {4, func(c *testCluster, owners []*node) { c.mute(owners[1], owners[3]) }, sloppy},
		"the other one's fallback refuses": {4, func(_ *testCluster, owners []*node) {
			owners[0].links[owners[1].index].cut, owners[0].links[owners[3].index].cut = true, true
		}, sloppy},
	} {
		bubble(t, tc.nodes, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			tc.fail(c, owners)
			co := New(Config{}, func() *View {
				v := owners[0].view()
				v.Replicas[owners[2].index] = judged{Replica: v.Replicas[owners[2].index], usable: true, answering: true, behind: true}
				return v
			})
			defer co.Close()
			r := putOf("v", tc.o(3), nil)
			r.Attempt = 1
			done, err := co.Put(context.Background(), r)
			if err != nil || done.Receipt.Primaries != 2 || owners[2].object(testKey).Missing() {
				t.Errorf("%s: %+v, %v; the owner that is behind has %q", name, done.Receipt, err, values(owners[2].object(testKey)))
			}
		})
	}
}

// An owner that shows signs of life while its disk is busy for seconds gets no hint, but one that
// acknowledges nothing for longer than that does; so does one from which nothing comes, at once.
func TestSlowIsNotSilent(t *testing.T) {
	for _, tc := range []struct {
		alive       bool
		takes, hint time.Duration // 0: none
	}{
		{true, hangTimeout - time.Second, 0}, {true, time.Hour, hangTimeout}, {false, hangTimeout - time.Second, 250 * time.Millisecond},
	} {
		bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			owners[0].links[owners[2].index].delay = tc.takes
			co := New(Config{}, func() *View {
				v := owners[0].view()
				last := owners[2].index
				v.Replicas[last] = judged{Replica: v.Replicas[last], usable: true, answering: true, alive: tc.alive}
				return v
			})
			defer co.Close()
			if _, err := co.Put(context.Background(), putOf("v", sloppy(3), nil)); err != nil {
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

// A forwarded put waits for an owner that is alive and slow, and for a silent one a second.
func TestForwardWaitsForWhoIsAlive(t *testing.T) {
	for alive, again := range map[bool]uint64{true: 0, false: 1} {
		bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			n := owners[3]
			n.links[owners[0].index].delay = 3 * time.Second
			co := New(Config{}, func() *View {
				v := n.view()
				first := owners[0].index
				v.Replicas[first] = judged{Replica: v.Replicas[first], usable: true, answering: true, alive: alive}
				return v
			})
			defer co.Close()
			o := sloppy(3)
			o.Timeout = time.Minute
			if _, err := co.Put(context.Background(), putOf("v", o, nil)); err != nil {
				t.Fatal(err)
			}
			if got := co.Stats().Reforwarded; got != again {
				t.Errorf("alive %v: passed on %d times, want %d", alive, got, again)
			}
		})
	}
}
