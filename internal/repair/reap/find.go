package reap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/storage"
)

const (
	// roundBytes bounds the memory of the records that one round reaps. Others wait for the next round.
	roundBytes  = 8 << 20
	recordBytes = 96 // more than a record takes beside its name
	// pageRecords is how many records are in one message. Writes of clients wait behind the deletions of a page.
	pageRecords = 128

	// So many records may be scanned at the price of moving one, or read for an outdated node, which serves nothing meanwhile.
	scansPerMove = 16
	readsPerMove = 8
	scanStep     = 256 // records between two waits

	// vainPerSecond bounds the records that are scanned for the sake of a few among them, in the whole ring. With a million
	// keys a lone tombstone may so wait 7 minutes, with a hundred million 11 hours.
	vainPerSecond = 2500
)

// record names a stored object.
type record struct {
	name     string
	digest   uint64
	instants earliest
}

// found is the outcome of a search in one partition.
type found struct {
	partition uint16
	records   []record // that may go
	staying   earliest // of all others
	read      int64
	full      bool // there was no room for more
}

// rest says until when a partition is not scanned again, unless many of its records are tombstones.
type rest struct {
	until time.Time
	read  int64
}

// scan visits records at the pace of background work.
func (r *Reaper) scan(ctx context.Context, s storage.Scan, visit func(storage.Item) bool) error {
	var waited error
	count := 0
	s.Visit = func(i storage.Item) bool {
		if count++; count%scanStep == 0 {
			waited = r.cfg.Wait(ctx, scanStep/scansPerMove)
		}
		// The store tells the node of a corrupt record, and repair replaces it.
		return waited == nil && (i.Err != nil || visit(i))
	}
	err := r.cfg.Store.Scan(s)
	return errors.Join(err, waited, ctx.Err())
}

// search reads a partition for the records that are wanted, and takes their size from room as long as some is left.
func (r *Reaper) search(ctx context.Context, partition uint16, room *int, wanted func(earliest) bool) (*found, error) {
	f := &found{partition: partition, staying: noRecords}
	r.cfg.Census.with(partition, func(t *tally) { t.fresh = noRecords })
	err := r.scan(ctx, storage.Scan{Partition: partition}, func(i storage.Item) bool {
		if f.read++; !mayEnd(i.Object) {
			return true
		}
		e := r.cfg.Census.bucket(i.Key.Name).instants(i.Object, r.cfg.Store.Remembers(i.Key))
		if *room > 0 && wanted(e) {
			*room -= recordBytes + len(i.Key.Name)
			f.records = append(f.records, record{i.Key.Name, i.Object.Digest(), e})
		} else {
			f.staying.add(e)
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("read partition %d: %w", partition, err)
	}
	return f, nil
}

// dropped tells the census that the records of a search are gone.
func (r *Reaper) dropped(f *found) {
	r.cfg.Census.with(f.partition, func(t *tally) {
		t.First = f.staying
		t.First.add(t.fresh)
	})
}

// restAfter returns the rest of a partition that was reaped.
func restAfter(f *found, partitions int) rest {
	vain := max(0, f.read-scansPerMove*int64(len(f.records))) * int64(partitions)
	return rest{time.Now().Add(time.Duration(vain) * (time.Second / vainPerSecond)), f.read}
}

// duePartitions returns the partitions that this node leads and that are worth a search, by turns.
func (r *Reaper) duePartitions(v *cluster.View, cutoff int64) (due []uint16) {
	for i := range v.Ring.Partitions() {
		p := uint16((r.next + i) % v.Ring.Partitions())
		if t := r.cfg.Census.of(p); t.First.Due <= cutoff && leads(v, p) {
			if rest := r.rests[p]; !time.Now().Before(rest.until) || t.Counts.Tombstones*scansPerMove >= rest.read {
				due = append(due, p)
			}
		}
	}
	return due
}

// findDue returns records for one round. more says that there was no room for all.
func (r *Reaper) findDue(ctx context.Context, v *cluster.View, cutoff int64) (all []*found, more bool, err error) {
	room := roundBytes
	for _, p := range r.duePartitions(v, cutoff) {
		f, err := r.search(ctx, p, &room, func(e earliest) bool { return e.Due <= cutoff })
		if err != nil {
			return nil, false, err
		}
		all, r.next = append(all, f), int(p)+1
		if f.full = room <= 0; f.full {
			return all, true, nil
		}
	}
	return all, false, nil
}

// dropLapsed drops what needs no proof. It asks nobody.
func (r *Reaper) dropLapsed(ctx context.Context, v *cluster.View) error {
	now := r.now()
	for p := range v.Ring.Partitions() {
		if r.cfg.Census.of(uint16(p)).First.Lapse > now {
			continue
		}
		room := roundBytes
		f, err := r.search(ctx, uint16(p), &room, func(e earliest) bool { return e.Lapse <= now })
		if err != nil {
			return err
		}
		for page := range slices.Chunk(f.records, pageRecords) {
			if err := r.drop(ctx, f.partition, page, never); err != nil {
				return err
			}
		}
		r.dropped(f)
	}
	return nil
}

// price returns as how many moved objects it counts to vouch for records, or to drop them. Each reads the database by name.
func price(page []record) int { return len(page) - len(page)/5 }

// drop deletes own records that have not changed, and waits for the store. number is that of the round, or never for
// records that need none.
func (r *Reaper) drop(ctx context.Context, partition uint16, page []record, number uint64) (err error) {
	if err := r.cfg.Wait(ctx, price(page)); err != nil {
		return err
	}
	r.dropping.Lock()
	if number <= r.void {
		r.dropping.Unlock()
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
	r.dropping.Unlock()
	for range page {
		if e := <-done; e != nil {
			err = fmt.Errorf("drop records of partition %d: %w", partition, e)
		}
	}
	return err
}
