package cleanup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

const (
	// pageRecords and pageBytes limit a page, which is sent as one batch. One request compares a
	// whole page, and client writes queue behind its deletions. pageOverhead is an upper bound on the
	// size of an item without its name and object.
	pageRecords  = maxRecordsPerRequest
	pageBytes    = 256 << 10
	pageOverhead = 64
	// readStep and readStepBytes limit the records that are read between two calls of Config.WaitToRead.
	readStep      = 256
	readStepBytes = 1 << 20
	// readsPerRecord is the number of reads that the throttle charges for a misplaced record,
	// because each owner reads its replica and this node commits a deletion.
	readsPerRecord = 16
)

var errNoOwner = errors.New(`all owners of some records were force-removed; "cartwheel cluster status" shows how to continue`)

// pass is one iteration over the partitions that have misplaced records.
type pass struct {
	cleaner      *Cleaner
	view         *cluster.View
	usable       []bool        // which members were reachable when the pass started
	err          error         // the first reason why a record was left
	unresponsive map[int]error // members whose call failed, and that the rest of the pass skips
	dropped      int

	// The following fields cache the time and the results of the last call of Config.ConfirmOwners.
	confirmedAt  time.Time
	isRecovering func(member int, partition uint16) bool
	confirmErr   error
}

// recordReason saves err as the reason why records were left, unless there already is one. It
// returns err.
func (p *pass) recordReason(err error) error {
	if p.err == nil {
		p.err = err
	}
	return err
}

// checkCanDelete returns nil if the misplaced records of a partition may be deleted now. Otherwise
// it records and returns the reason: a membership change is in progress, or a member is down,
// disagrees on the owners, or is recovering the partition. It may block to query all members.
func (p *pass) checkCanDelete(ctx context.Context, partition uint16) error {
	if p.view.Ring.Also() != nil {
		return p.recordReason(errors.New("a membership change is in progress"))
	}
	for i, usable := range p.usable {
		if !usable && !p.view.Ring.Members()[i].Dead {
			return p.recordReason(fmt.Errorf("member %s is down", p.memberName(i)))
		}
	}
	if p.confirmedAt.IsZero() || p.confirmErr == nil && time.Since(p.confirmedAt) > confirmationTTL {
		p.isRecovering, p.confirmErr = p.cleaner.cfg.ConfirmOwners(ctx, p.view)
		p.confirmedAt = time.Now()
	}
	if p.confirmErr != nil {
		return p.recordReason(p.confirmErr)
	}
	for _, m := range p.view.Ring.Preference(partition) {
		if m != p.view.Self && !p.view.Ring.Members()[m].Dead && p.isRecovering(m, partition) {
			return p.recordReason(fmt.Errorf("member %s is still recovering partition %d",
				p.memberName(m), partition))
		}
	}
	return nil
}

func (p *pass) memberName(member int) string { return p.view.Ring.Members()[member].Name }

// delivery tracks one page of misplaced records while the page is being sent.
type delivery struct {
	records    []Record
	nVals      []int // the n_val of each record
	acksNeeded []int // missing acknowledgements per record

	unchargedBytes int // bytes that the scan has read since it last waited for the throttle
}

// transferPartition sends the misplaced records of one partition to their owners, and deletes the
// acknowledged ones if that is safe. It reports whether all owners now have all the records.
func (p *pass) transferPartition(ctx context.Context, partition uint16) (all bool) {
	defer p.cleaner.cfg.Grace.Hold().Release()
	all = true
	for after, more := "", true; more; {
		var d *delivery
		var err error
		if d, after, more, err = p.readPage(ctx, partition, after); err != nil {
			p.recordReason(fmt.Errorf("read partition %d: %w", partition, err))
			return false
		}
		if p.cleaner.cfg.WaitToRead(ctx, len(d.records)*readsPerRecord, d.unchargedBytes) != nil {
			return false // ctx is done.
		}
		p.deliverPage(ctx, partition, d)
		for _, n := range d.acksNeeded {
			all = all && n == 0
		}
		if ctx.Err() != nil {
			return false
		}
		if len(d.records) > 0 && p.checkCanDelete(ctx, partition) == nil {
			p.deleteAcknowledged(ctx, partition, d)
		}
	}
	return all
}

