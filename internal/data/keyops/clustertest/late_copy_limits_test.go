package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/staged"
)

// No node restarts, and the owners' memory is almost empty.
func TestRetryThatIsReplacedAfterAMinuteDoesNotReturn(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	staged.Run(t, "a burst of writes", func(_ *testing.T, c *staged.Cluster) {
		isolateFirstAttempt(c, 0)
		time.Sleep(61 * time.Second)
		c.Overwrite(c.Owners[1], busyKey, "", 70, 0)
		c.WantAfterRepair(busyKey, "3")
	})
}
