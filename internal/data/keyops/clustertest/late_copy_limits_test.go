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
