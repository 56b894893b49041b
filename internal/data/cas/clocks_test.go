package cas

import (
	"testing"
	"time"

	"cartwheel/internal/model/register"
)

// The entry of a request from a node whose clock is behind leaves the table at once, and looks too old to matter.
func TestRetryOfAnAppliedSwapIsNeverRefused(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		version := first.do(put("a")).must(t, register.Applied).Version
		third.clockOffset.Store(int64(-time.Hour))
		third.do(withID(put("b", ifVersion(version)), 1, 1)).must(t, register.Applied)
		second.do(withID(put("b", ifVersion(version)), 1, 2)).must(t, register.Forgotten)
	})
}
