package disks

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/testdisk"
)

// outage is how long the tests send requests while all reads fail.
const outage = 3 * time.Second

// crawling keeps a compaction in flight until the test makes the reads fail.
var crawling = testdisk.Speed{MBPerSecond: 1}

// failReads makes the reads of all disks fail, and removes their speed limits.
func (c *cluster) failReads(t *testing.T) {
	t.Helper()
	c.onAllDisks(t, (*testdisk.Disk).ResetCounts)
	c.onAllDisks(t, (*testdisk.Disk).FailReads)
	c.setSpeed(t, testdisk.Unlimited)
}

// evictAndFailReads is like failReads, but first makes each running node cold. The node has almost
// no time to read its table indexes again.
func (c *cluster) evictAndFailReads(t *testing.T) {
	t.Helper()
	for i, disk := range c.disks {
		disk.Evict(t, c.nodes[i].Pid())
		disk.ResetCounts(t)
		disk.FailReads(t)
		disk.SetSpeed(t, testdisk.Unlimited)
	}
}

// awaitFailedReads waits until at least count disks have failed a read. Before the test sends any
// request, such a read shows that the fault has hit the nodes' own work.
func (c *cluster) awaitFailedReads(t *testing.T, count int) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, "the nodes meet read errors", func() error {
		failed := 0
		for _, disk := range c.disks {
			if disk.Counts(t).Failed > 0 {
				failed++
			}
		}
		if failed < count {
			return fmt.Errorf("%d of %d disks have failed a read", failed, count)
		}
		return nil
	})
}

func TestReadsFailDuringCompaction(t *testing.T) {
	// A compaction starts at this number of tables. Restarts bring all nodes there together, unlike
	// writes, because each node has its own size of memtables.
	const level0Tables = 20

	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		c := startCluster(t, cfg)
		c.skipUnlessPatched(t)
		for range level0Tables - 1 {
			c.fill(t, 30, "all")
			c.stop(t)
			c.start(t)
		}

		// The next start writes the last table. A clean shutdown could compact the tables too early.
		c.fill(t, 10, "all")
		c.kill()

		inputs := map[*e2e.Node][]string{}
		for _, n := range c.nodes {
			inputs[n] = findTables(t, n)
			if len(inputs[n]) != level0Tables-1 {
				t.Fatalf("%s has %d tables, want %d", n.Name, len(inputs[n]), level0Tables-1)
			}
		}
		hasCompacted := func(n *e2e.Node) bool { return !slices.Contains(findTables(t, n), inputs[n][0]) }

		// At first only the blocks are cold, because the start has read the indexes.
		c.evict(t)
		c.setSpeed(t, crawling)
		c.start(t)
		c.failReads(t)
		c.awaitFailedReads(t, clusterSize)
		c.probe(t, outage)

		c.setSpeed(t, crawling)
		c.onAllDisks(t, (*testdisk.Disk).Resume)
		if slices.ContainsFunc(c.nodes, hasCompacted) {
			t.Fatal("a compaction has deleted tables that it could not read")
		}

		// The compaction's next attempt finds the indexes cold too.
		c.evictAndFailReads(t)
		c.awaitFailedReads(t, clusterSize)
		c.probe(t, outage)

		c.onAllDisks(t, (*testdisk.Disk).Resume)
		for _, n := range c.nodes {
			c.await(t, n.Name+" completes its compaction", func() error {
				if !hasCompacted(n) {
					return errors.New("the oldest table still exists")
				}
				return nil
			})
		}
		c.expectRecovery(t)
		c.expectNothingDiscarded(t)
	})
}

func TestReadsFailDuringScrub(t *testing.T) {
	// The long outage exceeds the time after which a node gives up a bad sector.
	duration := outage
	if longtest.Enabled() {
		duration = 150 * time.Second
	}

	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		c := startCluster(t, cfg)
		c.skipUnlessPatched(t)
		c.fill(t, 50, "all")
		c.stop(t)
		c.start(t)
		c.await(t, "the cluster is healthy", func() error { return c.checkHealthy(t) })

		c.evictAndFailReads(t)
		c.startScrub(t)
		c.awaitFailedReads(t, clusterSize)
		c.probe(t, duration)

		c.onAllDisks(t, (*testdisk.Disk).Resume)
		records := int64(len(c.keys))
		c.await(t, "the scrub verifies all records", func() error {
			for _, member := range c.scrubStatus(t) {
				if !member.Last.Forced || member.Last.Records < records {
					return fmt.Errorf("its status is %+v", member)
				}
			}
			return nil
		})
		c.expectRecovery(t)
		c.expectNothingDiscarded(t)
	})
}

func TestReadsFailDuringRepair(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		c := startCluster(t, cfg)
		c.skipUnlessPatched(t)
		c.fill(t, 20, "all")
		c.nodes[2].Stop(t, syscall.SIGTERM)
		c.fill(t, 40, "quorum")
		c.stop(t)
		c.interruptRepair(t, `/objects/`)

		// A node that has lost its database must not take the others' errors for missing keys.
		// With cold blob files alone, the repair fails after it has copied some keys.
		for _, coldFiles := range []string{`/objects/`, `/blobs/`} {
			t.Logf("recovering a lost database with cold files: %s", coldFiles)
			c.stop(t)
			c.nodes[2].Wipe(t)
			c.interruptRepair(t, coldFiles)
		}
	})
}

// interruptRepair starts a cluster whose last node lacks keys. The other nodes' reads fail before
// the last node starts, so that the repair cannot finish first.
func (c *cluster) interruptRepair(t *testing.T, coldFiles string) {
	sources, target := c.nodes[:2], c.nodes[2]
	e2e.Restart(t, sources, sources...)

	c.evict(t)
	c.warmFilesExcept(t, regexp.MustCompile(coldFiles))
	c.failReads(t)

	c.disks[2].Resume(t)
	e2e.Restart(t, c.nodes, target)
	c.disks[2].Evict(t, target.Pid())
	for _, log := range findFiles(t, target, "objects/*.mem") {
		must(t, warmFile(log)) // The node can then store the keys that it receives.
	}
	c.disks[2].FailReads(t)

	c.awaitFailedReads(t, 1)
	c.probe(t, outage)

	c.onAllDisks(t, (*testdisk.Disk).Resume)
	c.expectRecovery(t)
	c.expectNothingDiscarded(t)
}
