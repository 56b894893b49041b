package hintedhandoff

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// delivery tracks one page of hints while the page is being sent.
//
// For example, hints 0 and 1 go to n2. Hint 2 was stored for a node that no longer owns its key, so
// it goes to the current owners n1 and n3:
//
//	acksNeeded   hint 0: 1, hint 1: 1, hint 2: 2
//	hintsFor     n2: 0 and 1, n1: 2, n3: 2
//
// Each acknowledgement decrements acksNeeded. A hint may be deleted when its count reaches 0.
type delivery struct {
	hints      []Hint
	items      []cluster.Item // the hints in the form in which they are sent
	acksNeeded []int          // missing acknowledgements per hint, or -1 to keep the hint
	members    []int          // the recipients, as ring indices
	hintsFor   map[int][]int  // indices into hints, by recipient
}

// deliverPage sends a page of hints to their recipients, and deletes each hint that all of its
// recipients have acknowledged and that W owners have. It counts a page of which no hint was accepted
// towards maxRejectedPages.
func (p *pass) deliverPage(ctx context.Context, view *cluster.View, page []Hint) {
	c := p.planDelivery(view, page)
	p.prepare(ctx, c)

	accepted := 0
	// The recipients are served sequentially, because most pages have only one recipient and
	// several pages are in flight at once.
	for _, member := range c.members {
		accepted += p.sendTo(ctx, view, member, c)
	}
	p.mu.Lock()
	switch {
	case accepted > 0:
		p.rejectedPages = 0
	case len(c.members) > 0:
		// No recipient accepted any hint. The pass stops after maxRejectedPages such pages in a
		// row.
		p.rejectedPages++
	}
	p.mu.Unlock()
	p.completeCopies(ctx, view, c)
	p.deleteAcknowledged(ctx, view, c)
}

// planDelivery decides which members receive each hint of a page, and which hints must be kept
// regardless of the outcome. It passes unreadable hints to handleUnreadable, and records in p the
// undeliverable hints and the recipients that are down.
func (p *pass) planDelivery(view *cluster.View, page []Hint) *delivery {
	c := &delivery{
		hints: page, items: make([]cluster.Item, len(page)),
		acksNeeded: make([]int, len(page)), hintsFor: map[int][]int{},
	}
	for i, hint := range page {
		// Use the current ring and n_val, because the key's owners may have changed since the
		// write.
		n := p.h.cfg.N(hint.Name)
		targets := hintRecipients(view, p.o.uuid, hint.Partition, n)
		if hint.Err != nil {
			// An unreadable hint cannot be sent. Its count stays 0 if the hint may be deleted.
			if !p.handleUnreadable(view, hint, targets) {
				c.acksNeeded[i] = -1
			}
			continue
		}
		c.items[i] = cluster.Item{Partition: hint.Partition, N: n, Name: hint.Name, Object: hint.Object}
		c.acksNeeded[i] = len(targets)
		if !mayDeleteAfterDelivery(view, targets, p.o.uuid, hint.Partition, n) {
			c.acksNeeded[i] = -1
		}
		for _, member := range targets {
			// The other recipients still get the hint, but it is kept until this member has it too.
			if !view.Usable(member) {
				c.acksNeeded[i] = -1
				p.recordWaitingFor(view.UUID(member))
				continue
			}
			// members gives the recipients a deterministic order.
			if _, ok := c.hintsFor[member]; !ok {
				c.members = append(c.members, member)
			}
			c.hintsFor[member] = append(c.hintsFor[member], i)
		}
		if c.acksNeeded[i] < 0 {
			p.countUndeliverable()
		}
	}
	return c
}

// PrepareTimeout is the time that all calls of [Config.Prepare] for one page have together.
const PrepareTimeout = 2 * time.Second

// prepare passes each hint that will be sent to Config.Prepare.
func (p *pass) prepare(ctx context.Context, c *delivery) {
	ctx, cancel := context.WithTimeout(ctx, PrepareTimeout)
	defer cancel()

	isSent := make([]bool, len(c.hints))
	for _, member := range c.members {
		for _, i := range c.hintsFor[member] {
			isSent[i] = true
		}
	}

	for i := range c.hints {
		if !isSent[i] {
			continue
		}

		prepared, err := p.h.cfg.Prepare(ctx, p.o.uuid, c.hints[i])
		c.hints[i].Object = prepared.Stored
		c.items[i].Object = prepared.Stored
		if !prepared.Added.Missing() {
			c.items[i].Object, _ = vclock.Merge(prepared.Stored, prepared.Added)
		}

		if err != nil {
			c.acksNeeded[i] = -1
			p.recordError(err)
		}
	}
}

// recordWaitingFor records that some hints cannot be deleted until the given member is up. The
// member's return triggers the next pass.
func (p *pass) recordWaitingFor(uuid string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting[uuid] = true
}

// countUndeliverable counts a hint that this pass cannot deliver. needsPass compares the total with
// the number of stored hints to detect new hints.
func (p *pass) countUndeliverable() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.undeliverable++
}

// handleUnreadable reports the recipients of an unreadable hint to Config.Missed, so that
// anti-entropy delivers the write instead. It returns true if the hint may be deleted. The hint
// must stay until all recipients are up, because after a restart of this node it is the only
// evidence that they are missing a write. handleUnreadable logs the hint, and counts it as
// undeliverable if it must stay.
func (p *pass) handleUnreadable(view *cluster.View, hint Hint, targets []int) (expendable bool) {
	expendable = len(targets) > 0
	for _, member := range targets {
		if !view.Usable(member) {
			expendable = false
			p.recordWaitingFor(view.UUID(member))
		}
		// If this node is the recipient, its own store has already reported the corruption.
		if member != view.Self {
			p.h.cfg.Missed(view.UUID(member), hint.Partition)
		}
	}
	p.h.cfg.Logger.Error("a hint is unreadable; anti-entropy will deliver its write instead", "owner", p.o.uuid,
		"partition", hint.Partition, "bucket", ring.BucketOf(hint.Name), "err", hint.Err, "dropped", expendable)
	if !expendable {
		p.countUndeliverable()
		p.mu.Lock()
		p.corrupt++
		p.mu.Unlock()
	}
	return expendable
}

