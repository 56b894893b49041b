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
	// which an idle anti-entropy session loses its slot.
	maxPause = 4 * time.Second
	// maxLatency caps the latency that is recorded for one operation. A timeout means that a peer
	// is down, and not that this node is overloaded.
	maxLatency = time.Second
	// replicaWriteDivisor scales down the latency of a write that another node coordinates.
	replicaWriteDivisor = 8
)

// Config limits the rate, in objects per second. A zero field selects the default. If both Busy and
// Ceiling are zero, neither is a maximum, and the default Ceiling is the rate while no work needs more.
type Config struct {
	Floor   float64 // the minimum rate; default 1500
	Busy    float64 // the maximum while clients send at least 100 operations per second; default 6000
	Ceiling float64 // the maximum rate; default 20000
}

// limitFor returns the maximum that applies under the given client load.
func (c Config) limitFor(clients service) float64 {
	const busyThroughput = 100
	if clients.throughput >= busyThroughput {
		return c.Busy
	}
	return c.Ceiling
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
	cfg       Config
	started   time.Time
	latencies atomic.Uint64 // the current window's total microseconds << countBits | operations
	windowEnd atomic.Int64  // the earliest end of the current window, in nanoseconds since started

	used struct{ sent, received, compacted atomic.Int64 } // objects that passed in the current window

	mu struct {
		sync.Mutex
		controller
		windowStart time.Duration // the start of the current window, relative to started
	}

	ownWrites expectedWrites

	sent, received *rate.Limiter
	limit          atomic.Pointer[operatorLimit] // nil until an operator sets a limit
	checkAbort     func() error
	isOverloaded   func() bool
}

// countBits is the width of the count in Throttle.latencies. It allows 16 million operations per
// window, and leaves enough bits for 12 days of total latency.
const countBits = 24

// New returns a Throttle for a valid configuration. The throttle starts at the minimum rate, in
// order to measure what clients get without background work.
func New(cfg Config) *Throttle {
	c := newController(cfg, 0)
	t := &Throttle{
		cfg:          cfg,
		started:      time.Now(),
		isOverloaded: func() bool { return false },
		checkAbort:   func() error { return nil },
		sent:         rate.NewLimiter(rate.Limit(c.rate), burst),
		received:     rate.NewLimiter(rate.Limit(c.rate), burst),
	}
	t.mu.controller = c
	t.windowEnd.Store(int64(window))
	return t
}

// SetOverloadCheck keeps the rate at its minimum while isOverloaded returns true. The latency does not
// show an overload, because the admission control keeps it low. SetOverloadCheck must be called before
// the throttle is used.
func (t *Throttle) SetOverloadCheck(isOverloaded func() bool) { t.isOverloaded = isOverloaded }

// RecordLatency records how long a client operation took, and adjusts the rate if the current
// window has ended. It costs some tens of nanoseconds, and never blocks.
func (t *Throttle) RecordLatency(took time.Duration) {
	us := uint64(min(max(took, 0), maxLatency)/time.Microsecond) + 1
	t.latencies.Add(us<<countBits | 1)
	t.closeWindow()
}

// RecordReplicaWrite is like RecordLatency for a write that another node coordinates. A quorum rarely
// waits for its slowest replica, and if it does, its coordinator notices. Such a write therefore counts
// as slow only when it is several times slower, which still keeps this node's queue from filling up.
func (t *Throttle) RecordReplicaWrite(took time.Duration) {
	if !t.ownWrites.take(t.started) {
		t.RecordLatency(took / replicaWriteDivisor)
	}
}

