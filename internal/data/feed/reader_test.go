package feed

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/register"
	"cartwheel/ring"
	"cartwheel/storage"
)

func mustBeGone(t *testing.T, err error) {
	t.Helper()
	if _, isGone := errors.AsType[*GoneError](err); !isGone {
		t.Fatalf("got the error %v, want a GoneError", err)
	}
}

func TestAVersionIsSkippedOnlyOnceAMajorityHasHadIt(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		// The quorum read misses the first write, so the event has to come from the member that has logged it. A client that
		// reads the key after that event misses the write too, and needs a second event.
		for _, step := range []struct{ member, events int }{{2, 1}, {1, 2}} {
			c.put("k", 1, step.member)
			if w.follow().mustHave(versions{"k": 1}); w.events != step.events {
				t.Fatalf("after the write at member %d, got %d events, want %d", step.member, w.events, step.events)
			}
		}
		c.put("k", 2, 0, 1)
		w.follow()
		c.put("k", 2, 2)
		if w.follow().mustHave(versions{"k": 2}); w.events != 3 {
			t.Errorf("got %d events for a version that a majority had at once, want 1", w.events-2)
		}
	})
}

func TestASecondReadKeepsWhatTheFirstOneHasFound(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		c.put("k", 1, 2)
		c.put("k", 2, 0)
		// Member 2 has handed its record over, so the reader has to read again. That read misses member 0.
		dropped := make(chan error, 1)
		c.nodes[2].store.Drop(storage.Drop{
			Key: c.storageKey(testScope.Bucket, "k"), Digest: object(1, 1).Digest(), Unlogged: true, Done: func(_ bool, err error) { dropped <- err },
		})
		must(t, <-dropped)
		c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, "k"), Object: object(1, 1), Unlogged: true}, 1)
		c.readFrom(func(string) []int {
			if c.reads.Load() == 1 {
				return []int{0, 1}
			}
			return []int{1, 2}
		})
		c.watch(start).follow().mustHave(versions{"k": 2})
	})
}

func TestAMemberThatIsDownHoldsUpOnlyItsOwnLog(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		c.put("minority", 1, 2)
		c.put("majority", 1, 0, 1)
		c.nodes[2].isDown.Store(true)
		w := c.watch(start).follow()
		if w.mustHave(versions{"majority": 1}); w.caughtUp != 1 || w.waiting != "" {
			t.Errorf("got CaughtUp %d times and Waiting %q, want it once and nothing", w.caughtUp, w.waiting)
		}
		c.nodes[1].isDown.Store(true)
		if w.followFor(pollWait); w.waiting != "the change logs of these members cannot be read: n1, n2" {
			t.Errorf("with two members down, Waiting is %q", w.waiting)
		}
		if _, err := c.tryWatch(Options{}); !errors.As(err, new(*UnavailableError)) {
			t.Errorf("with two members down, Watch returns %v, want an UnavailableError", err)
		}
		c.nodes[1].isDown.Store(false)
		c.nodes[2].isDown.Store(false)
		w.followFor(2 * retryDelay).mustHave(versions{"majority": 1, "minority": 1})
	})
}

func TestOneLostLogIsToleratedAndTwoAreNot(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		c.put("k", 1, 0, 1)
		c.trim(0)
		w := c.watch(start).follow()
		w.mustHave(versions{"k": 1})
		w.Close()

		// The cursor carries the loss, whether the second one is found at the start or later.
		c.put("k", 2, 1)
		running := c.watch(w.cursor)
		c.trim(1)
		mustBeGone(t, running.tryFollow(time.Second))
		_, err := c.tryWatch(Options{Since: w.cursor})
		mustBeGone(t, err)
	})
}

func TestALossIsForgottenAfterAntiEntropy(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		c.put("k", 1)
		c.trim(0)
		w := c.watch(start)
		if w.followFor(2 * repairInterval); w.state.cursor.losses() != 1 {
			t.Fatalf("before any comparison, the cursor has %d losses, want 1", w.state.cursor.losses())
		}
		for _, n := range c.nodes {
			n.comparedAt.Store(new(time.Now()))
		}
		if w.followFor(2 * repairInterval); w.state.cursor.losses() != 0 {
			t.Fatalf("after the comparisons, the cursor has %d losses, want 0", w.state.cursor.losses())
		}
	})
}

