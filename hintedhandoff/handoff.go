package hintedhandoff

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"

	"github.com/cenkalti/backoff/v5"
)

const (
	// The pause after a failed pass grows from backoffMin to backoffMax. It is doubled after each
	// failure and varies by half, so that nodes do not try at the same moments.
	backoffMin = 500 * time.Millisecond
	backoffMax = time.Minute
)

// Handoff delivers the hints of one node. Make it with New and Run it once.
type Handoff struct {
	cfg     Config
	wake    chan struct{} // has a token when Run is to look at once
	started atomic.Bool
	stats   struct{ delivered, retargeted, changed, failures, unreadable atomic.Uint64 }

	mu     sync.Mutex
	owners map[string]*owner // owners that had hints at the latest look
	passes int               // passes under way
}

// owner is what is known of one owner's hints. Handoff.mu guards it. While running is set, cursor
// and backoff belong to the pass.
//
// Example, for hints that are stored while n2 is away:
//
//	the first pass        finds 120 hints and nobody to send them to: left is 120, waiting is n2
//	n2 misses more        no pass, as it would find the same
//	n2 is back            a pass is due at once
//	n2 does not answer    the pass fails; the next ones follow after 0.5 s, 1 s, 2 s, up to a minute
//	all are delivered     the store has no hints for n2, and the owner is forgotten
type owner struct {
	uuid    string
	running bool
	served  time.Time // when the latest pass ended
	alive   bool      // in the view of the latest look
	ring    uint64    // version of the ring in that view

	// What the latest pass over all hints has found. seen is the version of its ring, 0 if there was
	// no such pass yet.
	seen    uint64
	waiting []string // uuids of the dead members that some hints are for, sorted
	left    int64    // hints that were left for those members
	corrupt int      // how many of them cannot be read

	cursor    position // where the next pass begins
	backoff   *backoff.ExponentialBackOff
	retry     time.Time // no pass before this time
	failures  int       // in a row
	lastErr   error
	lastErrAt time.Time
}

// New returns a Handoff that does nothing before Run.
func New(cfg Config) *Handoff {
	return &Handoff{cfg: cfg.WithDefaults(), wake: make(chan struct{}, 1), owners: make(map[string]*owner)}
}

// Wake makes Run look at once. It is called when members came or went, or the ring changed. It
// never blocks.
func (h *Handoff) Wake() {
	select {
	case h.wake <- struct{}{}:
	default: // Run will look anyway
	}
}

// Run delivers hints until ctx ends, then waits for its goroutines and returns nil. It is called
// once.
func (h *Handoff) Run(ctx context.Context) error {
	if h.started.Swap(true) {
		return errors.New("hintedhandoff: Run was already called")
	}
	var passes sync.WaitGroup
	defer passes.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.wake:
		case <-timer.C:
		}
		view := h.cfg.View()
		if view == nil {
			// No ring, so nobody knows yet who the owners are.
			timer.Reset(h.cfg.Every)
			continue
		}
		due, next := h.choosePasses(view, time.Now())
		for _, o := range due {
			passes.Go(func() {
				h.runPass(ctx, o)
				h.Wake() // another owner may have this pass's place
			})
		}
		timer.Reset(next)
	}
}

// choosePasses returns the owners to serve now, marked as running, and when to look again. The
// owners that waited longest come first.
func (h *Handoff) choosePasses(view *cluster.View, now time.Time) (due []*owner, next time.Duration) {
	// The store is asked before the lock is taken: it has a lock of its own.
	counts := h.cfg.Store.Hints()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetOwners(counts)
	// Between 2 and 4 s with the default, so that the nodes of a cluster do not look at the same
	// moments.
	next = h.cfg.Every*2/3 + rand.N(h.cfg.Every*2/3)
	for _, c := range counts {
		if c.Hints == 0 {
			continue
		}
		o := h.owners[c.Owner]
		if o == nil {
			o = &owner{
				uuid: c.Owner, ring: view.Ring.Version(), alive: usable(view, c.Owner), backoff: newBackoff(),
			}
			h.owners[c.Owner] = o
		}
		// Before the pause is looked at: a member that is back does not wait for its end.
		o.resetOnChange(view)
		switch wait := o.retry.Sub(now); {
		case o.running || !worthwhile(o, c.Hints, view):
			// Nothing to do for this owner. It has no say in when to look again.
		case wait > 0:
			// The owner is in its backoff. Look again when that ends, if it is sooner than the
			// regular look.
			next = min(next, wait)
		default:
			due = append(due, o)
		}
	}
	// There may be more owners than places for passes.
	// Otherwise owners whose passes always fail could keep the others waiting.
	slices.SortStableFunc(due, func(a, b *owner) int { return cmp.Compare(a.served.UnixNano(), b.served.UnixNano()) })
	// Whoever finds no place now is first in line at the next look, which comes when a pass ends.
	due = due[:min(len(due), max(0, h.cfg.Owners-h.passes))]
	for _, o := range due {
		o.running = true
		h.passes++
	}
	return due, next
}

// resetOnChange ends the backoff of an owner that came back to life, or whose ring changed. Former
// failures, and hints that could not be sent, say nothing about the new situation.
func (o *owner) resetOnChange(view *cluster.View) {
	alive, version := usable(view, o.uuid), view.Ring.Version()
	// Example: passes for n2 failed until gossip took n2 for dead, and the pause grew to a minute.
	// Now n2 is back, and gets its hints at once.
	if alive && !o.alive || version != o.ring {
		o.retry = time.Time{}
		o.backoff.Reset()
		o.seen = 0
	}
	o.alive, o.ring = alive, version
}

// forgetOwners drops the owners without hints, unless a pass is under way.
func (h *Handoff) forgetOwners(counts []Count) {
	for uuid, o := range h.owners {
		hasHints := func(c Count) bool { return c.Owner == uuid && c.Hints > 0 }
		if !o.running && !slices.ContainsFunc(counts, hasHints) {
			delete(h.owners, uuid)
		}
	}
}

func newBackoff() *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: backoffMin, RandomizationFactor: 0.5, Multiplier: 2, MaxInterval: backoffMax,
	}
}

// Status returns the state of each owner that has hints here, sorted by uuid.
func (h *Handoff) Status() []OwnerStatus {
	counts := h.cfg.Store.Hints()
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]OwnerStatus, 0, len(counts))
	for _, c := range counts {
		if c.Hints == 0 {
			continue
		}
		s := OwnerStatus{Owner: c.Owner, Hints: c.Hints, Bytes: c.Bytes}
		// Nothing is known yet of an owner whose first hint is younger than the latest look.
		if o := h.owners[c.Owner]; o != nil {
			s.Delivering, s.Waiting, s.Unreadable = o.running, slices.Clone(o.waiting), o.corrupt
			s.Failures, s.LastFailed = o.failures, o.lastErrAt
			if o.failures > 0 {
				s.NextTry = o.retry
			}
			if o.lastErr != nil {
				s.LastError = o.lastErr.Error()
			}
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b OwnerStatus) int { return cmp.Compare(a.Owner, b.Owner) })
	return all
}

// Stats returns the counters.
func (h *Handoff) Stats() Stats {
	return Stats{
		Delivered: h.stats.delivered.Load(), Retargeted: h.stats.retargeted.Load(),
		Changed: h.stats.changed.Load(), Failures: h.stats.failures.Load(),
		Unreadable: h.stats.unreadable.Load(),
	}
}
