package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// No node restarts, and the owners' memory is almost empty.
func TestRetryThatIsReplacedAfterAMinuteDoesNotReturn(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	runOnFiveNodes(t, "a burst of writes", func(_ *testing.T, c *stagedCluster) {
		c.isolateFirstAttempt(0)
		time.Sleep(61 * time.Second)
		c.overwrite(c.owners[1], busyKey, "", 70, 0)
		c.wantAfterRepair(busyKey, "3")
	})
}

// Only fallback nodes have seen the retry being replaced, and they never receive the first attempt.
func TestRetryThatIsReplacedInHintsReturns(t *testing.T) {
	longtest.LeaveToCheck(t, "it only stages a documented exception")
	longtest.Heavy(t)
	runOnFiveNodes(t, "no owner on the client's side", func(_ *testing.T, c *stagedCluster) {
		c.owners[0].Want(204, "PUT", plainKey, "1", numberedAttempt(1, 0)...) // The client misses this response.
		c.CutApart(c.owners, c.nodes[3:])

		c.other.Want(204, "PUT", plainKey, "1", numberedAttempt(1, 0)...)
		c.overwrite(c.other, plainKey, "", 70, 0)
		c.wantAfterRepair(plainKey, "1,3")
	})
}
