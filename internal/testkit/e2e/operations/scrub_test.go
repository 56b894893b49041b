package operations

import "testing"

// TestScrubAndTombstonesDocument runs the manual's examples of the scrub and of tombstone reaping.
func TestScrubAndTombstonesDocument(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	runSection(t, d, "docs/operate/disks.md", "Scrub", "")
	runSectionRetryingLast(t, d, "docs/operate/disks.md", "Check tombstone reaping")
}
