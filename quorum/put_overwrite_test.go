package quorum

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

// Only the second owner has the first attempt. It says so with a digest, and the partial read ends
// before it has fetched any object, because the coordinator's own replica is slow.
func TestOverwritingRetryIsStoredDespiteASlowLocalRead(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		old := vclock.Record{}.Put(vclock.Write{Time: 1, Value: []byte("old")}, vclock.NewActors(8))
		for _, n := range c.nodes {
			n.seed(testKey, old.Object)
		}

		retry := newPutRequest("new", strictOptions(3), nil)
		retry.Lossy = true
		retry.Attempt = 2

		first := vclock.Write{TakeLocal: true, RequestID: retry.RequestID, Time: 2, ContentType: retry.ContentType, Value: retry.Value}
		c.nodes[1].seed(testKey, old.Put(first, vclock.NewActors(9)).Object)
		c.nodes[1].store.applied = retry.RequestID

		// The second owner fails after its reply, so no read repair spreads the first attempt.
		c.nodes[0].links[0].delay = 600 * time.Millisecond
		time.AfterFunc(100*time.Millisecond, func() { c.makeUnresponsive(c.nodes[1]) })

		// A forwarded retry has its marker in the context.
		retry.Context = first.Retried().Context
		if _, err := c.nodes[0].coordinator.Coordinate(t.Context(), retry, false); err != nil {
			t.Fatal(err)
		}

		copies := 0
		for _, n := range c.nodes {
			if n.object(testKey).HasRequest(retry.RequestID) {
				copies++
			}
		}
		if copies < 2 {
			t.Errorf("the retry was acknowledged with W=2, but is on %d replicas", copies)
		}
	})
}
