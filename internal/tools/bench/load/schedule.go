package load

import "time"

// schedule computes when the operations of one client are due in an open loop. It has no mutable
// state.
type schedule struct {
	client, clients int
	rate            float64 // operations per second of all clients together
}

// dueTime returns when operation k of the client is due, relative to the start of the run.
func (s schedule) dueTime(k int64) time.Duration {
	return time.Duration(float64(int64(s.client)+k*int64(s.clients)) / s.rate * 1e9)
}

// countDueBefore returns the number of the client's operations that are due before t.
func (s schedule) countDueBefore(t time.Duration) int64 {
	// Start with an underestimate. The rounding error is less than 1.
	k := int64((t.Seconds()*s.rate-float64(s.client))/float64(s.clients)) - 1
	for k = max(k, 0); s.dueTime(k) < t; k++ {
	}
	return k
}
