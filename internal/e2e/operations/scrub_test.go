package operations

import "testing"

// TestUpkeepDocument runs what docs/operations.md shows of the scrub and of tombstones.
func TestUpkeepDocument(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	follows(t, d, "docs/operate/disk-failures.md", "Scrub", "")
	followsAndLooks(t, d, "docs/operate/tombstones.md", "Data that ends")
}
