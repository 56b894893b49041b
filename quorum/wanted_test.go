package quorum

import (
	"context"
	"testing"

	"cartwheel/internal/cluster"
)

// An older node would refuse a write with a wanted level, so the receiving node omits the level, and says so.
func TestWantedOwnersBesideAnOlderMember(t *testing.T) {
	for _, tc := range []struct {
		name         string
		hasOlder     bool
		wanted, sent Level
		fellShort    bool
	}{
		{"all members are upgraded", false, LevelAll, LevelAll, false},
		{"a member is older", true, LevelAll, 0, true},
		{"the write needs that many anyway", true, 2, 0, false},
	} {
		runWithOwners(t, tc.name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			if tc.hasOlder {
				c.unsupported = 1 << cluster.CapWantedOwners
			}
			forwards, _ := watchRequests(nodes[3])

			put := newPutRequest("v", sloppyOptions(3), nil)
			put.WantedW = tc.wanted
			result, err := nodes[3].coordinator.Put(context.Background(), put)

			if sent := (<-forwards).Request.WantedW; err != nil || sent != tc.sent || result.Receipt.FellShort != tc.fellShort {
				t.Errorf("the put was sent with WantedW=%v, and returned %+v, %v", sent, result.Receipt, err)
			}
		})
	}
}
