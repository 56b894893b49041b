package web

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

// This file interrupts slow uploads whose memory other requests are waiting for. While no request waits, an upload may be as slow
// as the server's timeout allows.

const (
	// An upload is slow if, at its speed during the last speedInterval, it needs more than maxTimeToFinish for the rest.
	speedInterval   = 2 * time.Second
	maxTimeToFinish = 10 * time.Second
	// waitBeforeInterrupt is how long a request waits before slow uploads must make room for it.
	waitBeforeInterrupt = time.Second
)

var errSlowUpload = errors.New("the request body arrived too slowly while other requests were waiting for this node's memory; try again later")

// speedWatch measures an upload while that holds memory and reads from its client. A nil watch does nothing.
type speedWatch struct {
	budget    *Budget
	held      int64
	interrupt func() // makes the upload's read fail
	remaining atomic.Int64

	// Budget.mu guards the other fields.
	timer           *time.Timer // nil after stop
	remainingBefore int64       // at the start of the interval
	timeToFinish    time.Duration
	isInterrupted   bool
}

// watchSpeed starts a watch, which the caller must stop.
func (u *upload) watchSpeed() *speedWatch {
	c := u.c
	if c.Memory.Body.Size() == 0 || u.mayBeSlow {
		return nil
	}

	b := c.Memory.Body.budget
	w := &speedWatch{budget: b, held: b.charge(c.Memory.Body.Size()), remainingBefore: u.maxBytes - int64(len(u.data))}
	w.remaining.Store(w.remainingBefore)
	w.interrupt = func() { c.setReadDeadline(time.Unix(1, 0)) }

	b.mu.Lock()
	defer b.mu.Unlock()
	w.timer = time.AfterFunc(speedInterval, w.measure)
	return w
}

func (c *Context) setReadDeadline(t time.Time) {
	// An error means that the connection is closed, or that the writer does not support deadlines, as in tests.
	_ = http.NewResponseController(c.ResponseWriter).SetReadDeadline(t)
}

// count records that n bytes have arrived.
func (w *speedWatch) count(n int) {
	if w != nil {
		w.remaining.Add(-int64(n))
	}
}

func (w *speedWatch) stop() (wasInterrupted bool) {
	if w == nil {
		return false
	}

	w.budget.mu.Lock()
	defer w.budget.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
	w.unlistLocked()
	return w.isInterrupted
}

func (w *speedWatch) unlistLocked() {
	b := w.budget
	b.slowUploads = slices.DeleteFunc(b.slowUploads, func(other *speedWatch) bool { return other == w })
}

// measure runs at the end of each interval.
func (w *speedWatch) measure() {
	b := w.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.timer == nil || w.isInterrupted {
		return
	}

	remaining := w.remaining.Load()
	w.timeToFinish = timeToFinish(remaining, w.remainingBefore-remaining)
	w.remainingBefore = remaining
	w.timer.Reset(speedInterval)

	w.unlistLocked()
	if w.timeToFinish > maxTimeToFinish {
		b.slowUploads = append(b.slowUploads, w)
		b.interruptSlowUploadsLocked()
	}
}

// timeToFinish estimates the time for the remaining bytes from the bytes that have arrived in one interval.
func timeToFinish(remaining, arrived int64) time.Duration {
	const never = time.Duration(1<<63 - 1)
	if arrived == 0 {
		return never
	}
	return speedInterval * time.Duration(remaining) / time.Duration(arrived)
}

// interruptSlowUploadsLocked frees only as much memory as the waiting requests lack. It spares the uploads that are closest
// to their end, so that some uploads finish even if all clients are slow.
func (b *Budget) interruptSlowUploadsLocked() {
	shortage := -b.free()
	for _, w := range b.queue {
		if time.Since(w.since) >= waitBeforeInterrupt {
			shortage += w.missing
		}
	}

	var slowBytes int64
	for _, w := range b.slowUploads {
		slowBytes += w.held
		if w.isInterrupted {
			shortage -= w.held
		}
	}
	if shortage <= 0 || b.queue[0].missing > b.free()+slowBytes {
		return // The slow uploads are not what holds up the queue.
	}

	slices.SortFunc(b.slowUploads, func(x, y *speedWatch) int {
		return cmp.Or(cmp.Compare(y.timeToFinish, x.timeToFinish), cmp.Compare(y.held, x.held))
	})
	for _, w := range b.slowUploads {
		if shortage > 0 && !w.isInterrupted {
			w.isInterrupted = true
			w.interrupt()
			shortage -= w.held
		}
	}
}
