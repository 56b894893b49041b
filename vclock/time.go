package vclock

import (
	"sync/atomic"
	"time"
)

// Time is a hybrid timestamp, with Unix milliseconds in the upper 48 bits and a logical counter in
// the lower 16. It orders writes only in last-write-wins buckets and in bucket properties.
// Elsewhere it is informational.
//
// The counter orders up to 65,536 writes within a millisecond, and then overflows into the next
// millisecond.
type Time uint64

const counterBits = 16

// TimeOf returns the first hybrid time of t's millisecond.
func TimeOf(t time.Time) Time { return Time(max(t.UnixMilli(), 0)) << counterBits }

// Wall returns the wall-clock part, in UTC with millisecond resolution.
func (t Time) Wall() time.Time { return time.UnixMilli(int64(t >> counterBits)).UTC() }

// HybridClock generates increasing hybrid timestamps. The zero value is ready to use, and it is
// safe for concurrent use.
type HybridClock struct {
	Wall func() time.Time // defaults to time.Now; must not change after the first call of Now
	last atomic.Uint64
}

// Now advances the clock to the wall time, or by one tick if the wall time is not ahead of the
// clock. It returns the clock's new time or atLeast+1, whichever is later. atLeast never advances
// the clock itself, so a node whose wall clock runs fast cannot drag the other nodes' clocks along.
func (h *HybridClock) Now(atLeast Time) Time {
	now := time.Now
	if h.Wall != nil {
		now = h.Wall
	}
	wall := uint64(TimeOf(now()))
	for {
		last := h.last.Load()
		// If the wall clock has moved backwards, count up from the last result until it catches up.
		next := max(wall, last+1)
		// Retry if another goroutine has taken this time.
		if h.last.CompareAndSwap(last, next) {
			return max(Time(next), atLeast+1)
		}
	}
}
