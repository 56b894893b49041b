package disks

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"cartwheel/internal/testkit/testdisk"
)

// Writes meet a cold write-ahead log, which they need not read, while a scrub meets cold blob files.
func TestReadsFailDuringWrites(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		c := startCluster(t, cfg)
		c.skipUnlessPatched(t)
		c.fill(t, 30, "all")
		c.evict(t)
		c.warmFilesExcept(t, regexp.MustCompile(`\.mem$|/blobs/`))

		c.failReads(t)
		c.startScrub(t)
		c.writeWhileReadsFail(t)
	})
}

// After a reboot, a file system must read its own metadata to create a blob file.
func TestReadsFailDuringWritesAfterReboot(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		c := startCluster(t, cfg)
		c.skipUnlessPatched(t)
		c.fill(t, 30, "all")
		c.stop(t)
		c.onAllDisks(t, (*testdisk.Disk).Remount)
		c.start(t)
		c.awaitWrites(t)

		c.failReads(t)
		c.writeWhileReadsFail(t)
	})
}

func (c *cluster) writeWhileReadsFail(t *testing.T) {
	writers := c.startWriters(t, 100*time.Millisecond)
	c.probe(t, outage)
	c.awaitFailedReads(t, clusterSize)
	writers.Stop()

	c.onAllDisks(t, (*testdisk.Disk).Resume)
	c.remountFailedFileSystems(t)
	c.expectRecovery(t)
	c.expectNothingDiscarded(t)
}

// remountFailedFileSystems reboots each node whose file system has shut itself down, which ext4 and
// XFS may do if they cannot read their metadata in the middle of a change.
func (c *cluster) remountFailedFileSystems(t *testing.T) {
	t.Helper()
	for i, n := range c.nodes {
		err := os.WriteFile(filepath.Join(c.disks[i].Dir, "probe"), nil, 0o600)
		if err == nil {
			continue
		}

		t.Attr("remounted-"+n.Name, err.Error())
		n.Kill()
		c.disks[i].Remount(t)
		n.Start(t)
	}
}