func TestAMemberThatLeavesIsNoLossOnceItsLogIsRead(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		start := w.cursor
		c.put("k", 1, 2)
		c.setRing(newRing(t, 3, []int{0, 1, 2}, func(d *ring.Document) { d.Members[2].Status = ring.StatusLeft }))
		w.follow()
		c.setRing(newRing(t, 4, []int{0, 1}, func(d *ring.Document) { d.Removed = []string{uuidOf(2)} }))
		c.put("k", 2, 0, 1)
		w.follow().mustHave(versions{"k": 2})
		// Two owners can do without neither log.
		_, err := c.tryWatch(Options{Since: start})
		mustBeGone(t, err)
	})
}

func TestAProposalIsDecidedBeforeItsEntryIsPassed(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		value := &register.Value{Body: []byte("v")}
		round := uint64(register.StartOfRound(1)) // The versions below count from here.
		proposal := register.State{Ballot: register.Ballot(round + 5), Version: round + 5, Value: value}
		c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, "k"), Object: proposal.Object()}, 2)
		var chosen atomic.Uint64
		s := c.nodes[0].Service
		s.cfg.GetLinearizable = func(context.Context, cas.Request) (cas.Response, error) {
			return cas.Response{Result: register.Result{Version: round + chosen.Load(), Value: value}}, nil
		}
		for _, test := range []struct {
			name                      string
			before, afterRound, event uint64 // afterRound is 0 if a round fails
			isIncluded                bool
		}{
			{"the round chooses the proposal", 3, 5, 5, true},
			{"the round discards the proposal", 3, 3, 3, true},
			{"the round fails", 3, 0, 3, false},
			{"a later version needs no round", 7, 0, 7, true},
		} {
			chosen.Store(test.before)
			c.nodes[2].cfg.Decide = func(context.Context, ring.Key, time.Duration) error {
				if test.afterRound == 0 {
					return errUnreachable
				}
				chosen.Store(test.afterRound)
				return nil
			}
			k := &keyReader{s: s, view: s.cfg.View(), scope: testScope, bucket: props.Properties{NVal: 3, Consistent: true}, concurrency: 1, maxBytes: 1 << 20}
			ch := &change{key: "k", logged: []loggedVersion{{member: idOf(uuidOf(2)), version: round + 5}}}
			failed := k.readChanges(t.Context(), []*change{ch}, map[memberID]string{idOf(uuidOf(2)): uuidOf(2)})
			if len(failed) > 0 || ch.version != round+test.event || ch.logged[0].isIncluded != test.isIncluded {
				t.Errorf("%s: got version %d, included %t and the failures %v, want %d, %t and none",
					test.name, ch.version-round, ch.logged[0].isIncluded, failed, test.event, test.isIncluded)
			}
		}
	})
}

func TestTrimmingOtherBucketsIsNoLoss(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		first := c.cursorOfNow()
		c.put("k", 1)
		second := c.cursorOfNow()
		c.merge(storage.Merge{Key: c.storageKey("busy", "k"), Object: object(1, 1)})
		for member := range c.nodes {
			c.trim(member)
		}
		c.watch(second).mustCatchUpWith(versions{})
		c.put("later", 1)
		c.watch(second).mustCatchUpWith(versions{"later": 1})
		_, err := c.tryWatch(Options{Since: first})
		mustBeGone(t, err)
	})
}

func TestFewKeysAreReadAtOnceIfValuesCanBeLarge(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		s := c.nodes[0].Service
		var started atomic.Int64
		s.cfg.GetLinearizable = func(context.Context, cas.Request) (cas.Response, error) {
			started.Add(1)
			time.Sleep(readTimeout) // No read follows such a slow one.
			return cas.Response{}, errUnreachable
		}

		changes := make([]*change, 100)
		for i := range changes {
			changes[i] = &change{key: "k"}
		}

		for limit, want := range map[int]int64{0: smallReads, 8_000_000: 1} {
			bucket := props.Properties{NVal: 3, Consistent: true, MaxValueBytes: limit}
			k := &keyReader{s: s, view: s.cfg.View(), scope: testScope, bucket: bucket, concurrency: smallReads, maxBytes: 1 << 20}
			k.readKeys(t.Context(), changes)

			if got := started.Swap(0); got != want {
				t.Errorf("with max_value_bytes=%d, %d reads ran at once, want %d", limit, got, want)
			}
		}
	})
}
