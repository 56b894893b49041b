package quorum

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
)

// Config sets the bounds of a Coordinator. A zero field means its default.
type Config struct {
	// MaxInFlight is how many requests may wait for their answer at once; further ones get
	// ErrOverloaded. It bounds the memory of requests. Default 4096.
	MaxInFlight int
	// MaxFollowUps is how many repairs may be under way at once after the answers of the
	// reads that found them needed; further ones are dropped and counted, since the next
	// read finds them again. It bounds what repair takes from requests. Default 512.
	MaxFollowUps int
	// MaxFollowUpBytes bounds the large objects that reads keep after their answers, for repairs. Beyond it a read repairs
	// nothing; one object may have any size. Default no bound.
	MaxFollowUpBytes int64
	// FollowUpTimeout is for how long what was sent may go on after the answer, so that a
	// replica slower than its request still gets the write. Default 10 s.
	FollowUpTimeout time.Duration
	// DrainTimeout is for how long Close waits. Default 5 s.
	DrainTimeout time.Duration
	// HintAfter is for how long nothing may come from an owner before a fallback is asked as well.
	// Default 250 ms: several times what a healthy replica takes with its fsync, and little of what a
	// client waits. An owner that has many writes to answer, or was slow in the last 10 s, has up to a
	// second. One that shows that it is alive and acknowledges nothing has five.
	HintAfter time.Duration
	// Missed is told of an owner, by its uuid, that lacks a write of which no fallback took a
	// hint either. It is called from any goroutine, also before the answer and long after it,
	// and must not block. Nil: nobody is told.
	Missed func(owner string, partition uint16)
	// Grace has a hold for each request, until its last call has come back. It may be nil.
	Grace *cluster.Grace
	// Trace returns the view through which a request calls its replicas: v, or a copy whose replicas record the calls.
	// Nil: always v.
	Trace func(ctx context.Context, v *View) *View
}

