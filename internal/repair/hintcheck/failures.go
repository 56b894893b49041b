package hintcheck

import (
	"maps"
	"sync"
	"time"

	"cartwheel/storage"
)

// maxFailureGap is the longest time between two failures of the same series. It is well above the
// backoff of hinted handoff, so a longer gap means that the hint's recipient was down.
const maxFailureGap = 5 * time.Minute

// hintFailures knows for how long the comparison of each hint with its owners has been failing. It
// holds only the hints that have failed recently. It is safe for concurrent use.
type hintFailures struct {
	mu        sync.Mutex
	series    map[storage.Key]failureSeries
	lastSweep time.Time
}

type failureSeries struct{ first, last time.Time }

func (s failureSeries) hasEnded(now time.Time) bool {
	return now.Sub(s.last) > maxFailureGap
}

// record adds a failure of a hint, and returns the time since the first failure of its series.
func (f *hintFailures) record(key storage.Key, now time.Time) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.series == nil {
		f.series = map[storage.Key]failureSeries{}
	}
	if now.Sub(f.lastSweep) > maxFailureGap {
		maps.DeleteFunc(f.series, func(_ storage.Key, s failureSeries) bool { return s.hasEnded(now) })
		f.lastSweep = now
	}

	series, isKnown := f.series[key]
	if !isKnown || series.hasEnded(now) {
		series.first = now
	}
	series.last = now
	f.series[key] = series

	return now.Sub(series.first)
}

// forget ends the series of a hint.
func (f *hintFailures) forget(key storage.Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.series, key)
}