// readPage reads the next page of misplaced records, starting after the given name, at the rate
// that the throttle allows. If more is true, another page starts after the name last. The scan is
// closed before anything is sent, so that the store can reclaim the space of deleted records.
func (p *pass) readPage(
	ctx context.Context, partition uint16, after string,
) (d *delivery, last string, more bool, err error) {
	d, last = &delivery{}, after
	var waitErr error
	count, size := 0, 0
	err = p.cleaner.cfg.Store.Scan(partition, after, func(r Record) bool {
		d.unchargedBytes += r.Object.Size()
		if count++; count == readStep || d.unchargedBytes >= readStepBytes {
			if waitErr = p.cleaner.cfg.WaitToRead(ctx, count, d.unchargedBytes); waitErr != nil {
				return false
			}
			count, d.unchargedBytes = 0, 0
		}
		if r.Name == "" {
			return true // The owners of a record without a readable name are unknown.
		}
		n := p.view.N(r.Name)
		if p.view.Ring.Owns(p.view.Self, partition, n) {
			last = r.Name
			return true
		}
		size += pageOverhead + len(r.Name) + r.Object.Size()
		if len(d.records) == pageRecords || len(d.records) > 0 && size > pageBytes {
			more = true
			return false
		}
		last = r.Name
		// If all owners were force-removed, no node can acknowledge the record. It stays until it
		// has new owners.
		acksNeeded := len(p.view.Ring.Holders(partition, n))
		if acksNeeded == 0 {
			acksNeeded = 1
			p.recordReason(errNoOwner)
		}
		if r.Err != nil {
			acksNeeded = 0 // An unreadable record cannot be sent, so it is just deleted.
		}
		d.records, d.nVals, d.acksNeeded = append(d.records, r), append(d.nVals, n), append(d.acksNeeded, acksNeeded)
		return true
	})
	return d, last, more, errors.Join(err, waitErr)
}

// deliverPage sends each owner in turn the records of the page that it lacks, and counts the
// acknowledgements in d.
func (p *pass) deliverPage(ctx context.Context, partition uint16, d *delivery) {
	for _, member := range p.view.Ring.Preference(partition) {
		var items []cluster.Item
		var indices []int // the position of each item in d
		for i, r := range d.records {
			if r.Err == nil && slices.Contains(p.view.Ring.Holders(partition, d.nVals[i]), member) {
				items = append(items, cluster.Item{Partition: partition, N: d.nVals[i], Name: r.Name, Object: r.Object})
				indices = append(indices, i)
			}
		}
		missing := 0
		for i, has := range p.queryOwner(ctx, member, items) {
			if has {
				d.acksNeeded[indices[i]]--
				continue
			}
			items[missing], indices[missing] = items[i], indices[i]
			missing++
		}
		if missing == 0 {
			continue
		}
		for i, ok := range p.sendTo(ctx, member, items[:missing]) {
			if ok {
				d.acksNeeded[indices[i]]--
			}
		}
	}
}

// queryOwner returns, for each item, whether the owner already has it. All results are false if the
// owner is down or the request fails.
func (p *pass) queryOwner(ctx context.Context, member int, items []cluster.Item) []bool {
	if len(items) > 0 && p.usable[member] && p.unresponsive[member] == nil {
		if has, err := p.cleaner.cfg.HasVersions(ctx, p.view.UUID(member), items); err == nil {
			return has
		}
	}
	// Without a response, send all items.
	return make([]bool, len(items))
}

// sendTo sends items to an owner, and returns which of them the owner has acknowledged as durable.
// The result may be shorter than items. After any failure other than a refusal of items, the rest
// of the pass sends nothing to that owner.
func (p *pass) sendTo(ctx context.Context, member int, items []cluster.Item) []bool {
	if !p.usable[member] {
		p.recordReason(fmt.Errorf("member %s is down", p.memberName(member)))
		return nil
	}
	if p.unresponsive[member] != nil {
		return nil
	}
	acked, err := p.cleaner.cfg.Sender.Send(ctx, p.view.Ring.Members()[member].UUID, items)
	if err != nil {
		p.recordReason(err)
		if _, refused := errors.AsType[*cluster.RefusedError](err); !refused {
			p.unresponsive[member] = err
		}
	}
	return acked[:min(len(acked), len(items))]
}

// deleteAcknowledged deletes the records that all owners have, as well as unreadable records, and
// waits for the store. It deletes nothing if the owners have changed during the pass. The store
// compares digests, so it keeps a record that has changed since it was read.
func (p *pass) deleteAcknowledged(ctx context.Context, partition uint16, d *delivery) {
	// Keep all records if the owners have changed during the pass.
	if now := p.cleaner.cfg.View(); now == nil || !sameOwners(now, p.view) {
		return
	}
	type result struct {
		dropped bool
		err     error
	}
	results := make(chan result, len(d.records)) // buffered, so that the callbacks never block
	started := 0
	for i, r := range d.records {
		if d.acksNeeded[i] != 0 {
			continue
		}
		started++
		var digest uint64
		if r.Err == nil {
			digest = r.Object.Digest()
		} else {
			p.cleaner.cfg.Logger.Error("discarding a misplaced record because it is unreadable",
				"partition", partition, "bucket", ring.BucketOf(r.Name), "err", r.Err)
		}
		p.cleaner.cfg.Store.Drop(partition, r.Name, digest,
			func(dropped bool, err error) { results <- result{dropped, err} })
	}
	for range started {
		select {
		case r := <-results:
			if r.err != nil {
				p.recordReason(fmt.Errorf("delete a record: %w", r.err))
			} else if r.dropped {
				p.dropped++
				p.cleaner.transferred.Add(1)
			}
		case <-ctx.Done():
			return
		}
	}
}
