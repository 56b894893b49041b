package e2e

import "testing"

// TestUpkeepDocument runs what docs/operations.md shows of the scrub and of tombstones.
func TestUpkeepDocument(t *testing.T) {
	t.Parallel()
	d := startDev(t)
	d.awaitReady(t)
	d.follows(t, "### Scrub", "")
	d.followsAndLooks(t, "## Data that ends")
}
