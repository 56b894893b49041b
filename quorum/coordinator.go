package quorum

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/lag"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Config holds the limits and callbacks of a Coordinator. Zero fields take their defaults.
type Config struct {
	// MaxInFlight limits the number of requests that are waiting for their response, and thereby
	// their memory. Further requests fail with ErrOverloaded. The default is 4096.
	MaxInFlight int
	// MaxFollowUps limits the number of read repair calls that are in flight after their reads have
	// responded, so that read repair cannot starve client requests. Further repairs are dropped and
	// counted, and the next read detects the difference again. The default is 512.
	MaxFollowUps int
	// MaxFollowUpBytes limits the total size of the large objects that reads retain for read repair
	// after they have responded. A read that would exceed the limit repairs nothing. An object that
	// is alone may have any size. The default is no limit.
	MaxFollowUpBytes int64
	// MaxLargeWriteBytes limits the total size of the values above 64 KiB that Put sends at one time.
	// Further puts wait for their turn, and fail with ErrOverloaded after half of their timeout or
	// 30 s. A value that is alone may have any size. The default is no limit.
	MaxLargeWriteBytes int64
	// FollowUpTimeout is how long writes to replicas may continue in the background, so that a
	// replica that is slower than the request still receives the write. The default is 10 s, and
	// a large object gets more time.
	FollowUpTimeout time.Duration
	// DrainTimeout is how long Close waits for open requests. The default is 5 s.
	DrainTimeout time.Duration
	// HintAfter is how long the coordinator waits for an owner from which nothing arrives, before
	// it also contacts a fallback node. The default of 250 ms is several times what a healthy
	// replica needs including its fsync, and a small part of a client's timeout.
	//
	// Each owner also gets the usual round trip of its link.
	// An owner gets up to a second if it has many writes in flight or was slow in the last 10 s. It
	// gets five seconds if it shows signs of life but acknowledges no write.
	HintAfter time.Duration
	// Missed is called with the UUID of an owner that has missed a write for which no fallback node
	// stored a hint, so that anti-entropy can repair the owner. It may be called from any
	// goroutine, before the response or long after it, and must not block. It may be nil.
	Missed func(owner string, partition uint16)
	// Grace is held by each request until its last replica call has returned. It may be nil.
	Grace *cluster.Grace
	// Trace returns the view through which a request calls its replicas. That is either v, or a
	// copy of v whose replicas trace their calls. If Trace is nil, requests use v.
	Trace func(ctx context.Context, v *View) *View
	// OmitEncoded leaves Merge.Encoded nil. That saves a copy of each object if the replicas use only
	// Merge.Object.
	OmitEncoded bool
	// WasInterrupted reports whether this node has recently been paused or cut off, in which case
	// writes read the other owners first. HasJustResumed says that such an interruption has ended. Neither may block, and both may be nil.
	WasInterrupted, HasJustResumed func() bool
	// MayHaveReaped reports whether the key may have lost a record that had a write at or after since, in Unix
	// milliseconds. It must not block, and may be nil.
	MayHaveReaped func(key ring.Key, partition uint16, since int64) bool
	// HasPreviousRelease reports whether a member runs the PreviousRelease. It must not block, and may be nil.
	HasPreviousRelease func() bool
}

