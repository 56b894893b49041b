package hintedhandoff

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/internal/cluster"
)

// delivery is a page of hints on its way.
//
// Example: n2 is back and gets hints 0 and 1. Hint 2 is for n5, which is no longer in the ring, so
// it goes to the present owners n1 and n3:
//
//	needed    hint 0: 1, hint 1: 1, hint 2: 2
//	to        n2: 0 and 1, n1: 2, n3: 2
//
// Each acknowledgement takes 1 from needed. A hint with 0 may be deleted.
type delivery struct {
	hints   []Hint
	items   []cluster.Item // the hints as they are sent
	needed  []int          // per hint: how many members have not acknowledged it; -1 if it must stay
	members []int          // the members that get something
	to      map[int][]int  // the hints that each of them gets, as indices
}

// deliver sends a page to the members that it is for, and deletes the hints that all of them have
// acknowledged.
func (p *pass) deliver(ctx context.Context, view *cluster.View, page []Hint) {
	c := p.address(view, page)
	taken := 0
	// One member after the other: most pages have only one, and several pages are on their way at
	// once.
	for _, member := range c.members {
		taken += p.sendTo(ctx, view, member, c)
	}
	p.mu.Lock()
	switch {
	case taken > 0:
		p.untaken = 0
	case len(c.members) > 0:
		// Some members were asked and none has taken anything. After a few such pages the pass
		// gives up.
		p.untaken++
	}
	p.mu.Unlock()
	p.deleteAcknowledged(ctx, view, c)
}

// address decides which member gets which hints.
func (p *pass) address(view *cluster.View, page []Hint) *delivery {
	c := &delivery{
		hints: page, items: make([]cluster.Item, len(page)),
		needed: make([]int, len(page)), to: map[int][]int{},
	}
	for i, hint := range page {
		// The ring and the n_val are those of now, not those of the write: the hint may have other
		// owners since.
		n := p.h.cfg.N(hint.Name)
		targets := targets(view, p.o.uuid, hint.Partition, n)
		if hint.Err != nil {
			// There is nothing to send. needed stays 0 if the hint may go.
			if !p.handleUnreadable(view, hint, targets) {
				c.needed[i] = -1
			}
			continue
		}
		c.items[i] = cluster.Item{Partition: hint.Partition, N: n, Name: hint.Name, Object: hint.Object}
		c.needed[i] = len(targets)
		if !safeWith(view, targets, p.o.uuid, hint.Partition, n) {
			c.needed[i] = -1
		}
		for _, member := range targets {
			// The others get the hint all the same. It stays until this member has it, too.
			if !view.Usable(member) {
				c.needed[i] = -1
				p.noteWaiting(view.UUID(member))
				continue
			}
			// members keeps the order: maps have none.
			if _, ok := c.to[member]; !ok {
				c.members = append(c.members, member)
			}
			c.to[member] = append(c.to[member], i)
		}
		if c.needed[i] < 0 {
			p.countLeft()
		}
	}
	return c
}

// noteWaiting notes a member without which some hints cannot go. When it is back, the next pass is
// due.
func (p *pass) noteWaiting(uuid string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting[uuid] = true
}

// countLeft counts a hint that this pass cannot deliver. With more hints than these, a pass is
// worth while.
func (p *pass) countLeft() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.left++
}

// handleUnreadable tells Config.Missed which members lack the write of a hint that cannot be read.
// An exchange has to bring it to them, and needs no hint for that. The hint stays until all of
// these members are alive: after a restart of this node it is the only sign that they lack
// something. handleUnreadable reports whether the hint may be deleted now.
func (p *pass) handleUnreadable(view *cluster.View, hint Hint, targets []int) (expendable bool) {
	expendable = len(targets) > 0
	for _, member := range targets {
		if !view.Usable(member) {
			expendable = false
			p.noteWaiting(view.UUID(member))
		}
		// If this node is the owner, its own store has reported the damage.
		if member != view.Self {
			p.h.cfg.Missed(view.UUID(member), hint.Partition)
		}
	}
	p.h.cfg.Logger.Error("a hint is unreadable; anti-entropy will deliver its write instead", "owner", p.o.uuid,
		"partition", hint.Partition, "key", hint.Name, "err", hint.Err, "dropped", expendable)
	if !expendable {
		p.countLeft()
		p.mu.Lock()
		p.corrupt++
		p.mu.Unlock()
	}
	return expendable
}

