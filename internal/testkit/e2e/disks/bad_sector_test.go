package disks

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/testdisk"
)

func TestBadSectorIsRepairedFromOtherNodes(t *testing.T) {
	longtest.SkipUnlessEnabled(t, "the tests of package storage")

	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		c := startCluster(t, cfg)
		c.skipUnlessPatched(t)
		c.fill(t, 50, "all")
		c.stop(t)
		c.start(t)
		c.await(t, "the cluster is healthy", func() error { return c.checkHealthy(t) })

		// The first node gets a bad sector in a table, and the second node in a blob file.
		files := []string{findTables(t, c.nodes[0])[0], findFiles(t, c.nodes[1], "objects/blobs/*/*")[0]}
		for i, file := range files {
			c.disks[i].BreakSectors(t, file, fileSize(t, file)/2, 1)
		}
		c.evict(t)
		broken := time.Now()

		c.startScrub(t)
		c.awaitFailedReads(t, len(files))
		c.probe(t, time.Minute)
		for i, n := range c.nodes[:len(files)] {
			e2e.Eventually(t, e2e.LongTimeout, n.Name+" repairs its bad sector", func() error {
				status := c.scrubStatus(t)[i]
				if !status.Last.Forced || status.Repairing+status.Unrepaired > 0 {
					return fmt.Errorf("its scrub has the status %+v", status)
				}
				return nil
			})
			t.Attr(n.Name+"-repaired-after", time.Since(broken).Round(time.Second).String())
		}
		c.expectRecovery(t)

		// No node needs the bad sectors any more.
		c.evict(t)
		c.onAllDisks(t, (*testdisk.Disk).ResetCounts)
		must(t, c.run(t, "scrub", "--now", "--wait"))
		for i, disk := range c.disks {
			if failed := disk.Counts(t).Failed; failed > 0 {
				t.Errorf("the second scrub of %s had %d failed reads", c.nodes[i].Name, failed)
			}
		}
	})
}