// WithDefaults returns c with each zero field set to its default.
func (c Config) WithDefaults() Config {
	setDefault(&c.MaxInFlight, 4096)
	setDefault(&c.MaxFollowUps, 512)
	setDefault(&c.FollowUpTimeout, 10*time.Second)
	setDefault(&c.DrainTimeout, 5*time.Second)
	setDefault(&c.HintAfter, 250*time.Millisecond)
	if c.Trace == nil {
		c.Trace = func(_ context.Context, v *View) *View { return v }
	}
	if c.WasInterrupted == nil {
		c.WasInterrupted = func() bool { return false }
	}
	if c.MayHaveReaped == nil {
		c.MayHaveReaped = func(ring.Key, uint16, int64) bool { return false }
	}
	if c.HasPreviousRelease == nil {
		c.HasPreviousRelease = func() bool { return false }
	}
	if c.Missed == nil {
		c.Missed = func(string, uint16) {}
	}
	return c
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

const (
	// budgetSlack is added to the timeout of each replica call, so that the request's own timer
	// fires first. The client then sees a timeout instead of a list of unreachable replicas.
	budgetSlack = 20 * time.Millisecond
	// failureGracePeriod is how long a request that can no longer reach its quorum still waits for
	// its calls in flight. The error then reports how many replicas were reachable, and not just
	// how many had replied so far.
	failureGracePeriod = 250 * time.Millisecond
)

// Coordinator runs the reads, writes and deletes that a node receives. It is safe for concurrent
// use. Call Close to shut it down.
//
// A request is waiting until it has responded, and open until its last replica call has returned.
// MaxInFlight limits the waiting requests, and Close waits for the open ones:
//
//	start ── replica calls ── response ── late replies, hints, repairs ── finish
//	├──────── waiting ────────────┤
//	├──────────────────────────────── open ──────────────────────────────────┤
type Coordinator struct {
	cfg     Config
	view    func() *View
	peers   *peers
	stats   counters
	samples samples
	hedges  lag.Budget // for the early second attempts of forwarded puts

	largeWrites *valuesize.Queue

	waiting       atomic.Int64     // number of requests that have not responded yet
	open          cluster.InFlight // requests that have not responded or have calls in flight
	followUpBytes atomic.Int64     // bytes that count towards MaxFollowUpBytes
	followUps     atomic.Int64     // calls that count towards MaxFollowUps

	closed   atomic.Bool
	idle     chan struct{} // closed when no request is open after Close was called
	idleOnce sync.Once
	stop     chan struct{} // closed after DrainTimeout, which aborts the waiting requests
	stopOnce sync.Once
}

// New returns a Coordinator. view returns the current snapshot of the cluster. Until the node has a
// ring, it returns nil or a view without a ring. Each request calls view once to compute its route,
// and again to check that the ring has not changed.
func New(cfg Config, view func() *View) *Coordinator {
	return &Coordinator{
		cfg: cfg.WithDefaults(), view: view, peers: newPeers(), largeWrites: valuesize.NewQueue(cfg.MaxLargeWriteBytes),
		idle: make(chan struct{}), stop: make(chan struct{}),
	}
}

// Close makes new requests fail with ErrClosed, and waits until all requests have responded and all
// replica calls have returned, including background calls. After DrainTimeout, it fails the waiting
// requests and returns. Any remaining replica calls then finish within their own timeouts. Close
// may be called more than once, even concurrently.
func (c *Coordinator) Close() {
	c.closed.Store(true)
	// If no request is open, finishRequest will not be called again, so close idle here.
	if c.open.IsIdle() {
		c.idleOnce.Do(func() { close(c.idle) })
	}
	limit := time.NewTimer(c.cfg.DrainTimeout)
	defer limit.Stop()
	select {
	case <-c.idle:
	// A concurrent Close has already reached its DrainTimeout.
	case <-c.stop:
	case <-limit.C:
		c.stopOnce.Do(func() { close(c.stop) })
	}
}

// errRingChanged means that the ring has changed since a request computed its route. The request
// must compute a new route.
var errRingChanged = errors.New("quorum: the ring has changed")

// startRequest admits a request with the given route. It fails with ErrClosed, ErrOverloaded or
// errRingChanged. After a successful call, the request must call markResponded and then
// finishRequest, exactly once each.
func (c *Coordinator) startRequest(rt *route) error {
	// A request increments open and then checks closed, while Close sets closed and then checks
	// open. At least one of them therefore sees the other, so no request can start after Close has
	// found none open. The check of the ring is ordered in the same way relative to Drained.
	c.open.Begin(rt.target.Ring)
	rt.hold = c.cfg.Grace.Hold()
	if c.closed.Load() {
		c.finishRequest(rt)
		return ErrClosed
	}
	if c.view().Ring != rt.view.Ring {
		c.finishRequest(rt)
		return errRingChanged
	}
	if c.waiting.Add(1) > int64(c.cfg.MaxInFlight) {
		c.waiting.Add(-1)
		c.finishRequest(rt)
		c.stats.overloaded.Add(1)
		return ErrOverloaded
	}
	return nil
}

// markResponded records that a request has responded, so that it no longer counts towards
// MaxInFlight.
func (c *Coordinator) markResponded() { c.waiting.Add(-1) }

// finishRequest records that a request has responded and has no replica calls in flight. It
// releases the request's hold on Config.Grace, which delays the reaping of tombstones, and wakes
// Close if this was the last open request.
func (c *Coordinator) finishRequest(rt *route) {
	rt.hold.Release()
	if c.open.End(rt.target.Ring); c.closed.Load() && c.open.IsIdle() {
		c.idleOnce.Do(func() { close(c.idle) })
	}
}

// Drained reports whether all requests that started with a ring older than version have finished.
// version must be the current ring version. The coordinator distinguishes only two consecutive
// versions, which suffices because no new ring is decided until all members have drained the
// previous one.
func (c *Coordinator) Drained(version uint64) bool { return c.open.Drained(version) }

// startFollowUp admits one background read repair call. It returns false and counts a dropped
// repair if MaxFollowUps is reached or the coordinator is closed.
func (c *Coordinator) startFollowUp() bool {
	if c.followUps.Add(1) > int64(c.cfg.MaxFollowUps) || c.closed.Load() {
		// The replica stays stale until a later read or anti-entropy repairs it.
		c.followUps.Add(-1)
		c.stats.repairsDropped.Add(1)
		return false
	}
	return true
}

// followUpTime returns the time limit of a background call that transfers o.
func (c *Coordinator) followUpTime(o vclock.Object) time.Duration {
	return c.cfg.FollowUpTimeout + valuesize.TransferTime(o.ValueBytes())
}

// reserveFollowUpBytes changes a read's share of MaxFollowUpBytes from before to bytes. It returns
// false and leaves the share unchanged if that would exceed the limit. The read releases its share
// when it finishes.
func (c *Coordinator) reserveFollowUpBytes(before, bytes int64) bool {
	if total, limit := c.followUpBytes.Add(bytes-before), c.cfg.MaxFollowUpBytes; limit > 0 && total > max(limit, bytes) {
		c.followUpBytes.Add(before - bytes)
		return false
	}
	return true
}

// waitForResponse blocks until done is closed. It returns an error if ctx is done or Close aborts
// the request first. The request's replica calls continue in either case.
func (c *Coordinator) waitForResponse(ctx context.Context, done <-chan struct{}) error {
	// Prefer a response that is already available. The select below chooses randomly among ready
	// cases, so it could report a successful write as a timeout.
	select {
	case <-done:
		return nil
	default:
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return contextError(ctx)
	case <-c.stop:
		return ErrClosed
	}
}

// contextError returns ctx.Err(), except that it maps an expired deadline to ErrTimeout.
func contextError(ctx context.Context) error {
	if ctx.Err() == context.DeadlineExceeded {
		return ErrTimeout
	}
	return ctx.Err()
}

// encodeForMerge returns the value of Merge.Encoded for an object.
func (c *Coordinator) encodeForMerge(o vclock.Object) []byte {
	if c.cfg.OmitEncoded {
		return nil
	}
	return o.Append(make([]byte, 0, o.Size()))
}
