package storage

import (
	"sync"
	"sync/atomic"
)

// The committer and the batch writer are single goroutines, so their work limits the write rate of a node with many cores.
// Both hand the work that concerns only one record to temporary goroutines, and wait for them.

// recordsPerWorker is the least number of records for which starting another goroutine pays off.
const recordsPerWorker = 16

// cpuWorkers returns how many goroutines should share CPU-bound work on n records. Two cores are left for the committer
// and the batch writer themselves, so a small machine starts no goroutines.
func cpuWorkers(n, cores int) int { return max(1, min(n/recordsPerWorker, cores-2)) }

// forEach calls do for each index below n, on the given number of goroutines, and returns when all calls have returned.
// With one worker, it makes the calls itself.
func forEach(n, workers int, do func(i int)) {
	if min(n, workers) <= 1 {
		for i := range n {
			do(i)
		}
		return
	}
	var next atomic.Int64
	var running sync.WaitGroup
	for range min(n, workers) {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				do(i)
			}
		})
	}
	running.Wait()
}
