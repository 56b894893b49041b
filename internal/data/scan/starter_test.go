package scan

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
)

// offerLists starts lists at a steady rate for ten seconds, and returns how many of them their clients have received.
func offerLists(co *Coordinator, perSecond int, patience time.Duration) int {
	var served atomic.Int64
	var clients sync.WaitGroup

	for range 10 * perSecond {
		clients.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			if _, err := co.Count(ctx, Query{Bucket: "b"}); err == nil {
				served.Add(1)
			}
		})
		time.Sleep(time.Second / time.Duration(perSecond))
	}

	clients.Wait()
	return int(served.Load())
}

func newOneNodeCluster(t *testing.T) *fakeCluster {
	c := newCluster(t, 1, 1, 1)
	c.put(ring.Key{Bucket: "b", Key: "k"}, 0, true)
	c.server.MaxConcurrent = 1
	return c
}

// The node can finish 50 lists per second.
func TestFloodOfListsIsServedAtCapacity(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOneNodeCluster(t)
		c.members[0].store.walkTime = 20 * time.Millisecond

		if served := offerLists(c.newCoordinator(), 150, 2*time.Second); served < 450 {
			t.Errorf("%d lists were served, although 500 are possible", served)
		}
	})
}

// The lists overlap far beyond the number of turns, but need no CPU time.
func TestListsOnADistantLinkDoNotWaitForTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOneNodeCluster(t)
		c.intercept = func(context.Context, int, request) error {
			time.Sleep(800 * time.Millisecond)
			return nil
		}

		if served := offerLists(c.newCoordinator(), 1000, 801*time.Millisecond); served != 10_000 {
			t.Errorf("%d of 10,000 lists were served without waiting", served)
		}
	})
}

// Other nodes may keep this node's pages queued for hours.
func TestStuckListsKeepTheirTurnsOnlyBriefly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := starter{isBusy: func() bool { return true }}
		var lists sync.WaitGroup
		start := time.Now()

		for range maxTurns + 1 {
			lists.Go(func() {
				err := s.run(t.Context(), func(context.Context) error {
					time.Sleep(time.Minute)
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}

		lists.Wait()
		if waited := time.Since(start) - time.Minute; waited != maxTurnTime || s.taken != 0 {
			t.Errorf("the last list has waited for %v, and %d turns are still taken", waited, s.taken)
		}
	})
}
