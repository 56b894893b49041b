package quorum

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
)

// N grows from 1 to 3, and both additional owners are down.
func TestWriteBackResolvesEveryReadLevelForTheNextOwners(t *testing.T) {
	for _, o := range []Options{{R: LevelQuorum}, {PR: LevelQuorum}, {NodeConfirms: LevelQuorum}} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			c.changeRing(func(doc *ring.Document) {
				doc.Stage = ring.StageCopying
				doc.Replication.N = 1
				doc.NextReplication.N = 3
			})
			nodes := c.preferenceList(testKey)
			nodes[0].seed(testKey, newObject(9, "v"))
			c.takeDown(nodes[1:]...)

			o.N = 3
			o.RepairBefore = true
			o.Timeout = time.Second
			_, err := nodes[0].get(o)
			wantUnsatisfied(t, err, "R", 1, 2)
		})
	}
}

// A newer value arrives while member 1 is being repaired with the old value.
func TestRepairWithAnOlderResultIsNoVoteForTheNewer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimelineCore(t, "get n=3 r=2").(*timelineGet)
		g.core.options.NotFoundOK = true
		g.core.options.RepairBefore = true

		g.event("begin", noMember, 0)
		g.event("old", 0, 0)
		g.event("missing", 1, 0)
		g.event("tick", noMember, slowReply)
		g.event("new", 2, slowReply) // the digest
		g.event("new", 2, slowReply) // the object

		if got := g.event("repaired", 1, slowReply); got != "repair 1" {
			t.Errorf("only member 2 has the result, but the read's actions are %q", got)
		}
	})
}

func TestSearchStoresItsResultInEveryZone(t *testing.T) {
	runTwoZones(t, func(t *testing.T, _ *testCluster, a, b []*testNode) {
		written := newObject(99, "v")
		a[3].seedHint(a[0], written)
		b[0].store.writeErr = refusedError(StorageDown)
		b[1].store.writeErr = refusedError(StorageDown)

		r := newSessionRead(written)
		r.Options = zoneOptions(LevelEachQuorum)
		r.RepairBefore = true
		_, err := a[0].coordinator.Get(t.Context(), r)
		wantUnsatisfied(t, err, "R", 1, 2)
	})
}
