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

	// MayStepBack, if not nil, allows exceptions to the increasing order. Now calls it while the wall
	// time is more than a second behind the clock's last time, and returns to the wall time if the
	// result is true. It must not block, and must not change after the first call of Now.
	MayStepBack func(now, last time.Time) bool

	last atomic.Uint64
}

// minStepBack is one second. A HybridClock waits for a wall clock that is behind by no more than that.
const minStepBack = 1000 << counterBits

// Now advances the clock to the wall time, or by one tick if the wall time is not ahead of the
// clock. It returns the clock's new time or atLeast+1, whichever is later. atLeast never advances
// the clock itself, so a node whose wall clock runs fast cannot drag the other nodes' clocks along.
func (h *HybridClock) Now(atLeast Time) Time {
	now := time.Now
	if h.Wall != nil {
		now = h.Wall
	}
	for {
		// In the other order, a delay between these two reads would look like a step backwards.
		last := h.last.Load()
		wall := uint64(TimeOf(now()))

		// If the wall clock has moved backwards, count up from the last result until it catches up.
		next := max(wall, last+1)
		isFarAhead := last > wall+minStepBack
		if isFarAhead && h.MayStepBack != nil && h.MayStepBack(Time(wall).Wall(), Time(last).Wall()) {
			next = wall
		}

		// Retry if another goroutine has taken this time.
		if h.last.CompareAndSwap(last, next) {
			return max(Time(next), atLeast+1)
		}
	}
}
