package feed

import (
	"testing"

	"cartwheel/ring"
	"cartwheel/storage"
)

// The first two of three owners leave. The feed's own read finds the write, but a client's read of those two would not.
func TestAnEventLeavesHintsUnlessMostCurrentOwnersHaveItsWrite(t *testing.T) {
	for name, test := range map[string]struct {
		stage         ring.Stage
		read, holders []int
		wantHints     bool
	}{
		"copying, one replica":    {ring.StageCopying, []int{0, 2}, []int{2}, true},
		"copying, two replicas":   {ring.StageCopying, []int{0, 2}, []int{0, 2}, false},
		"switching, one replica":  {ring.StageSwitching, []int{2}, []int{2}, true},
		"switching, two replicas": {ring.StageSwitching, []int{2}, []int{0, 2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(t *testing.T, c *testCluster) {
				c.setRing(newRing(t, 3, []int{0, 1, 2}, func(d *ring.Document) {
					d.Stage = test.stage
					d.Members[0].Status, d.Members[1].Status = ring.StatusLeaving, ring.StatusLeaving
				}))
				c.readFrom(func(string) []int { return test.read })
				cursor := c.cursorOfNow()
				c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, "k"), Object: object(1, 1)}, test.holders...)

				w := c.watch(cursor).follow()
				owners := c.nodes[2].store.Hints()
				if hasHints := len(owners) > 0; w.events == 0 || hasHints != test.wantHints {
					t.Errorf("got %d events and the hints %v, want an event, and hints: %t", w.events, owners, test.wantHints)
				}
			})
		})
	}
}
