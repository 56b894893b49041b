package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
)

// groupedWrites runs requests as the members of one group.
type groupedWrites struct {
	t       *testing.T
	group   Group
	running sync.WaitGroup
}

// start runs request as a member, which must not fail. It returns when all goroutines are blocked.
func (w *groupedWrites) start(ctx context.Context, request func(context.Context) error) {
	member := w.group.Join(ctx)
	w.running.Go(func() {
		defer member.Leave()
		if err := request(member); err != nil {
			w.t.Error(err)
		}
	})
	synctest.Wait()
}

func putKey(n *testNode, key ring.Key, o Options) func(context.Context) error {
	return func(ctx context.Context) error {
		r := newPutRequest("v", o, nil)
		r.Key = key
		_, err := n.coordinator.Put(ctx, r)
		return err
	}
}

func readAndPutKey(n *testNode, key ring.Key) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := n.coordinator.Get(ctx, GetRequest{Key: key, Options: strictOptions(3)})
		return errors.Join(err, putKey(n, key, strictOptions(3))(ctx))
	}
}

func groupKey(i int) ring.Key { return ring.Key{Bucket: "b", Key: fmt.Sprint(i)} }

func callsToPeers(n *testNode) (calls int32) {
	for i, l := range n.links {
		if i != n.index {
			calls += l.calls.Load()
		}
	}
	return calls
}

// The late member makes each step of the others wait, until it leaves or maxHold has passed.
func TestGroupHoldsEachStepForALimitedTime(t *testing.T) {
	const writes = 5

	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n, w := c.nodes[0], groupedWrites{t: t}
		late := w.group.Join(t.Context())
		defer late.Leave()

		for i := range writes {
			w.start(t.Context(), readAndPutKey(n, groupKey(i)))
		}

		for _, want := range []struct {
			after       string
			calls, dots int
		}{
			{"no step", 0, 0},
			{"the reads", writes, 0},
			{"the local writes", writes, writes},
			{"the replication", 3 * writes, writes},
		} {
			n.store.mu.Lock()
			dots := n.store.mints
			n.store.mu.Unlock()
			if calls := int(callsToPeers(n)); calls != want.calls || dots != want.dots {
				t.Errorf("after %s, there are %d calls and %d dots", want.after, calls, dots)
			}

			time.Sleep(maxHold)
			synctest.Wait()
		}
		w.running.Wait()
	})
}

// Members that are forwarded, are refused, or have fewer steps must not keep the others waiting.
func TestGroupAddsNoDelayIfAllMembersKeepUp(t *testing.T) {
	const fsync = time.Millisecond

	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		for _, n := range c.nodes {
			n.store.fsync = fsync
		}
		n, w := c.nodes[0], groupedWrites{t: t}
		last := w.group.Join(t.Context())

		for i := range 20 {
			w.start(t.Context(), putKey(n, groupKey(i), strictOptions(3)))
			w.start(t.Context(), readAndPutKey(n, groupKey(20+i)))
		}
		w.start(t.Context(), func(ctx context.Context) error {
			impossible := strictOptions(3)
			impossible.W = 4
			if putKey(n, testKey, impossible)(ctx) == nil {
				return errors.New("a put with w=4 has succeeded")
			}
			return nil
		})

		start := time.Now()
		last.Leave()
		last.Leave()
		w.running.Wait()

		forwarded := n.coordinator.Stats().Forwarded
		if took := time.Since(start); took != fsync || forwarded == 0 || forwarded == 40 {
			t.Errorf("the puts took %v, and %d were forwarded", took, forwarded)
		}
	})
}

func TestGroupDoesNotHoldAPutWithAShortTimeout(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		w := groupedWrites{t: t}
		defer w.group.Join(t.Context()).Leave()

		hurried := strictOptions(3)
		hurried.Timeout = maxHold / 2
		w.start(t.Context(), putKey(c.nodes[0], testKey, hurried))
		w.running.Wait()
	})
}

// A held step belongs to an open request, so Close waits for it even if the caller has given up.
func TestHeldStepRunsAfterItsMemberHasLeft(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n, w := c.nodes[0], groupedWrites{t: t}
		defer w.group.Join(t.Context()).Leave()

		ctx, cancel := context.WithCancel(t.Context())
		w.start(ctx, func(ctx context.Context) error {
			if err := putKey(n, testKey, strictOptions(3))(ctx); !errors.Is(err, context.Canceled) {
				return fmt.Errorf("the canceled put has returned %v", err)
			}
			return nil
		})
		cancel()
		w.running.Wait()

		start := time.Now()
		n.coordinator.Close()
		if open := n.coordinator.Stats().Open; open != 0 || time.Since(start) != maxHold {
			t.Errorf("Close took %v, and left %d requests open", time.Since(start), open)
		}
	})
}

// Whichever way the members of a group end, the group waits for nobody afterwards.
func TestGroupCountsEachMemberOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		var steps atomic.Int32
		step := func() { steps.Add(1) }
		wantSteps := func(when string, want int32) {
			t.Helper()
			synctest.Wait()
			if got := steps.Load(); got != want {
				t.Errorf("%s, %d steps have run instead of %d", when, got, want)
			}
		}

		leavesWhileHeld, staysHeld, last := g.Join(t.Context()), g.Join(t.Context()), g.Join(t.Context())
		leavesWhileHeld.runInStep(step)
		leavesWhileHeld.Leave()
		staysHeld.runInStep(step)
		wantSteps("before the last member has arrived", 0)

		staysHeld.runInStep(step)
		leavesWhileHeld.runInStep(step)
		wantSteps("after second steps, which nothing holds", 2)

		last.Leave()
		wantSteps("after the last member has left", 4)

		last.runInStep(step)
		staysHeld.runInStep(step)
		wantSteps("with one remaining member", 6)

		staysHeld.Leave()
		if g.moving != 0 {
			t.Errorf("the group waits for %d members", g.moving)
		}
	})
}
