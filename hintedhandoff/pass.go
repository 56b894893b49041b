package hintedhandoff

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// A page is sent as one batch. pageOverhead is more than what an item takes in the batch beside
	// its name and object.
	pageHints    = 256
	pageBytes    = 256 << 10
	pageOverhead = 64

	// passTime is how long a pass may take, as other owners may be waiting for its place. The next pass
	// goes on where it ended.
	passTime = 30 * time.Second
	// A pass ends after maxUntaken pages in a row of which no hint was acknowledged.
	maxUntaken = 4
)

// position is the key of a hint. The zero position comes before all of them.
type position struct {
	partition uint16
	name      string
}

// pass is one walk over the hints of one owner, from the owner's cursor on.
type pass struct {
	h       *Handoff
	o       *owner
	version uint64 // of the ring; the pass ends when it changes

	mu        sync.Mutex
	err       error           // the first error
	silent    map[string]bool // members that did not answer get nothing more in this pass
	untaken   int             // pages in a row of which no hint was acknowledged
	delivered int
	waiting   map[string]bool // members that some hints are for, but that are not alive
	left      int64           // hints that wait for those members
	corrupt   int             // how many of them cannot be read
}

// runPass makes a pass for o, which choosePasses has marked as running.
//
//	the pass                       next pass for this owner
//	failed                         after a pause that grows; a short one if hints were delivered
//	has not seen all hints         at once, from where this one ended
//	has seen all hints             after Config.Every, if there is a reason for one (worthwhile)
func (h *Handoff) runPass(ctx context.Context, o *owner) {
	p := &pass{h: h, o: o, silent: map[string]bool{}, waiting: map[string]bool{}}
	began := o.cursor
	end, atEnd := p.deliverPages(ctx)
	// Only a pass from the first hint to the last has seen all of them, and may say what is left.
	complete := atEnd && began == position{}
	if ctx.Err() == nil {
		p.log(complete)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.passes--
	o.running, o.cursor, o.served = false, end, time.Now()
	switch {
	case ctx.Err() != nil: // the node stops; the pass says nothing about the owner
	case p.err != nil:
		h.stats.failures.Add(1)
		o.failures++
		o.lastErr, o.lastErrAt = p.err, o.served
		if p.delivered > 0 {
			// There was progress, so the next pause is a short one again.
			o.backoff.Reset()
		}
		o.retry = o.served.Add(o.backoff.NextBackOff())
	default:
		o.failures, o.retry = 0, time.Time{}
		o.backoff.Reset()
		if complete {
			o.seen, o.left, o.corrupt = p.version, p.left, p.corrupt
			o.waiting = slices.Sorted(maps.Keys(p.waiting))
			// Hints that came meanwhile wait for the next regular look. Otherwise passes would follow each
			// other without pause while there are writes for this owner.
			o.retry = o.served.Add(h.cfg.Every)
		}
	}
}

// log tells the outcome of a pass. Of several failures in a row only the first is a warning.
func (p *pass) log(complete bool) {
	log := p.h.cfg.Logger.With("owner", p.o.uuid, "delivered", p.delivered)
	switch {
	case p.err != nil && p.o.failures == 0:
		log.Warn("could not deliver hints; will retry", "err", p.err)
	case p.err != nil:
		log.Debug("still cannot deliver hints", "err", p.err)
	case p.delivered > 0:
		log.Info("hints delivered", "all", complete && p.left == 0)
	}
}

// deliverPages sends page after page, up to Config.Pipeline at a time, and waits for them. It
// returns where the next pass begins, and whether this one has reached the end of the hints.
func (p *pass) deliverPages(ctx context.Context) (next position, atEnd bool) {
	defer p.h.cfg.Grace.Hold().Release()
	var pages sync.WaitGroup
	defer pages.Wait()
	places := make(chan struct{}, p.h.cfg.Pipeline)
	next = p.o.cursor
	for until := time.Now().Add(passTime); ; {
		select {
		// A page is read only when it can be sent: not more than Pipeline pages are in memory.
		case places <- struct{}{}:
		case <-ctx.Done():
			return next, false
		}
		view := p.h.cfg.View()
		if view == nil || p.version != 0 && view.Ring.Version() != p.version ||
			p.isHopeless() || !time.Now().Before(until) {
			// Any of these ends the pass: the ring has changed, nobody takes anything, or the time
			// is over. The next pass begins behind the last page that was read.
			return next, false
		}
		// The first page decides under which ring this pass works.
		p.version = view.Ring.Version()
		page, more, err := p.h.readPage(p.o.uuid, next)
		if err != nil {
			p.fail(err)
			return next, false
		}
		if len(page) > 0 {
			last := page[len(page)-1]
			// Hints of this page that are not delivered stay in the store. A later pass from the
			// beginning finds them.
			next = position{last.Partition, last.Name}
			pages.Go(func() {
				defer func() { <-places }()
				p.deliver(ctx, view, page)
			})
		}
		if !more {
			// The next pass begins with the first hint again.
			return position{}, true
		}
	}
}

// readPage reads the hints after a position: at least one, if there is any, and at most a page. It
// closes the scan before anything is sent. An open scan would keep the store from freeing the space
// of deleted hints.
func (h *Handoff) readPage(uuid string, from position) (page []Hint, more bool, err error) {
	size := 0
	err = h.cfg.Store.Scan(uuid, from.partition, from.name, func(hint Hint) bool {
		size += pageOverhead + len(hint.Name) + hint.Object.Size()
		if len(page) == pageHints || len(page) > 0 && size > pageBytes {
			// This hint has no room. It is the first one of the next page.
			more = true
			return false
		}
		page = append(page, hint)
		return true
	})
	return page, more, err
}

// fail notes an error; the first one stays.
func (p *pass) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = err
	}
}

func (p *pass) isHopeless() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.untaken >= maxUntaken
}