// WithDefaults returns c with defaults in place of zero fields.
func (c Config) WithDefaults() Config {
	setDefault(&c.MaxInFlight, 4096)
	setDefault(&c.MaxFollowUps, 512)
	setDefault(&c.FollowUpTimeout, 10*time.Second)
	setDefault(&c.DrainTimeout, 5*time.Second)
	setDefault(&c.HintAfter, 250*time.Millisecond)
	if c.Trace == nil {
		c.Trace = func(_ context.Context, v *View) *View { return v }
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
	// budgetSlack is added to what replicas are given of a request's time, so that a request
	// that runs out is a timeout and not a row of replicas that did not answer.
	budgetSlack = 20 * time.Millisecond
	// lostGrace is for how long a request that can no longer meet its levels waits for what
	// is under way, so that its answer says what was reached rather than what came first.
	lostGrace = 250 * time.Millisecond
)

// Coordinator runs requests. It is safe for concurrent use and starts no goroutine; Close
// ends it.
//
// What Close waits for, and what MaxInFlight bounds, ends at different times:
//
//	begin ── calls under way ── answered ── late answers, hints, repairs ── end
//	├──────────── waiting ─────────────┤
//	├───────────────────────────────── open ──────────────────────────────────┤
type Coordinator struct {
	cfg     Config
	view    func() *View
	peers   *peers
	stats   counters
	samples samples

	waiting   atomic.Int64     // requests without an answer
	open      cluster.UnderWay // requests without an answer or with replica calls under way
	kept      atomic.Int64     // bytes of MaxFollowUpBytes
	followUps atomic.Int64     // repairs under way after their answer

	closed   atomic.Bool
	idle     chan struct{} // closed when open fell to 0 after closed was set
	idleOnce sync.Once
	stop     chan struct{} // closed when draining took too long: waiting requests give up
	stopOnce sync.Once
}

// New returns a coordinator. view returns the present snapshot of the cluster; nil, or one
// without a ring, before there is a ring. A request calls view for its route, and again to see
// whether the ring has changed.
func New(cfg Config, view func() *View) *Coordinator {
	return &Coordinator{
		cfg: cfg.WithDefaults(), view: view, peers: newPeers(),
		idle: make(chan struct{}), stop: make(chan struct{}),
	}
}

// Close makes new requests fail with ErrClosed and waits until every request has its answer
// and every replica call came back, follow-ups included. After DrainTimeout it makes the
// waiting requests fail and returns; replica calls still under way then end on their own
// budgets and only count themselves. It may be called twice, also at once.
func (c *Coordinator) Close() {
	c.closed.Store(true)
	// Nobody is there to call end any more.
	if c.open.None() {
		c.idleOnce.Do(func() { close(c.idle) })
	}
	limit := time.NewTimer(c.cfg.DrainTimeout)
	defer limit.Stop()
	select {
	case <-c.idle:
	// Another Close has waited long enough.
	case <-c.stop:
	case <-limit.C:
		c.stopOnce.Do(func() { close(c.stop) })
	}
}

// errOtherRing says that the ring has changed since the request took its route: it has to take a new one.
var errOtherRing = errors.New("quorum: the ring has changed")

// begin admits a request. After nil, answered and then end must be called once each.
func (c *Coordinator) begin(at *route) error {
	// A request is counted in open, and then looks at closed. Close sets closed, and then looks at
	// open. So at least one of the two sees the other, and no request slips past a Close that has
	// found nobody. It is the same with the ring and Drained.
	c.open.Begin(at.target.Ring)
	at.hold = c.cfg.Grace.Hold()
	if c.closed.Load() {
		c.end(at)
		return ErrClosed
	}
	if c.view().Ring != at.view.Ring {
		c.end(at)
		return errOtherRing
	}
	if c.waiting.Add(1) > int64(c.cfg.MaxInFlight) {
		c.waiting.Add(-1)
		c.end(at)
		c.stats.overloaded.Add(1)
		return ErrOverloaded
	}
	return nil
}

// answered says that the request has its answer.
func (c *Coordinator) answered() { c.waiting.Add(-1) }

// end says that the request has its answer and no replica call under way.
func (c *Coordinator) end(at *route) {
	at.hold.Release()
	if c.open.End(at.target.Ring); c.closed.Load() && c.open.None() {
		c.idleOnce.Do(func() { close(c.idle) })
	}
}

// Drained reports whether no request is open that began with an older ring than that of this version, which is the
// present one. Requests are counted by neighbouring versions, so this holds as long as no version is decided before all
// members have drained the one before.
func (c *Coordinator) Drained(version uint64) bool { return c.open.Drained(version) }

// startFollowUp reports whether one more repair may be under way after the answers.
func (c *Coordinator) startFollowUp() bool {
	if c.followUps.Add(1) > int64(c.cfg.MaxFollowUps) || c.closed.Load() {
		// The stale copy stays. The next read that meets it, or an exchange, will repair it.
		c.followUps.Add(-1)
		c.stats.repairsDropped.Add(1)
		return false
	}
	return true
}

// keep reports whether a read may keep so many bytes after its answer, in place of those before. It gives them back when it ends.
func (c *Coordinator) keep(before, bytes int64) bool {
	if all, most := c.kept.Add(bytes-before), c.cfg.MaxFollowUpBytes; most > 0 && all > max(most, bytes) {
		c.kept.Add(before - bytes)
		return false
	}
	return true
}

// await waits until done is closed. An error says that the caller's context or the
// coordinator ended first; what was sent goes on then.
func (c *Coordinator) await(ctx context.Context, done <-chan struct{}) error {
	// An answer that is here goes first. With several cases ready, the select below would take one
	// at random, and a write that has succeeded might be told as a timeout.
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

// contextError is why ctx ended: a deadline is a timeout like the request's own.
func contextError(ctx context.Context) error {
	if ctx.Err() == context.DeadlineExceeded {
		return ErrTimeout
	}
	return ctx.Err()
}
