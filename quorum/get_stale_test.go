package quorum

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

func TestReceiptCountsStaleReplicas(t *testing.T) {
	old := newObject(9, "old")
	newer := overwrite(old, 10, "new")
	other := newObject(11, "other")
	for name, tc := range map[string]struct {
		copies [3]vclock.Object
		r      Level
		stale  int
	}{
		"all equal":                {[3]vclock.Object{newer, newer, newer}, 3, 0},
		"all missing":              {[3]vclock.Object{}, 3, 0},
		"the coordinator is stale": {[3]vclock.Object{old, newer, newer}, 3, 1},
		"stale and missing":        {[3]vclock.Object{newer, old, {}}, 3, 2},
		"concurrent":               {[3]vclock.Object{newer, other, newer}, 3, 3},
		"one of two is asked":      {[3]vclock.Object{newer, old, old}, 2, 1},
		"neither is asked":         {[3]vclock.Object{newer, old, old}, 1, 0},
	} {
		for _, before := range []bool{false, true} {
			runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
				c.seedAll(tc.copies[:]...)
				o := strictOptions(3)
				o.R = tc.r
				o.RepairBefore = before

				got, err := c.nodes[0].get(o)
				synctest.Wait()
				repairs := int(c.nodes[0].coordinator.Stats().ReadRepairs)
				if err != nil || got.Receipt.Stale != tc.stale || repairs != tc.stale {
					t.Errorf("%s, before=%v: %+v, %d repairs, %v; want %d stale replicas", name, before, got.Receipt, repairs, err, tc.stale)
				}
			})
		}
	}
}

// A read that cannot reach its quorum does not fetch a differing object, so it cannot tell which replica is stale.
func TestFailedReadDoesNotCallANewerReplicaStale(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		old := newObject(9, "old")
		c.seedAll(old, overwrite(old, 10, "new"), old)
		c.takeDown(c.nodes[2])
		o := strictOptions(3)
		o.R = LevelAll

		if got, err := c.nodes[0].get(o); err == nil || got.Receipt.Stale != 0 {
			t.Errorf("got %+v, %v", got.Receipt, err)
		}
	})
}

func TestWidenedReadCountsStaleReplicas(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		old := newObject(9, "old")
		written := overwrite(old, 10, "new")
		c.seedAll(old, old, written)
		c.nodes[0].links[2].delay = time.Millisecond

		request := GetRequest{Key: testKey, Session: written.AdvanceSession(nil, false), Options: oneReplicaOptions()}
		if got, err := c.nodes[0].coordinator.Get(t.Context(), request); err != nil || got.Receipt.Stale != 2 {
			t.Errorf("got %+v, %v", got.Receipt, err)
		}
	})
}