// sendTo sends a member its hints and returns how many of them it has acknowledged.
func (p *pass) sendTo(ctx context.Context, view *cluster.View, member int, c *delivery) (taken int) {
	uuid := view.UUID(member)
	p.mu.Lock()
	broken := p.silent[uuid]
	p.mu.Unlock()
	if broken || ctx.Err() != nil {
		// An earlier page of this pass got no answer from this member. Each further one would wait
		// as long.
		return 0
	}
	items := make([]cluster.Item, 0, len(c.to[member]))
	for _, i := range c.to[member] {
		items = append(items, c.items[i])
	}
	var acked []bool
	var err error
	if member == view.Self {
		acked, err = p.mergeHere(ctx, items)
	} else {
		acked, err = p.h.cfg.Sender.Send(ctx, uuid, items)
	}
	if err != nil {
		p.fail(err)
		// A member that refused a hint did answer: it may take the hints of the next page.
		if _, refused := errors.AsType[*cluster.RefusedError](err); !refused {
			p.mu.Lock()
			p.silent[uuid] = true
			p.mu.Unlock()
		}
	}
	// Also after an error: some of the hints may have been acknowledged before it.
	for k, ok := range acked[:min(len(acked), len(items))] {
		if ok {
			taken++
			c.needed[c.to[member][k]]--
		}
	}
	if err == nil && taken < len(items) {
		p.fail(fmt.Errorf("member %s acknowledged only %d of %d hints without reporting an error", uuid, taken, len(items)))
	}
	return taken
}

// mergeHere merges the items into this node's own copies, when the node itself is an owner now.
func (p *pass) mergeHere(ctx context.Context, items []cluster.Item) ([]bool, error) {
	type result struct {
		item int
		err  error
	}
	results := make(chan result, len(items)) // room for all: the callbacks never wait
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
			// The callbacks that are still to come find room in results.
			return acked, ctx.Err()
		}
	}
	return acked, first
}

// deleteAcknowledged deletes the hints that need no more acknowledgements, and waits for the store.
// A hint that has changed since it was read stays: the store compares its digest.
func (p *pass) deleteAcknowledged(ctx context.Context, view *cluster.View, c *delivery) {
	// If the ring has changed since the hints were addressed, all of them stay: their new owners
	// may need them, as a member that was removed takes its copies with it.
	if now := p.h.cfg.View(); now == nil || now.Ring.Version() != view.Ring.Version() {
		return
	}
	type result struct {
		hint    int
		dropped bool
		err     error
	}
	results := make(chan result, len(c.hints))
	begun := 0
	for i, hint := range c.hints {
		if c.needed[i] != 0 {
			// Somebody still needs the hint, or it must stay (-1).
			continue
		}
		begun++
		// 0 is how Drop names a hint that cannot be read.
		var digest uint64
		if hint.Err == nil {
			digest = hint.Object.Digest()
		}
		p.h.cfg.Store.Drop(p.o.uuid, hint.Partition, hint.Name, digest,
			func(dropped bool, err error) { results <- result{i, dropped, err} })
	}
	for range begun {
		select {
		case r := <-results:
			p.countDeleted(view, c.hints[r.hint], r.dropped, r.err)
		case <-ctx.Done():
			return
		}
	}
}

// countDeleted counts the outcome of one deletion.
func (p *pass) countDeleted(view *cluster.View, hint Hint, dropped bool, err error) {
	switch {
	case err != nil:
		p.fail(err)
	case !dropped:
		// Example: the hint was v1 when it was sent. Meanwhile the owner was away again and v2
		// came. The store has kept the hint, and the next pass sends v2.
		p.h.stats.changed.Add(1)
	case hint.Err != nil:
		p.h.stats.unreadable.Add(1)
	default:
		p.h.stats.delivered.Add(1)
		if i, ok := view.Ring.Index(p.o.uuid); !ok || !view.Ring.Owns(i, hint.Partition, p.h.cfg.N(hint.Name)) {
			// The hint went to other members than the one that it was stored for.
			p.h.stats.retargeted.Add(1)
		}
		p.mu.Lock()
		p.delivered++
		p.mu.Unlock()
	}
}