// closeWindow ends the current window of latency measurements if it has lasted long enough, and
// adjusts the rate to its mean latency. A window with too few operations stays open for up to
// referenceTime. closeWindow never blocks, and returns immediately if another goroutine holds the lock.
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
	if n := t.latencies.Load() & (1<<countBits - 1); n < minOperations && duration < referenceTime {
		return
	}
	g := t.latencies.Swap(0)
	w := sample{operations: int64(g & (1<<countBits - 1)), duration: duration}
	w.objects = max(t.used.sent.Swap(0), t.used.received.Swap(0), t.used.compacted.Swap(0))
	if w.operations > 0 {
		w.mean = time.Duration(g>>countBits) * time.Microsecond / time.Duration(w.operations)
	}
	before := t.mu.rate
	t.mu.adjustRate(w)
	if t.isOverloaded() {
		t.mu.startMeasuring()
	}
	if after := t.mu.rate; after != before {
		t.setRate(after)
	}
	t.mu.windowStart = now
	t.windowEnd.Store(int64(now + window))
}

func (t *Throttle) setRate(objectsPerSecond float64) {
	t.sent.SetLimit(rate.Limit(objectsPerSecond))
	t.received.SetLimit(rate.Limit(objectsPerSecond))
}

// Wait blocks until n more objects may be sent (see [Cost] and [ScanCost]). Callers are served in
// order, one burst at a time. Wait returns ctx's error, and fails immediately if the wait for the
// first burst would exceed ctx's deadline. Further bursts get at most half of the time that then
// remains, and pass uncounted after that, because a large object could otherwise never be sent.
func (t *Throttle) Wait(ctx context.Context, n int) error {
	if !t.waitForBursts(ctx, min(n, burst)) && ctx.Err() == nil {
		return fmt.Errorf("throttle: wait to send %d objects: %w", n, context.DeadlineExceeded)
	}
	rest := ctx
	if deadline, ok := ctx.Deadline(); ok && n > burst {
		var cancel context.CancelFunc
		rest, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	t.waitForBursts(rest, n-burst)
	return ctx.Err()
}

// waitForBursts counts n objects as sent, and reports whether ctx left enough time for all of them.
func (t *Throttle) waitForBursts(ctx context.Context, n int) bool {
	for ; n > 0; n -= burst {
		t.closeWindow()
		part := min(n, burst)
		if t.sent.WaitN(ctx, part) != nil {
			return false
		}
		t.used.sent.Add(int64(part))
	}
	return true
}

// ChargeCompacted counts bytes that a compaction has read, and returns the rate at which it may
// continue. It does not wait, because a compaction that queued behind repair could stall writes.
func (t *Throttle) ChargeCompacted(bytes int) (bytesPerSecond float64) {
	t.used.compacted.Add(int64(divideUp(bytes, compactedBytesPerObject)))
	return t.Rate() * compactedBytesPerObject
}

// ChargeReceived counts n objects as received, and returns how long their sender must pause before
// it sends more, which is at most four seconds. It never blocks. Once the pause has reached four
// seconds, nothing more is counted, and the caller should refuse batches. ChargeReceived(0) only
// returns the current pause.
func (t *Throttle) ChargeReceived(n int) time.Duration {
	_, pause := t.CountReceived(n)
	return pause
}

// CountReceived is like ChargeReceived, but also returns how many of the objects it has counted.
func (t *Throttle) CountReceived(n int) (counted int, pause time.Duration) {
	t.closeWindow()
	now := time.Now()
	delay := t.received.ReserveN(now, 0).DelayFrom(now)
	for counted < n && delay < maxPause {
		part := min(n-counted, burst)
		delay = t.received.ReserveN(now, part).DelayFrom(now)
		t.used.received.Add(int64(part))
		counted += part
	}
	return counted, min(delay, maxPause)
}

// Rate returns the current limit in objects per second, which applies to each direction.
func (t *Throttle) Rate() float64 {
	t.closeWindow()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.rate
}

// ExpectedRate returns the limit that a long job would probably reach under the present client load.
func (t *Throttle) ExpectedRate() float64 {
	t.closeWindow()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.expectedRate()
}

// IsBackingOff reports whether clients were noticeably slower in the last window than without
// background work, which lowers the rate.
func (t *Throttle) IsBackingOff() bool {
	t.closeWindow()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.isBackingOff
}
