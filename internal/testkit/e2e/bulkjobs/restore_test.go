package bulkjobs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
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
		c.advanceUntil(t, p, "the restore has saved a position", func() error {
			if len(c.savedPositions(t)) == 0 {
				return errors.New("the cache directory has no position")
			}
			return nil
		})
		c.interrupt(t, tr.fault, p)

		if tr.fault.endsCommand() {
			expectPartlySkipped(t, c.run(t, "restore", backup), keys)
		}

		c.expectRecords(t, records, keys)
		if left := c.savedPositions(t); len(left) > 0 {
			t.Errorf("the finished restore has left the positions %q", left)
		}
	})
}

// expectPartlySkipped checks that a repeated restore has skipped some objects, and sent all others.
func expectPartlySkipped(t *testing.T, repeat *e2e.Process, objects int) {
	t.Helper()
	printedNumber := func(pattern string) int {
		n, err := strconv.Atoi(lastPrinted(t, repeat, pattern))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	skipped := printedNumber(`continuing an interrupted restore after (\d+) objects`)
	sent := printedNumber(`(\d+) objects?: \d+ restored`)
	if skipped == 0 || sent == 0 || skipped+sent != objects {
		t.Errorf("the repeat has skipped %d and sent %d of %d objects", skipped, sent, objects)
	}
}

// positionName does not match the temporary file that precedes a position.
var positionName = regexp.MustCompile(`^restore-[0-9a-f]+$`)

func (c *cluster) savedPositions(t *testing.T) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(c.home, func(path string, _ fs.DirEntry, err error) error {
		if positionName.MatchString(filepath.Base(path)) {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}
