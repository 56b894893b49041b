package quorum

import (
	"testing"
)

// The late owner must send its digest and its object, and then acknowledge a repair.
func TestOutvotedOwnerHasTimeForABlockingRepair(t *testing.T) {
	runWithOwners(t, "siblings", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[0].seed(testKey, newObject(9, "milk"))
		nodes[2].seed(testKey, newObject(10, "eggs"))
		c.takeDown(nodes[1])
		c.delayCallsTo(overdueReply, nodes[2])

		o := sloppyOptions(3)
		o.RepairBefore = true
		got, err := nodes[0].get(o)
		if err != nil || len(got.Object.Siblings) != 2 {
			t.Errorf("got %q with %+v, %v", joinValues(got.Object), got.Receipt, err)
		}
	})
}

// Two owners can meet R=2, but only a fallback node can be the third of node_confirms.
func TestOutvotedOwnersNeedNotMeetNodeConfirms(t *testing.T) {
	runWithOwners(t, "one owner is down", func(t *testing.T, c *testCluster, nodes []*testNode) {
		older := newObject(9, "old")
		nodes[0].seed(testKey, older)
		nodes[2].seed(testKey, overwrite(older, 10, "new"))
		c.takeDown(nodes[1])
		c.delayCallsTo(overdueReply, nodes[2])

		o := sloppyOptions(3)
		o.NodeConfirms = 3
		got, err := nodes[0].get(o)
		hasAllVotes := got.Receipt.Replicas == 3 && got.Receipt.Primaries == 2 && got.Receipt.Fallbacks == 1
		if err != nil || joinValues(got.Object) != "new" || !hasAllVotes {
			t.Errorf("got %q with %+v, %v", joinValues(got.Object), got.Receipt, err)
		}
	})
}
