package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// The first owner would apply its delayed copy of the write if the key forgot the id meanwhile.
func TestReusedIDLeavesTheOutcomeOfAnOpenAttemptUnknown(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "one cut link", func(t *testing.T, c *stagedCluster) {
		const key = "/v1/types/consistent/buckets/b/keys/k"
		headers := firstAttempt(1)
		wantOutcome := func(want string) {
			t.Helper()
			resp := c.forwarder.Want(422, "PUT", key, "2", headers...)
			if got := resp.Header.Get("X-Cartwheel-Outcome"); got != want {
				t.Errorf("the outcome is %q, want %q", got, want)
			}
		}

		c.forwarder.Want(204, "PUT", key, "1", headers...)
		c.AwaitSettled(c.nodes...)
		wantOutcome("not-applied")

		c.separate(c.owners[:1], c.forwarder)
		wantOutcome("unknown")

		c.Net.HealAll()
		time.Sleep(time.Second) // The delayed copy arrives.
		wantOutcome("not-applied")
	})
}
