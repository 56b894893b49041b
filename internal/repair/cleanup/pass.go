package cleanup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
)

const (
	// A page is sent as one batch. pageOverhead is more than what an item takes in the batch beside
	// its name and object. Writes of clients wait behind the deletions of a page, so it has few records.
	pageRecords  = 64
	pageBytes    = 256 << 10
	pageOverhead = 64
	// readStep is how many records are read between two waits at Config.Read.
	readStep = 256
	// readsPerStray is the price of a stray at Config.Read: each owner reads its copy, and this node commits a deletion.
	readsPerStray = 16
)

// pass is one walk over the partitions with strays.
type pass struct {
	h       *Handover
	view    *cluster.View
	usable  []bool        // by member, whether it could be reached when the pass began
	err     error         // the first reason why a stray was left
	silent  map[int]error // members that did not answer get nothing more in this pass
	dropped int

	// The answer of Config.Agree, and when it was given.
	asked    time.Time
	doubted  func(member int, partition uint16) bool
	disagree error
}

// noteReason notes the reason why a stray is left, and returns it.
func (p *pass) noteReason(err error) error {
	if p.err == nil {
		p.err = err
	}
	return err
}

// mayDrop returns why strays of the partition must not be deleted now, nil if they may.
func (p *pass) mayDrop(ctx context.Context, partition uint16) error {
	if p.view.Ring.Also() != nil {
		return p.noteReason(errors.New("a membership change is in progress"))
	}
	for i, usable := range p.usable {
		if !usable && !p.view.Ring.Members()[i].Dead {
			return p.noteReason(fmt.Errorf("member %s is down", p.name(i)))
		}
	}
	if p.asked.IsZero() || p.disagree == nil && time.Since(p.asked) > agreementLasts {
		p.doubted, p.disagree = p.h.cfg.Agree(ctx, p.view)
		p.asked = time.Now()
	}
	if p.disagree != nil {
		return p.noteReason(p.disagree)
	}
	for _, m := range p.view.Ring.Preference(partition) {
		if m != p.view.Self && !p.view.Ring.Members()[m].Dead && p.doubted(m, partition) {
			return p.noteReason(fmt.Errorf("member %s is still recovering partition %d",
				p.name(m), partition))
		}
	}
	return nil
}

func (p *pass) name(member int) string { return p.view.Ring.Members()[member].Name }

// delivery is a page of strays on its way.
type delivery struct {
	records []Record
	n       []int // n_val of each
	left    []int // owners that have not acknowledged it
}

// handOver sends the strays of one partition to their owners and deletes them if it may. It reports
// whether all owners have all of them.
func (p *pass) handOver(ctx context.Context, partition uint16) (all bool) {
	defer p.h.cfg.Grace.Hold().Release()
	all = true
	for after, more := "", true; more; {
		var c *delivery
		var err error
		if c, after, more, err = p.readPage(ctx, partition, after); err != nil {
			p.noteReason(fmt.Errorf("read partition %d: %w", partition, err))
			return false
		}
		if p.h.cfg.Read(ctx, len(c.records)*readsPerStray) != nil {
			return false // ctx has ended
		}
		p.send(ctx, partition, c)
		for _, n := range c.left {
			all = all && n == 0
		}
		if ctx.Err() != nil {
			return false
		}
		if len(c.records) > 0 && p.mayDrop(ctx, partition) == nil {
			p.deleteAcknowledged(ctx, partition, c)
		}
	}
	return all
}

