package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/staged"
)

// The first owner would apply its delayed copy of the write if the key forgot the id meanwhile.
func TestReusedIDLeavesTheOutcomeOfAnOpenAttemptUnknown(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "one cut link", func(t *testing.T, c *staged.Cluster) {
		const key = "/v1/types/consistent/buckets/b/keys/k"
		headers := staged.FirstAttempt(1)
		wantOutcome := func(want string) {
			t.Helper()
			resp := c.Forwarder.Want(422, "PUT", key, "2", headers...)
			if got := resp.Header.Get("X-Cartwheel-Outcome"); got != want {
				t.Errorf("the outcome is %q, want %q", got, want)
			}
		}

		c.Forwarder.Want(204, "PUT", key, "1", headers...)
		c.AwaitSettled(c.Nodes...)
		wantOutcome("not-applied")

		c.Separate(c.Owners[:1], c.Forwarder)
		wantOutcome("unknown")

		c.Net.HealAll()
		time.Sleep(time.Second) // The delayed copy arrives.
		wantOutcome("not-applied")
	})
}