// sendTo sends a member the hints of c for which it is a recipient, and returns the number of hints
// that the member acknowledged. It decrements c.acksNeeded for those hints, and records any error
// in p.
func (p *pass) sendTo(ctx context.Context, view *cluster.View, member int, c *delivery) (accepted int) {
	acked, err := p.send(ctx, view, member, pick(c.items, c.hintsFor[member]))
	if err != nil {
		p.recordError(err)
	}
	// Count the acknowledgements even after an error, because some hints may have arrived before
	// it.
	for k, i := range c.hintsFor[member] {
		if acked[k] {
			accepted++
			c.acksNeeded[i]--
		}
	}
	return accepted
}

// send sends items to a member, and reports for each item whether the member has acknowledged it.
// The error is nil only if it has acknowledged all. If the member is this node, the items are merged
// locally. A member that does not respond is skipped for the rest of the pass.
func (p *pass) send(ctx context.Context, view *cluster.View, member int, items []cluster.Item) (acked []bool, err error) {
	uuid := view.UUID(member)
	acked = make([]bool, len(items))
	if err := cmp.Or(p.failureOf(uuid), ctx.Err()); err != nil {
		return acked, err
	}

	var replies []bool
	if member == view.Self {
		replies, err = p.mergeLocally(ctx, items)
	} else {
		replies, err = p.h.cfg.Sender.Send(ctx, uuid, items)
	}
	copy(acked, replies)

	// A member that refused a hint has responded, and may still accept the next page.
	if _, refused := errors.AsType[*cluster.RefusedError](err); err != nil && !refused {
		p.skip(uuid, err)
	}
	if err == nil && slices.Contains(acked, false) {
		err = fmt.Errorf("member %s did not acknowledge all of %d hints, but reported no error", uuid, len(items))
	}
	return acked, err
}

// skip excludes a member from the rest of the pass, because every further page would wait for the
// same timeout.
func (p *pass) skip(uuid string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unresponsive[uuid] = err
}

// failureOf returns the error for which a member is skipped, or nil.
func (p *pass) failureOf(uuid string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unresponsive[uuid]
}

// mergeLocally merges hints into the local replica, for keys that this node now owns. It reports
// which hints are durable, and the first error.
func (p *pass) mergeLocally(ctx context.Context, items []cluster.Item) ([]bool, error) {
	type result struct {
		item int
		err  error
	}
	results := make(chan result, len(items)) // buffered, so that the callbacks never block
	for i, it := range items {
		p.h.cfg.Merge(it.Partition, it.Name, it.Object, func(err error) { results <- result{i, err} })
	}
	acked := make([]bool, len(items))
	var first error
	for range items {
		select {
		case r := <-results:
			acked[r.item] = r.err == nil
			if r.err != nil && first == nil {
				first = r.err
			}
		case <-ctx.Done():
			// The remaining callbacks do not block, because results is buffered.
			return acked, ctx.Err()
		}
	}
	return acked, first
}

// deleteAcknowledged deletes the hints that all recipients have acknowledged, and waits for the
// store. The store compares digests, so it keeps a hint that has changed since it was read.
// deleteAcknowledged deletes nothing if the ring has changed since view.
func (p *pass) deleteAcknowledged(ctx context.Context, view *cluster.View, c *delivery) {
	// Keep all hints if the ring has changed since planDelivery. A recipient may have been removed
	// together with its data, and the new owners may need the hints.
	if now := p.h.cfg.View(); now == nil || now.Ring.Version() != view.Ring.Version() {
		return
	}
	type result struct {
		hint    int
		dropped bool
		err     error
	}
	results := make(chan result, len(c.hints))
	started := 0
	for i, hint := range c.hints {
		if c.acksNeeded[i] != 0 {
			// A recipient still needs the hint, or the hint must be kept (-1).
			continue
		}
		started++
		// Drop identifies an unreadable hint by the digest 0.
		var digest uint64
		if hint.Err == nil {
			digest = hint.Object.Digest()
		}
		p.h.cfg.Store.Drop(p.o.uuid, hint.Partition, hint.Name, digest,
			func(dropped bool, err error) { results <- result{i, dropped, err} })
	}
	for range started {
		select {
		case r := <-results:
			p.countDeleted(view, c.hints[r.hint], r.dropped, r.err)
		case <-ctx.Done():
			return
		}
	}
}

// countDeleted updates the statistics with the outcome of deleting one hint. dropped is false if
// the store kept the hint. An error marks the pass as failed.
func (p *pass) countDeleted(view *cluster.View, hint Hint, dropped bool, err error) {
	switch {
	case err != nil:
		p.recordError(err)
	case !dropped:
		// A newer write was merged into the hint while it was in flight. The store has kept the
		// hint, and the next pass sends it again.
		p.h.stats.changed.Add(1)
	case hint.Err != nil:
		p.h.stats.unreadable.Add(1)
	default:
		p.h.stats.delivered.Add(1)
		if i, ok := view.Ring.Index(p.o.uuid); !ok || !view.Ring.Owns(i, hint.Partition, p.h.cfg.N(hint.Name)) {
			// The hint went to the key's current owners instead of its original owner.
			p.h.stats.retargeted.Add(1)
		}
		p.mu.Lock()
		p.delivered++
		p.mu.Unlock()
	}
}
