package transport

import (
	"sync/atomic"
	"time"
)

const (
	// minPause is the shortest pause of the process that counts as an interruption. It is half of the time after which a
	// forwarded write is normally sent again.
	minPause = 500 * time.Millisecond
	// minSilentHeartbeats is the same limit for a silence of all peers. An idle peer sends data at every second heartbeat tick.
	minSilentHeartbeats = 3
	// An interruption stays recent for twice its own duration, and for at most maxAftermath.
	maxAftermath = 10 * time.Second
)

// gapDetector notices long gaps in a series of events. Its times are positive durations since any fixed moment. It is safe
// for concurrent use.
type gapDetector struct {
	last        atomic.Int64 // the latest event, or 0 before the first one
	recentUntil atomic.Int64
	lastGapEnd  atomic.Int64
	longest     atomic.Int64 // the longest gap or step back
}

func (g *gapDetector) observe(now, minGap time.Duration) {
	last := time.Duration(g.last.Load())
	if step := (now - last).Abs(); last != 0 && int64(step) > g.longest.Load() {
		g.longest.Store(int64(step))
	}
	// recentUntil is written before last and read after it, so a concurrent hasRecentGap cannot miss the gap.
	if gap := now - last; last != 0 && gap >= minGap {
		g.lastGapEnd.Store(int64(now))
		g.recentUntil.Store(max(g.recentUntil.Load(), int64(now+min(2*gap, maxAftermath))))
	} else if gap < -minGap { // The clock was set back.
		g.recentUntil.Store(0)
	}
	g.last.Store(int64(max(now, 1)))
}

// hasRecentGap reports whether a gap still lasts, or has ended recently.
func (g *gapDetector) hasRecentGap(now, minGap time.Duration) bool {
	return g.isInGap(now, minGap) || g.isInAftermath(now)
}

// isInGap reports a gap that no event has ended yet. Any goroutine may be the first to run after a pause.
func (g *gapDetector) isInGap(now, minGap time.Duration) bool {
	last := time.Duration(g.last.Load())
	return last != 0 && now-last >= minGap
}

func (g *gapDetector) isInAftermath(now time.Duration) bool {
	return now < time.Duration(g.recentUntil.Load())
}

// hasRecentGapWithin reports whether a recent gap has ended less than age ago.
func (g *gapDetector) hasRecentGapWithin(now, age time.Duration) bool {
	return g.isInAftermath(now) && now-time.Duration(g.lastGapEnd.Load()) < age
}

// noteArrival records that data has arrived from some peer, on a connection with the given factor for idle heartbeats.
func (t *Transport) noteArrival(idleTicks int) {
	now := time.Since(t.clock.start)

	// The arrival is recorded last, so that no other reader delivers a response before IsReconnecting is true.
	if t.endsIsolation(now, idleTicks) {
		t.reconnect(now)
	}
	t.arrivals.observe(now, minSilentHeartbeats*t.cfg.Heartbeat)
}

// WasInterrupted reports whether this process has recently been paused or suspended, or has heard from none of its peers. A
// request that arrives now may then have waited for so long that its sender has repeated it elsewhere.
func (t *Transport) WasInterrupted() bool {
	return t.HasJustResumed() || t.arrivals.hasRecentGap(time.Since(t.clock.start), minSilentHeartbeats*t.cfg.Heartbeat)
}

// LongestPause returns the longest pause of this process, or jump of its wall clock in either
// direction, since Start. That includes a pause after which no timer has fired yet.
func (t *Transport) LongestPause() time.Duration {
	last := time.Duration(t.clock.ticks.last.Load()) // It is written after longest.
	if last == 0 {
		return 0
	}
	return max(time.Duration(t.clock.ticks.longest.Load()), (t.clock.wallTime() - last).Abs())
}

// HasJustResumed is like WasInterrupted, but ignores a silence of the peers that has not ended.
func (t *Transport) HasJustResumed() bool { return t.MayHaveDelayed(time.Time{}) }

// MayHaveDelayed is like HasJustResumed for the data on a connection that its client opened at the given time, which is zero
// if it is unknown. A connection that is newer than the end of the interruption counts as not delayed.
func (t *Transport) MayHaveDelayed(openedAt time.Time) bool {
	wallTime := t.clock.wallTime()
	uptime := time.Since(t.clock.start)
	age := time.Since(openedAt)

	wasPaused := t.clock.ticks.isInGap(wallTime, minPause) || t.clock.ticks.hasRecentGapWithin(wallTime, age)
	wasCutOff := t.arrivals.hasRecentGapWithin(uptime, age)
	return wasPaused || wasCutOff
}
