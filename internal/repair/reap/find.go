package reap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/throttle"
	"cartwheel/storage"
)

const (
	// roundBytes limits the memory for the records of one round. Further records wait for the next
	// round.
	roundBytes     = 8 << 20
	recordOverhead = 96 // an upper bound on the memory of a record without its name
	// pageRecords is the number of records in one message. It is small, because client writes queue
	// behind the deletions of a page.
	pageRecords = 128

	// The throttle counts scansPerMove scanned records, or readsPerMove records read by name, as
	// one transferred object. The second price is low because such reads serve a stale node, which
	// is unavailable in the meantime.
	scansPerMove = 16
	readsPerMove = 8
	// A readMeter waits for the throttle whenever its reads have reached this cost.
	meterStep = 16

	// wastedScansPerSecond limits the rate, across the whole ring, at which records are scanned
	// only to refill the lists of candidates. A record that did not fit on its list may therefore
	// wait 7 minutes among a million keys, and 11 hours among a hundred million.
	wastedScansPerSecond = 2500
)

// record identifies one version of a stored object.
type record struct {
	name       string
	digest     uint64
	times      reapTimes
	isRegister bool  // set only on the node that has found the record
	keptUntil  int64 // the result of Bucket.dueTime on that node
	mustStay   bool  // an owner needs the record for its request ids, so the round only frees its values
}

// A cooldown postpones the next scan of a partition, unless many of its records are tombstones.
type cooldown struct {
	until   time.Time
	scanned int64
}

// A readMeter charges local reads to the throttle.
type readMeter struct {
	wait           func(ctx context.Context, objects int) error
	records, bytes int // not charged yet
}

// add counts reads that cost as much as a scan of the given records and bytes. It may block.
func (m *readMeter) add(ctx context.Context, records, bytes int) error {
	m.records, m.bytes = m.records+records, m.bytes+bytes
	if throttle.ScanCost(m.records, m.bytes) < meterStep {
		return nil
	}
	return m.flush(ctx)
}

// flush waits until the throttle allows the reads so far.
func (m *readMeter) flush(ctx context.Context) error {
	cost := throttle.ScanCost(m.records, m.bytes)
	if m.records, m.bytes = 0, 0; cost == 0 {
		return nil
	}
	return m.wait(ctx, cost)
}

// scanThrottled calls visit with the readable records of a scan until visit returns false, at the
// rate that the throttle allows.
func (r *Reaper) scanThrottled(ctx context.Context, s storage.Scan, visit func(storage.Item) bool) error {
	var waitErr error
	meter := readMeter{wait: r.cfg.Wait}
	s.Visit = func(i storage.Item) bool {
		waitErr = meter.add(ctx, 1, i.Object.Size())
		// Skip a corrupt record. The store reports it to the node, and anti-entropy replaces it.
		return waitErr == nil && (i.Err != nil || visit(i))
	}
	err := r.cfg.Store.Scan(s)
	return errors.Join(err, waitErr, ctx.Err())
}

// cooldownAfter returns how long a partition must not be scanned again after the scan f. The
// pause grows with the number of records that were scanned without being reaped.
func cooldownAfter(f *searchResult, partitions int) cooldown {
	wasted := max(0, f.scanned-scansPerMove*int64(len(f.records)+len(f.unsettled))) * int64(partitions)
	return cooldown{time.Now().Add(time.Duration(wasted) * (time.Second / wastedScansPerSecond)), f.scanned}
}

// duePartitions returns the partitions that this node leads, that may have records due by cutoff,
// and that need no scan during their cooldown. The order is round-robin.
func (r *Reaper) duePartitions(v *cluster.View, cutoff int64) (due []uint16) {
	for i := range v.Ring.Partitions() {
		p := uint16((r.nextPartition + i) % v.Ring.Partitions())
		if t := r.cfg.Counts.forPartition(p); t.Earliest.Due <= cutoff && isLeader(v, p) {
			pause := r.cooldowns[p]
			if t.candidates.unlisted.Due > cutoff || !time.Now().Before(pause.until) || t.Counts.Tombstones*scansPerMove >= pause.scanned {
				due = append(due, p)
			}
		}
	}
	return due
}

// findDue searches the partitions that this node leads for records that are due by cutoff. more is
// true if the round's memory budget ran out. The next call continues after the last partition that
// was searched. The caller must pass each result to finishSearch, even after an error.
func (r *Reaper) findDue(ctx context.Context, v *cluster.View, cutoff int64) (results []*searchResult, more bool, err error) {
	budget := roundBytes
	for _, p := range r.duePartitions(v, cutoff) {
		f, err := r.searchPartition(ctx, p, &budget, func(e reapTimes) bool { return e.Due <= cutoff })
		if err != nil {
			return results, false, err
		}
		results, r.nextPartition = append(results, f), int(p)+1
		if f.truncated = budget <= 0; f.truncated {
			return results, true, nil
		}
	}
	return results, false, nil
}

// dropExpiredByTTL drops the local records that need no round, because their bucket has always had
// a ttl. It contacts no other node.
func (r *Reaper) dropExpiredByTTL(ctx context.Context, v *cluster.View) error {
	now := r.confirmedMillis()
	for p := range v.Ring.Partitions() {
		if r.cfg.Counts.forPartition(uint16(p)).Earliest.TTLDrop > now {
			continue
		}
		budget := roundBytes
		f, err := r.searchPartition(ctx, uint16(p), &budget, func(e reapTimes) bool { return e.TTLDrop <= now })
		if err != nil {
			return err
		}
		for page := range slices.Chunk(f.records, pageRecords) {
			if err = r.dropRecords(ctx, f.partition, page, never); err != nil {
				break
			}
		}
		if r.finishSearch(f); err != nil {
			return err
		}
	}
	return nil
}

// throttleCost returns the number of transferred objects that the throttle charges for verifying or
// dropping a page of records. Both operations look up each record by name.
func throttleCost(page []record) int { return len(page) - len(page)/5 }

// dropRecords waits for the throttle, deletes the local records that still have the given digests,
// and waits for the store. epoch is that of the round, or the constant never for records that need
// no round. It fails if serveClocks has cancelled the round.
func (r *Reaper) dropRecords(ctx context.Context, partition uint16, page []record, epoch uint64) (err error) {
	if err := r.cfg.Wait(ctx, throttleCost(page)); err != nil {
		return err
	}
	r.dropMu.Lock()
	if epoch <= r.cancelledEpoch {
		r.dropMu.Unlock()
		return errors.New("tombstone reaping was interrupted, because a member with stale data began to compare its records with this node; will retry")
	}
	done := make(chan error, len(page))
	for _, rec := range page {
		r.cfg.Store.Drop(storage.Drop{
			Key: storage.Key{Partition: partition, Name: rec.name}, Digest: rec.digest,
			Done: func(dropped bool, err error) {
				if dropped {
					r.reaped.Add(1)
				}
				done <- err
			},
		})
	}
	r.dropMu.Unlock()
	for range page {
		if e := <-done; e != nil {
			err = fmt.Errorf("drop records of partition %d: %w", partition, e)
		}
	}
	return err
}
