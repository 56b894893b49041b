package transport

import (
	"context"
	"sync/atomic"
	"time"
)

// pauseCheckInterval is how often a pauseClock checks that its process is running.
const pauseCheckInterval = 20 * time.Millisecond

// minLongPause is the shortest pause during which the node may have missed a change of metadata. It
// is shorter than the time for which a property change waits for an unresponsive member.
const minLongPause = 2 * time.Second

// pauseClock is a clock that stops while this process is not running, for example after SIGSTOP or
// when it is starved of CPU. Messages that arrive during such a pause are read only afterwards, so
// the pause must not make a peer appear unresponsive.
//
// The clock detects a pause by the lateness of a periodic timer. If the process is stopped from 10
// s to 40 s, the timer is 30 s late, and the clock continues from 10 s.
type pauseClock struct {
	start  time.Time
	due    atomic.Int64 // deadline of the next tick, as a time.Duration since start
	paused atomic.Int64 // total duration of all pauses
	ticks  gapDetector  // by the wall clock, because the monotonic clock stops while the machine is suspended
	wall   func() time.Time

	longPauseStart atomic.Int64 // the last tick before the latest long pause, by the wall clock
}

func (a *pauseClock) wallTime() time.Duration { return time.Duration(a.wall().UnixNano()) }

// now returns the time for which the process has been running since start.
func (a *pauseClock) now() time.Duration {
	now := time.Since(a.start)
	return now - time.Duration(a.paused.Load()) - max(0, now-time.Duration(a.due.Load()))
}

// LatestLongPause identifies the latest pause or suspend of this process that has lasted two seconds
// or more. The result is 0 if there has been no such pause, and changes as soon as the process
// resumes, even before any timer has fired.
func (t *Transport) LatestLongPause() int64 { return t.clock.latestLongPause(t.clock.wallTime()) }

func (a *pauseClock) latestLongPause(wallTime time.Duration) int64 {
	lastTick := a.ticks.last.Load() // 0 before the first tick
	if wallTime-time.Duration(lastTick) >= minLongPause {
		return lastTick
	}
	return a.longPauseStart.Load()
}

// recordTick notes that the process is running, and reports whether a long pause has just ended.
func (a *pauseClock) recordTick() bool {
	wallTime := a.wallTime()
	pause := a.latestLongPause(wallTime)

	// The pause is stored before the tick, so a concurrent latestLongPause cannot miss the pause.
	previous := a.longPauseStart.Swap(pause)
	a.ticks.observe(wallTime, minPause)
	return pause != previous
}

// run advances the clock until ctx is done, and calls afterLongPause whenever a long pause has ended.
func (a *pauseClock) run(ctx context.Context, afterLongPause func()) {
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			now := time.Since(a.start)
			if a.recordTick() {
				afterLongPause()
			}
			a.paused.Add(int64(max(0, now-time.Duration(a.due.Load()))))
			a.due.Store(int64(now + 2*pauseCheckInterval)) // Timers are always slightly late.
			tick.Reset(pauseCheckInterval)
		}
	}
}
