package operations

import "testing"

// TestUpkeepDocument runs the manual's examples of the scrub and of tombstones.
func TestUpkeepDocument(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	follows(t, d, "docs/operate/disk-failures.md", "Scrub", "")
	followsAndLooks(t, d, "docs/operate/tombstones.md", "Check tombstone reaping")
}
