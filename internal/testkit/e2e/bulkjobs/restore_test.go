package bulkjobs

import (
	"fmt"
	"path/filepath"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// Each trial restores into a new cluster, whose empty ranges receive their records as tables.
func TestInterruptedRestore(t *testing.T) {
	t.Parallel()
	const keys = 4800 // A partition needs 128 KiB to become a table.
	records := e2e.Records{Bucket: "saved"}
	backup := filepath.Join(t.TempDir(), "backup")

	source := startCluster(t)
	source.load(t, records.Bucket, recordLines(t, records, keys))
	source.run(t, "backup", backup)
	source.kill()

	reference := startCluster(t)
	_, traffic := reference.runUninterrupted(t, "restore", backup)
	reference.expectRecords(t, records, keys)
	reference.nodes[0].ExpectIngested(t, keys/2)
	reference.kill()

	forEachTrial(t, allFaults, func(t *testing.T, tr trial) {
		c := startCluster(t)
		p := c.startAndHold(t, tr, traffic, "restore", backup)
		c.interrupt(t, tr.fault, p)

		if tr.fault.endsCommand() {
			repeat := c.run(t, "restore", backup)
			if err := repeat.Stderr.CheckContains(fmt.Sprintf("%d objects: ", keys)); err != nil {
				t.Errorf("the repeat has not compared every object: %v", err)
			}
		}

		c.expectRecords(t, records, keys)
	})
}
