package hintedhandoff

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

const (
	// The delay after a failed pass doubles from backoffMin up to backoffMax. It has 50% jitter, so
	// that nodes do not retry in step.
	backoffMin = 500 * time.Millisecond
	backoffMax = time.Minute
)

// Handoff delivers the hints that one node stores. Create it with [New], and call Run once.
type Handoff struct {
	cfg     Config
	wake    chan struct{} // makes Run check for work immediately
	started atomic.Bool
	stats   struct{ delivered, retargeted, changed, failures, unreadable atomic.Uint64 }

	mu     sync.Mutex
	owners map[string]*ownerState // the owners that had hints at the last check, by UUID
	passes int                    // number of running passes
}

// ownerState is the delivery state of the hints for one owner. Handoff.mu guards it, except that
// the running pass owns cursor, unfinished and backoff.
//
// For example, with hints that are stored while n2 is down:
//
//	the first pass finds 120 hints   undeliverable is 120, and waiting is n2
//	n2 misses more writes            no pass runs, because it could deliver nothing
//	n2 comes back                    a pass starts immediately
//	n2 does not respond              passes are retried after 0.5 s, 1 s, 2 s, up to a minute
//	all hints are delivered          the state is discarded
type ownerState struct {
	uuid        string
	since       time.Time // when a check first found hints
	running     bool
	lastPassEnd time.Time
	alive       bool   // whether the owner was up at the last check
	ring        uint64 // the ring version at the last check

	// The following fields are the result of the last complete pass. scannedRing is the ring
	// version during that pass, or 0 if there has been no complete pass.
	scannedRing   uint64
	waiting       []string // sorted UUIDs of the recipients that were down
	undeliverable int64    // number of hints that had to be kept
	corrupt       int      // number of those hints that are unreadable

	cursor     position // where the next pass starts
	unfinished *pass    // the last pass, if it has scanned all hints up to cursor without an error
	backoff    *backoff.ExponentialBackOff
	retry      time.Time // the earliest time for the next pass
	failures   int       // consecutive failed passes
	lastErr    error
	lastErrAt  time.Time
}

// New returns a Handoff, which delivers no hints until Run is called.
func New(cfg Config) *Handoff {
	return &Handoff{cfg: cfg.WithDefaults(), wake: make(chan struct{}, 1), owners: make(map[string]*ownerState)}
}

// Wake makes Run check for deliverable hints immediately. Call it when a member goes down or comes
// up, or when the ring changes. It never blocks.
func (h *Handoff) Wake() {
	concurrent.Wake(h.wake)
}

// Run delivers hints until ctx is done, and then waits for its goroutines and returns nil. It must
// be called only once.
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
			// The owners are unknown until the node has a ring.
			timer.Reset(h.cfg.Every)
			continue
		}
		due, next := h.choosePasses(view, time.Now())
		for _, o := range due {
			passes.Go(func() {
				h.runPass(ctx, o)
				h.Wake() // another owner may be waiting for a free slot
			})
		}
		timer.Reset(next)
	}
}

// choosePasses returns the owners for which a pass should start now, and marks them as running. The
// owners that have waited longest come first. It also returns the delay until the next check.
// choosePasses also creates and discards the states of owners as their hints appear and disappear.
func (h *Handoff) choosePasses(view *cluster.View, now time.Time) (due []*ownerState, next time.Duration) {
	// Query the store before taking the lock, because the store has its own lock.
	counts := h.cfg.Store.Hints()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetOwners(counts)
	// The jitter (2 to 4 s by default) keeps the nodes of a cluster from checking in step.
	next = timeutil.Jitter(h.cfg.Every, h.cfg.Every/3)
	for _, c := range counts {
		if c.Hints == 0 {
			continue
		}
		o := h.owners[c.Owner]
		if o == nil {
			o = &ownerState{
				uuid: c.Owner, since: now, ring: view.Ring.Version(), alive: isReachable(view, c.Owner),
				backoff: timeutil.NewBackoff(backoffMin, backoffMax, 0.5),
			}
			h.owners[c.Owner] = o
		}
		// Do this before checking the backoff, so that an owner that has come back is served at
		// once.
		o.resetOnChange(view)
		switch wait := o.retry.Sub(now); {
		case o.running || !needsPass(o, c.Hints, view):
			// This owner needs no pass, and does not affect the time of the next check.
		case wait > 0:
			// Check again when the owner's backoff expires, if that is before the regular check.
			next = min(next, wait)
		default:
			due = append(due, o)
		}
	}
	// There may be more owners than slots for passes. Serve the longest-waiting owners first, or
	// owners whose passes always fail could starve the others.
	slices.SortStableFunc(due, func(a, b *ownerState) int { return cmp.Compare(a.lastPassEnd.UnixNano(), b.lastPassEnd.UnixNano()) })
	// An owner that gets no slot is first in line at the next check, which runs when a pass ends.
	due = due[:min(len(due), max(0, h.cfg.Owners-h.passes))]
	for _, o := range due {
		o.running = true
		h.passes++
	}
	return due, next
}

// resetOnChange clears the backoff and the result of the last pass if the owner has come back or
// the ring has changed, because earlier failures no longer predict the outcome.
func (o *ownerState) resetOnChange(view *cluster.View) {
	alive, version := isReachable(view, o.uuid), view.Ring.Version()
	// Without the reset, an owner whose passes failed before gossip declared it down would wait for
	// up to a minute after its return.
	if alive && !o.alive || version != o.ring {
		o.retry = time.Time{}
		o.backoff.Reset()
		o.scannedRing = 0
	}
	o.alive, o.ring = alive, version
}

// forgetOwners discards the state of the owners that have neither hints nor a running pass.
func (h *Handoff) forgetOwners(counts []Count) {
	for uuid, o := range h.owners {
		hasHints := func(c Count) bool { return c.Owner == uuid && c.Hints > 0 }
		if !o.running && !slices.ContainsFunc(counts, hasHints) {
			delete(h.owners, uuid)
		}
	}
}

// Status returns the state of each owner that has hints on this node, sorted by UUID.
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
		// An owner has no state yet if its first hint was stored after the last check.
		if o := h.owners[c.Owner]; o != nil {
			s.Delivering, s.Waiting, s.Unreadable = o.running, slices.Clone(o.waiting), o.corrupt
			s.Failures, s.LastFailed, s.Since = o.failures, o.lastErrAt, o.since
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

// Stats returns the current values of the counters.
func (h *Handoff) Stats() Stats {
	return Stats{
		Delivered: h.stats.delivered.Load(), Retargeted: h.stats.retargeted.Load(),
		Changed: h.stats.changed.Load(), Failures: h.stats.failures.Load(),
		Unreadable: h.stats.unreadable.Load(),
	}
}
