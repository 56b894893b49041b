// Package regressions runs the simulated histories that once found a bug.
package regressions

import (
	"fmt"
	"runtime/debug"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/sim"
	"cartwheel/storage/storagetest"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // Opening a store creates megabytes of garbage.
	storagetest.MainOnDisk(m)
}

func runHistory(t *testing.T, seed uint64, workload sim.Workload) {
	t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { sim.Run(t, seed, workload) })
	})
}

// regressions lists the seeds that once found a bug, with a description of that bug.
var regressions = []struct {
	seed  uint64
	found string
}{
	{5, "a partitioned node stored a write that the client retried elsewhere; after the partition, the write reappeared as a sibling of its replacement"},
	{9, "the same bug with two replicas per key"},
	{616, "a hint was deleted before the owner had synced it"},
	{5007, "a bucket's first write raced with a change of its n_val, and was stored on nodes that no longer owned it"},
}

func TestRegressions(t *testing.T) {
	longtest.LeaveToCheck(t, "each of these bugs also has a directed test")
	longtest.Heavy(t)
	for _, r := range regressions {
		runHistory(t, r.seed, sim.Ordinary)
	}
}

// TestPairRegressions replays the pair histories that once found a bug.
func TestPairRegressions(t *testing.T) {
	longtest.LeaveToCheck(t, "each of these bugs also has a directed test")
	longtest.Heavy(t)
	for _, seed := range []uint64{
		1798432063652271140, // a single node grew and then lost its log, and the feed caught up without that log's writes
		1798433392030174655, // a write returned a value that lacked what its session had seen
		1798432063652270965, // a bucket's ttl shortened a lease, so that two clients held the lock
	} {
		runHistory(t, seed, sim.Mixed)
	}
}
