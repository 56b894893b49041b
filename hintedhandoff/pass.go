package hintedhandoff

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/cluster"
)

const (
	// A page of hints is sent as one batch. pageOverhead is an upper bound on the bytes that a hint
	// needs in the batch, in addition to its name and object.
	pageHints    = 256
	pageBytes    = 256 << 10
	pageOverhead = 64
	// No further page is read while a hint above maxPipelinedBytes is in flight. Such a hint keeps the connection busy by
	// itself, and needs twice its size in memory.
	maxPipelinedBytes = 2 << 20

	// maxPassTime limits the duration of a pass, because other owners may be waiting for its slot.
	// The next pass resumes where this one stopped.
	maxPassTime = 30 * time.Second
	// A pass stops after maxRejectedPages consecutive pages of which no hint was acknowledged.
	maxRejectedPages = 4
)

// position identifies a hint in scan order. The zero position precedes all hints.
type position struct {
	partition uint16
	name      string
}

// pass is one scan over the hints of one owner, starting at the owner's cursor.
type pass struct {
	h       *Handoff
	o       *ownerState
	version uint64 // the ring version; the pass stops when it changes

	mu            sync.Mutex
	err           error            // the first error
	unresponsive  map[string]error // members that timed out, and are skipped from then on
	rejectedPages int              // consecutive pages of which no hint was acknowledged
	delivered     int
	waiting       map[string]bool // recipients that are down
	undeliverable int64           // number of hints that have to be kept
	corrupt       int             // number of those hints that are unreadable
}

// runPass runs one pass for o, which choosePasses has marked as running, and schedules the next
// pass:
//
//	if this pass        the next pass starts
//	failed              after a backoff, which is reset if some hints were delivered
//	stopped early       immediately, from where this pass stopped
//	scanned all hints   after Config.Every, if needsPass reports a reason
func (h *Handoff) runPass(ctx context.Context, o *ownerState) {
	p := &pass{h: h, o: o, unresponsive: map[string]error{}, waiting: map[string]bool{}}
	start := o.cursor
	end, atEnd := p.deliverPages(ctx)
	// Only a scan from the first hint to the last knows how many hints are undeliverable.
	hasSeenStart := start == position{} || p.continueCounts(o.unfinished)
	complete := atEnd && hasSeenStart
	o.unfinished = nil
	if hasSeenStart && !atEnd && p.err == nil {
		o.unfinished = p
	}
	if ctx.Err() == nil {
		p.logOutcome(complete)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.passes--
	o.running, o.cursor, o.lastPassEnd = false, end, time.Now()
	switch {
	case ctx.Err() != nil: // the node is shutting down, so the outcome is meaningless
	case p.err != nil:
		h.stats.failures.Add(1)
		o.failures++
		o.lastErr, o.lastErrAt = p.err, o.lastPassEnd
		if p.delivered > 0 {
			// The pass made progress, so retry soon.
			o.backoff.Reset()
		}
		delay := o.backoff.NextBackOff()
		if cluster.IsUnreadable(p.err) {
			delay = min(delay, cluster.UnreadableRetryDelay)
		}
		o.retry = o.lastPassEnd.Add(delay)
	default:
		o.failures, o.retry = 0, time.Time{}
		o.backoff.Reset()
		if complete {
			o.scannedRing, o.undeliverable, o.corrupt = p.version, p.undeliverable, p.corrupt
			o.waiting = slices.Sorted(maps.Keys(p.waiting))
			// Hints that arrived during the pass wait for the next regular check. Otherwise passes
			// would run back to back for as long as there are writes for this owner.
			o.retry = o.lastPassEnd.Add(h.cfg.Every)
		}
	}
}

// continueCounts adds the hints that the previous pass has had to keep, and reports whether both passes
// form one scan. Hints that need several passes would otherwise be sent again and again while they wait.
func (p *pass) continueCounts(previous *pass) bool {
	if previous == nil || previous.version != p.version {
		return false
	}

	p.undeliverable += previous.undeliverable
	p.corrupt += previous.corrupt
	maps.Copy(p.waiting, previous.waiting)
	return true
}

// logOutcome logs the result of the pass. Only the first of several consecutive failures is logged
// as a warning. complete says whether the pass covered all hints.
func (p *pass) logOutcome(complete bool) {
	log := p.h.cfg.Logger.With("owner", p.o.uuid, "delivered", p.delivered)
	switch {
	case p.err != nil && p.o.failures == 0:
		log.Warn("could not deliver hints; will retry", "err", p.err)
	case p.err != nil:
		log.Debug("still cannot deliver hints", "err", p.err)
	case p.delivered > 0:
		log.Info("hints delivered", "all", complete && p.undeliverable == 0)
	}
}

// deliverPages sends pages of hints, up to Config.Pipeline at a time, and waits for all of them. It
// returns the position at which the next pass starts, and whether this pass reached the last hint.
// deliverPages stops early after a read error, a ring change, maxRejectedPages or maxPassTime. It
// holds Config.Grace meanwhile.
func (p *pass) deliverPages(ctx context.Context) (next position, atEnd bool) {
	defer p.h.cfg.Grace.Hold().Release()
	var pages sync.WaitGroup
	defer pages.Wait()
	slots := make(chan struct{}, p.h.cfg.Pipeline)
	next = p.o.cursor
	for until := time.Now().Add(maxPassTime); ; {
		select {
		// Read a page only when it can be sent, so that at most Pipeline pages are in memory.
		case slots <- struct{}{}:
		case <-ctx.Done():
			return next, false
		}
		view := p.h.cfg.View()
		if view == nil || p.version != 0 && view.Ring.Version() != p.version ||
			p.isRejected() || !time.Now().Before(until) {
			// Stop if the ring has changed, the recipients accept nothing, or the time is up. The
			// next pass starts after the last page that was read.
			return next, false
		}
		// The first page fixes the ring version of this pass.
		p.version = view.Ring.Version()
		page, more, err := p.h.readPage(p.o.uuid, next)
		if err != nil {
			p.recordError(err)
			return next, false
		}
		if len(page) > 0 {
			last := page[len(page)-1]
			// Undelivered hints of this page stay in the store, where a later pass from the start
			// finds them.
			next = position{last.Partition, last.Name}
			pages.Go(func() {
				defer func() { <-slots }()
				p.deliverPage(ctx, view, page)
			})
			if last.Object.Size() > maxPipelinedBytes {
				pages.Wait()
			}
		}
		if !more {
			// The next pass starts at the first hint again.
			return position{}, true
		}
	}
}

// readPage reads one page of an owner's hints after the given position. The page has at least one
// hint if any is left, however large that hint is. The scan is closed before the page is sent,
// because an open scan keeps the store from reclaiming the space of deleted hints. more reports
// whether further hints follow.
func (h *Handoff) readPage(uuid string, from position) (page []Hint, more bool, err error) {
	size := 0
	err = h.cfg.Store.Scan(uuid, from.partition, from.name, func(hint Hint) bool {
		size += pageOverhead + len(hint.Name) + hint.Object.Size()
		if len(page) == pageHints || len(page) > 0 && size > pageBytes {
			// This hint does not fit, so it starts the next page.
			more = true
			return false
		}
		page = append(page, hint)
		return true
	})
	return page, more, err
}

// recordError marks the pass as failed. Only the first error is kept.
func (p *pass) recordError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = err
	}
}

// isRejected reports whether so many consecutive pages were rejected that the pass should stop.
func (p *pass) isRejected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rejectedPages >= maxRejectedPages
}
