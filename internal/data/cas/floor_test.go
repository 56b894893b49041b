package cas

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"cartwheel/internal/model/register"
	"cartwheel/storage"
)

// floorHookStore calls before whenever it is about to raise its floor, and fails if that call fails.
type floorHookStore struct {
	Store
	before func(round uint64) error
}

func (s floorHookStore) RaiseFloor(round uint64) error {
	if err := s.before(round); err != nil {
		return err
	}
	return s.Store.RaiseFloor(round)
}

// failFloor makes the node's store fail to raise its floor to exactly the given round.
func (n *testNode) failFloor(failing uint64) {
	n.cfg.Store = floorHookStore{n.store, func(round uint64) error {
		if round == failing {
			return storage.ErrBusy
		}
		return nil
	}}
}

func uuidsOf(nodes ...*testNode) (uuids []string) {
	for _, n := range nodes {
		uuids = append(uuids, n.uuid())
	}
	return uuids
}

func TestFloorsRiseAboveThePromisesOfEveryMember(t *testing.T) {
	for highest := range 3 {
		runCluster(t, 3, func(t *testing.T, c *testCluster) {
			c.nodes[highest].promise(40)

			others := uuidsOf(c.nodes[1:]...)
			raised, err := c.nodes[0].RaiseFloors(t.Context(), others, 7)
			if err != nil || !slices.Equal(raised, others) {
				t.Fatalf("raised the floors of %v (%v), want %v", raised, err, others)
			}

			for _, n := range c.nodes {
				if floor := n.store.Acceptor().Floor; floor != 41 {
					t.Errorf("n%d has the floor %d after n%d has promised 40", n.index, floor, highest)
				}
			}
		})
	}
}

func TestFloorCountsAsRaisedOnlyAfterBothSteps(t *testing.T) {
	for step, round := range map[string]uint64{"read the promise": 0, "store the floor": 8} {
		t.Run(step, func(t *testing.T) {
			runCluster(t, 3, func(t *testing.T, c *testCluster) {
				first, failing, third := c.owners()
				failing.failFloor(round)

				raised, err := failing.RaiseFloors(t.Context(), uuidsOf(first, third), 7)
				if !errors.Is(err, storage.ErrBusy) || len(raised) != 0 {
					t.Errorf("the failing node has raised the floors of %v (%v)", raised, err)
				}

				raised, err = first.RaiseFloors(t.Context(), uuidsOf(failing, third), 7)
				if err != nil || !slices.Equal(raised, uuidsOf(third)) {
					t.Errorf("raised the floors of %v (%v), want only %s", raised, err, third.uuid())
				}
			})
		})
	}
}

func TestPromiseOfARecoveringMemberIsUnreliable(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, recovering, third := c.owners()

		// A promise is still queued when the request arrives, and the recovery ends meanwhile.
		var hasRecovered atomic.Bool
		recovering.cfg.MayHaveLostPromises = func() bool { return !hasRecovered.Load() }
		recovering.cfg.Store = floorHookStore{recovering.store, func(uint64) error {
			recovering.promise(9)
			hasRecovered.Store(true)
			return nil
		}}

		highest, responded, unreliable := first.HighestPromise(t.Context(), uuidsOf(recovering, third))
		if highest != 9 || len(responded) != 2 {
			t.Errorf("the highest promise of %v is %d, want 9 from two members", responded, highest)
		}
		if !slices.Equal(unreliable, uuidsOf(recovering)) {
			t.Errorf("the unreliable members are %v, want only %s", unreliable, recovering.uuid())
		}
	})
}

func TestFloorAboveTheLastRoundIsRefused(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()

		raised := first.RaiseFloorsTo(t.Context(), uuidsOf(second), register.MaxRound+1)
		if floor := second.store.Acceptor().Floor; len(raised) != 0 || floor != 0 {
			t.Errorf("raised the floors of %v to %d", raised, floor)
		}
	})
}