// readPage reads the next strays. last is the name after which the next page begins. The scan is
// closed before anything is sent, so that the store can free the space of deleted records.
func (p *pass) readPage(
	ctx context.Context, partition uint16, after string,
) (c *delivery, last string, more bool, err error) {
	c, last = &delivery{}, after
	var waited error
	count, size := 0, 0
	err = p.h.cfg.Store.Scan(partition, after, func(r Record) bool {
		if count++; count%readStep == 0 {
			if waited = p.h.cfg.Read(ctx, readStep); waited != nil {
				return false
			}
		}
		if r.Name == "" {
			return true // without a name there is no owner
		}
		n := p.view.N(r.Name)
		if p.view.Ring.Owns(p.view.Self, partition, n) {
			last = r.Name
			return true
		}
		size += pageOverhead + len(r.Name) + r.Object.Size()
		if len(c.records) == pageRecords || len(c.records) > 0 && size > pageBytes {
			more = true
			return false
		}
		last = r.Name
		// If all owners were given up, there is nobody who could take it. It stays until others own it.
		left := max(1, len(p.view.Ring.Holders(partition, n)))
		if r.Err != nil {
			left = 0 // nothing can be sent, so it is deleted like one that all owners have
		}
		c.records, c.n, c.left = append(c.records, r), append(c.n, n), append(c.left, left)
		return true
	})
	return c, last, more, errors.Join(err, waited)
}

// send sends each owner the strays that it lacks, one owner after the other.
func (p *pass) send(ctx context.Context, partition uint16, c *delivery) {
	for _, member := range p.view.Ring.Preference(partition) {
		var items []cluster.Item
		var at []int // indices of the items in c
		for i, r := range c.records {
			if r.Err == nil && slices.Contains(p.view.Ring.Holders(partition, c.n[i]), member) {
				items = append(items, cluster.Item{Partition: partition, N: c.n[i], Name: r.Name, Object: r.Object})
				at = append(at, i)
			}
		}
		lacks := 0
		for i, has := range p.compare(ctx, member, items) {
			if has {
				c.left[at[i]]--
				continue
			}
			items[lacks], at[lacks] = items[i], at[i]
			lacks++
		}
		if lacks == 0 {
			continue
		}
		for i, ok := range p.sendTo(ctx, member, items[:lacks]) {
			if ok {
				c.left[at[i]]--
			}
		}
	}
}

// compare returns for each item whether an owner has it already.
func (p *pass) compare(ctx context.Context, member int, items []cluster.Item) []bool {
	if len(items) > 0 && p.usable[member] && p.silent[member] == nil {
		if has, err := p.h.cfg.Has(ctx, p.view.UUID(member), items); err == nil {
			return has
		}
	}
	// An owner that does not say is sent everything: it may be of a version that does not know the question.
	return make([]bool, len(items))
}

// sendTo sends items to an owner and returns which of them it has acknowledged as durable.
func (p *pass) sendTo(ctx context.Context, member int, items []cluster.Item) []bool {
	if !p.usable[member] {
		p.noteReason(fmt.Errorf("member %s is down", p.name(member)))
		return nil
	}
	if p.silent[member] != nil {
		return nil
	}
	acked, err := p.h.cfg.Sender.Send(ctx, p.view.Ring.Members()[member].UUID, items)
	if err != nil {
		p.noteReason(err)
		if _, refused := errors.AsType[*cluster.RefusedError](err); !refused {
			p.silent[member] = err
		}
	}
	return acked[:min(len(acked), len(items))]
}

// deleteAcknowledged deletes the strays that all owners have, and waits for the store. A record
// that has changed since it was read stays: the store compares its digest.
func (p *pass) deleteAcknowledged(ctx context.Context, partition uint16, c *delivery) {
	// If other members are the owners now, all strays stay.
	if now := p.h.cfg.View(); now == nil || !sameOwners(now, p.view) {
		return
	}
	type result struct {
		dropped bool
		err     error
	}
	results := make(chan result, len(c.records)) // room for all: the callbacks never wait
	begun := 0
	for i, r := range c.records {
		if c.left[i] != 0 {
			continue
		}
		begun++
		var digest uint64
		if r.Err == nil {
			digest = r.Object.Digest()
		} else {
			p.h.cfg.Logger.Error("discarding a misplaced record because it is unreadable",
				"partition", partition, "key", r.Name, "err", r.Err)
		}
		p.h.cfg.Store.Drop(partition, r.Name, digest,
			func(dropped bool, err error) { results <- result{dropped, err} })
	}
	for range begun {
		select {
		case r := <-results:
			if r.err != nil {
				p.noteReason(fmt.Errorf("delete a record: %w", r.err))
			} else if r.dropped {
				p.dropped++
				p.h.handed.Add(1)
			}
		case <-ctx.Done():
			return
		}
	}
}
