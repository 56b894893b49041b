package throttle

import (
	"sync/atomic"
	"time"
)

// The deletes of a drop reach an owner as ordinary writes. If they counted as client load, the throttle
// would slow the drop down in order to protect the drop itself. The owner therefore ignores as many
// writes as the drop has announced. It does not matter which ones, because all share one queue.

const (
	// maxExpectedWrites and expectedWriteTime limit the effect of announced writes that never arrive.
	maxExpectedWrites = 4 * burst
	expectedWriteTime = 2 * maxPause
)

// expectedWrites counts announced writes. The count is approximate under concurrent use.
type expectedWrites struct {
	count atomic.Int64
	until atomic.Int64 // in nanoseconds since the throttle's start
}

// ExpectWrites announces that n calls of RecordReplicaWrite will belong to background work.
func (t *Throttle) ExpectWrites(n int) {
	w := &t.ownWrites
	w.until.Store(int64(time.Since(t.started) + expectedWriteTime))
	if w.count.Add(int64(n)) > maxExpectedWrites {
		w.count.Store(maxExpectedWrites)
	}
}

// take reports whether a write was announced, and then no longer expects it.
func (w *expectedWrites) take(throttleStart time.Time) bool {
	if w.count.Load() <= 0 {
		return false
	}

	if int64(time.Since(throttleStart)) > w.until.Load() {
		w.count.Store(0)
		return false
	}
	return w.count.Add(-1) >= 0
}
