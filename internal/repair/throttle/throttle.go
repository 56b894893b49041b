package throttle

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

const (
	// burst is the number of objects that may pass at once, which is one batch of a transfer.
	burst = 256
	// maxPause is the longest pause that a sender is asked for. It is well below the time after
	// which a peer counts as unresponsive.
	maxPause = 4 * time.Second
	// maxLatency caps the latency that is recorded for one operation. A timeout means that a peer
	// is down, and not that this node is overloaded.
	maxLatency = time.Second
)

// Config limits the rate, in objects per second. A zero field selects the default.
type Config struct {
	Floor   float64 // the minimum rate; default 1500
	Busy    float64 // the maximum while clients send at least 100 operations per second; default 6000
	Ceiling float64 // the maximum rate; default 20000
}

// WithDefaults returns a copy of c in which zero fields have their default values.
func (c Config) WithDefaults() Config {
	c.Floor = cmp.Or(c.Floor, 1500)
	c.Ceiling = cmp.Or(c.Ceiling, max(20000, c.Floor))
	c.Busy = cmp.Or(c.Busy, min(max(6000, c.Floor), c.Ceiling))
	return c
}

// Throttle limits the background work of a node. It is safe for concurrent use and needs no
// closing.
type Throttle struct {
	started   time.Time
	latencies atomic.Uint64 // the current window's total microseconds << countBits | operations
	objects   atomic.Int64  // objects that passed in the current window
	windowEnd atomic.Int64  // the earliest end of the current window, in nanoseconds since started

	mu struct {
		sync.Mutex
		controller
		windowStart time.Duration // the start of the current window, relative to started
	}

	sent, received *rate.Limiter
	limit          atomic.Pointer[operatorLimit] // nil until an operator sets a limit
	checkAbort     func() error
}

// countBits is the width of the count in Throttle.latencies. It allows 16 million operations per
// window, and leaves enough bits for 12 days of total latency.
const countBits = 24

// New returns a Throttle for a valid configuration. The throttle starts at the minimum rate, in
// order to measure the baseline latency.
func New(cfg Config) *Throttle {
	cfg = cfg.WithDefaults()
	t := &Throttle{
		started:    time.Now(),
		checkAbort: func() error { return nil },
		sent:       rate.NewLimiter(rate.Limit(cfg.Floor), burst),
		received:   rate.NewLimiter(rate.Limit(cfg.Floor), burst),
	}
	t.mu.controller = controller{
		minRate: cfg.Floor, busyLimit: cfg.Busy, maxRate: cfg.Ceiling, rate: cfg.Floor, calibrationLeft: calibrationTime,
	}
	t.windowEnd.Store(int64(window))
	return t
}

// RecordLatency records how long a client operation took, and adjusts the rate if the current
// window has ended. It costs some tens of nanoseconds, and never blocks.
func (t *Throttle) RecordLatency(took time.Duration) {
	us := uint64(min(max(took, 0), maxLatency)/time.Microsecond) + 1
	t.latencies.Add(us<<countBits | 1)
	t.closeWindow()
}

// closeWindow ends the current window of latency measurements if it has lasted long enough, and
// adjusts the rate to its mean latency. A window with too few operations stays open for up to
// maxWindow. closeWindow never blocks, and returns immediately if another goroutine holds the lock.
func (t *Throttle) closeWindow() {
	now := time.Since(t.started)
	if int64(now) < t.windowEnd.Load() || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	duration := now - t.mu.windowStart
	if duration < window {
		return // Another goroutine has just closed the window.
	}
	if n := t.latencies.Load() & (1<<countBits - 1); n < minOperations && duration < maxWindow {
		return
	}
	g := t.latencies.Swap(0)
	w := sample{operations: int64(g & (1<<countBits - 1)), duration: duration, hadBackground: t.objects.Swap(0) > 0}
	if w.operations > 0 {
		w.mean = time.Duration(g>>countBits) * time.Microsecond / time.Duration(w.operations)
	}
	before := t.mu.effectiveRate()
	t.mu.adjustRate(w)
	if after := t.mu.effectiveRate(); after != before {
		t.sent.SetLimit(rate.Limit(after))
		t.received.SetLimit(rate.Limit(after))
	}
	t.mu.windowStart = now
	t.windowEnd.Store(int64(now + window))
}

// Wait blocks until n more objects may be sent. Callers are served in order. Wait returns ctx's
// error, and fails immediately if the wait would exceed ctx's deadline. Part of n may have been
// counted in that case.
func (t *Throttle) Wait(ctx context.Context, n int) error {
	for n > 0 {
		t.closeWindow()
		part := min(n, burst)
		if err := t.sent.WaitN(ctx, part); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("throttle: wait to send %d objects: %w", n, context.DeadlineExceeded)
		}
		t.objects.Add(int64(part))
		n -= part
	}
	return ctx.Err()
}

// ChargeReceived counts n objects as received, and returns how long their sender must pause before
// it sends more, which is at most four seconds. It never blocks. Once the pause has reached four
// seconds, nothing more is counted, and the caller should refuse batches. ChargeReceived(0) only
// returns the current pause.
func (t *Throttle) ChargeReceived(n int) time.Duration {
	t.closeWindow()
	now := time.Now()
	delay := t.received.ReserveN(now, 0).DelayFrom(now)
	for n > 0 && delay < maxPause {
		part := min(n, burst)
		delay = t.received.ReserveN(now, part).DelayFrom(now)
		t.objects.Add(int64(part))
		n -= part
	}
	return min(delay, maxPause)
}

// Rate returns the current limit in objects per second, which applies to each direction.
func (t *Throttle) Rate() float64 {
	t.closeWindow()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.effectiveRate()
}

// IsBackingOff reports whether client operations were slower than their baseline in the last
// window, which lowers the rate.
func (t *Throttle) IsBackingOff() bool {
	t.closeWindow()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.slow
}
