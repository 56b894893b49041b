package load

import (
	"sync"
	"time"
)

// schedule hands out the operations of an open loop to whichever client is free, so that a slow
// response delays other operations only if all clients are busy. It is safe for concurrent use.
type schedule struct {
	rate float64 // operations per second

	mu   sync.Mutex
	next int64 // the first operation that was neither claimed nor skipped
}

// claim takes the next operation that is not due before from, and returns when it is due.
func (s *schedule) claim(from time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()

	k := max(s.next, s.countDueBefore(from))
	s.next = k + 1
	return s.dueTime(k)
}

// dueTime returns when operation k is due, relative to the start of the run.
func (s *schedule) dueTime(k int64) time.Duration {
	const never = 1 << 62 // A tiny rate must not overflow the duration.
	return time.Duration(min(float64(k)*1e9/s.rate, never))
}

// countDueBefore returns the number of operations that are due before t.
func (s *schedule) countDueBefore(t time.Duration) int64 {
	// Start with an underestimate. The rounding error is less than 1.
	k := max(int64(t.Seconds()*s.rate)-1, 0)
	for s.dueTime(k) < t {
		k++
	}
	return k
}
