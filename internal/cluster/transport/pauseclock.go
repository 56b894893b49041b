package transport

import (
	"context"
	"sync/atomic"
	"time"
)

// pauseCheckInterval is how often a pauseClock checks that its process is running.
const pauseCheckInterval = 20 * time.Millisecond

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
}

func (a *pauseClock) wallTime() time.Duration { return time.Duration(a.wall().UnixNano()) }

// now returns the time for which the process has been running since start.
func (a *pauseClock) now() time.Duration {
	now := time.Since(a.start)
	return now - time.Duration(a.paused.Load()) - max(0, now-time.Duration(a.due.Load()))
}

// run advances the clock until ctx is done.
func (a *pauseClock) run(ctx context.Context) {
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			now := time.Since(a.start)
			a.ticks.observe(a.wallTime(), minPause)
			a.paused.Add(int64(max(0, now-time.Duration(a.due.Load()))))
			a.due.Store(int64(now + 2*pauseCheckInterval)) // Timers are always slightly late.
			tick.Reset(pauseCheckInterval)
		}
	}
}
