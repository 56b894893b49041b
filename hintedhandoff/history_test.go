package hintedhandoff

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

var seed = flag.Uint64("seed", 0, "run TestHistories with this seed alone")

// TestHistories runs random histories in which hints change, owners go down and come back, the
// fallback crashes, messages are lost or delayed, and members are removed. After the faults stop,
// no hint may be left, and every write must have reached its owners.
func TestHistories(t *testing.T) {
	longtest.Heavy(t)
	if *seed != 0 {
		history(t, *seed)
		return
	}
	for s := uint64(1); s <= 4; s++ {
		history(t, s)
		if t.Failed() {
			t.Fatalf("to repeat: go test -run TestHistories -seed %d", s)
		}
	}
}

type sent struct {
	owner, name string
	object      vclock.Object
}

func history(t *testing.T, seed uint64) {
	synctest.Test(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		members := []string{"self", "a", "b", "c", "d", "e"}
		w := newFakeCluster(t, ringOf(t, 1, 3, members...))
		healed := false
		w.network = w.faultyNetwork(rand.New(rand.NewPCG(seed, 2)), &healed)
		var all []sent
		h, stop := startHandoff(t, w.config())
		for step := range 120 {
			time.Sleep(time.Duration(rnd.IntN(2000)) * time.Millisecond)
			switch rnd.IntN(12) {
			case 0, 1, 2, 3, 4:
				for range 1 + rnd.IntN(60) {
					s := sent{members[1+rnd.IntN(len(members)-1)], nameOf(rnd.IntN(300)),
						blindWrite(uint64(len(all))+1, rnd.IntN(20))}
					all = append(all, s)
					w.storeHint(s.owner, s.name, s.object)
				}
			case 5, 6:
				w.locked(func() { w.dead[members[1+rnd.IntN(len(members)-1)]] = true })
				h.Wake()
			case 7, 8, 9:
				w.locked(func() { delete(w.dead, members[1+rnd.IntN(len(members)-1)]) })
				if rnd.IntN(2) == 0 {
					h.Wake()
				}
			case 10: // the fallback crashes
				stop()
				h, stop = startHandoff(t, w.config())
			case 11:
				if v := w.ring.Version(); step > 60 && v < 3 {
					left := ringOf(t, v+1, 3, members[:len(members)-int(v)]...)
					w.locked(func() { w.rebalance(left) })
				}
			}
		}
		w.locked(func() { healed, w.dead = true, map[string]bool{} })
		h.Wake()
		w.awaitDelivery(10 * time.Minute)
		stop()
		view := w.View()
		for _, s := range all {
			for _, m := range hintRecipients(view, s.owner, w.ring.Partition(s.name), 0) {
				if !w.has(view.UUID(m), s.name, s.object) {
					t.Fatalf("seed %d: a write of %q, kept for %s, is lost: %s lacks it", seed, s.name, s.owner,
						view.UUID(m))
				}
			}
		}
		if s := h.Stats(); testing.Verbose() {
			fmt.Printf("seed %d: %d writes, ring %d, last life %+v\n", seed, len(all), w.ring.Version(), s)
		}
	})
}

// faultyNetwork returns a network that loses items and responses until *healed is set. The fake
// cluster's lock guards *healed.
func (w *fakeCluster) faultyNetwork(
	random *rand.Rand, calm *bool,
) func(ctx context.Context, member string, items []cluster.Item) (arrive int, err error) {
	return func(ctx context.Context, member string, items []cluster.Item) (arrive int, err error) {
		wait, what, part := time.Millisecond, 9, 0
		w.locked(func() {
			if !*calm {
				wait = time.Duration(random.IntN(300)) * time.Millisecond
				what, part = random.IntN(10), random.IntN(len(items)+1)
			}
		})
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return part, ctx.Err() // the items may have arrived
		}
		switch what {
		case 0:
			return 0, errGone
		case 1:
			return -1, errGone // the response is lost
		case 2:
			return part, errPartial
		case 3:
			return part, errGone
		}
		return -1, nil
	}
}

// rebalance switches to a new ring as a membership change does, so that each key's new owners
// receive all existing replicas. The caller must hold the lock.
func (w *fakeCluster) rebalance(to *ring.Ring) {
	w.ring = to
	for _, member := range slices.Sorted(maps.Keys(w.replicas)) {
		for name, o := range w.replicas[member] {
			p := to.Partition(name)
			for _, m := range to.Preference(p)[:to.EffectiveN(0)] {
				w.store(to.Members()[m].UUID, name, o)
			}
		}
	}
}
