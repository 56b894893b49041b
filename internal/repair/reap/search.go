package reap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/model/register"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// searchResult is the result of searching one partition for records to reap.
type searchResult struct {
	partition uint16
	records   []record // the records to reap
	postponed []record // the records that must wait for a later round
	unsettled []string // the linearizable keys that are due, but need a Paxos round first
	scanned   int64    // 0 if the list of candidates was enough
	truncated bool     // the round's memory budget ran out
}

// search is a running call of searchPartition.
//
// It takes candidates off the list before it reads their records, and adds those again that remain.
// A concurrent commit adds its own candidate, which the search therefore cannot remove by mistake.
type search struct {
	*Reaper
	*searchResult
	budget *int
	wanted func(reapTimes) bool
}

// searchPartition finds the records whose reap times satisfy wanted, at the rate that the throttle
// allows. It scans the partition only if such a record may be unlisted. It subtracts the size of
// the records from *budget, and selects no more records once the budget is used up. Unless it
// fails, the caller must call finishSearch before the partition is searched again.
func (r *Reaper) searchPartition(ctx context.Context, partition uint16, budget *int, wanted func(reapTimes) bool) (_ *searchResult, err error) {
	s := search{r, &searchResult{partition: partition}, budget, wanted}
	var mustScan bool
	var listed []record
	r.cfg.Counts.updatePartition(partition, func(t *partitionCounts) {
		t.isSearching, t.selected = true, map[string]bool{}
		if mustScan = wanted(t.candidates.unlisted); mustScan {
			t.candidates = candidates{unlisted: noRecords}
		} else {
			listed = t.candidates.take(wanted)
		}
	})
	if mustScan {
		err = s.scanPartition(ctx)
	} else {
		err = s.readListed(ctx, listed)
	}
	if err != nil {
		r.finishSearch(s.searchResult)
		return nil, fmt.Errorf("read partition %d: %w", partition, err)
	}
	return s.searchResult, nil
}

// readListed examines the records of the given candidates, and postpones those that it does not reach.
func (s search) readListed(ctx context.Context, listed []record) error {
	defer func() { s.postponed = listed }()
	// This order keeps the records of a bucket together, so that they can share pages.
	slices.SortFunc(listed, func(a, b record) int { return strings.Compare(a.name, b.name) })
	meter := readMeter{wait: s.cfg.Wait}
	for ; len(listed) > 0 && *s.budget > 0; listed = listed[1:] {
		key := storage.Key{Partition: s.partition, Name: listed[0].name}
		o, err := s.cfg.Store.Get(key)
		// A corrupt record becomes a candidate again when anti-entropy replaces it.
		if err != nil && !errors.Is(err, storage.ErrCorrupt) {
			return err
		}
		if err := meter.add(ctx, scansPerMove/readsPerMove, o.Size()); err != nil {
			return err
		}
		s.examine(key, o, false)
	}
	return meter.flush(ctx)
}

// scanPartition examines all records of the partition, and thereby refills the list. It opens only
// the blob files of records that it may select.
func (s search) scanPartition(ctx context.Context) error {
	counts, isOutline := s.cfg.Counts, false
	scan := storage.Scan{Partition: s.partition, NeedsValues: func(name string, outline vclock.Object) bool {
		isOutline = *s.budget <= 0 || !s.wanted(counts.bucketOf(name).earliestReapTimesOf(outline))
		return !isOutline
	}}
	err := s.scanThrottled(ctx, scan, func(i storage.Item) bool {
		s.examine(i.Key, i.Object, isOutline)
		s.scanned, isOutline = s.scanned+1, false
		return true
	})
	counts.updatePartition(s.partition, func(t *partitionCounts) {
		if err != nil {
			t.candidates.unlisted.keepEarliest(t.Earliest) // This covers the records that the scan has not reached.
		} else {
			t.Scanned = s.scanned
		}
	})
	return err
}

// examine either selects a record or makes it a candidate for a later search. It never selects an
// outline, which lacks the request ids that may postpone reaping.
func (s search) examine(key storage.Key, o vclock.Object, isOutline bool) {
	if !mayBecomeReapable(o) {
		return
	}
	counts := s.cfg.Counts
	e := counts.bucketOf(key.Name).reapTimesOf(o)
	keptUntil := e.Due
	if isOutline {
		e.Due = min(e.Due, Bucket{}.deadFrom(o)) // An outline does not show the size of its values.
	} else if freeTime(o) < e.Due {
		e.Due = min(e.Due, s.nextFreeTime(o))
	}

	if *s.budget > 0 && !isOutline && s.wanted(e) {
		*s.budget -= recordBytes(key.Name)
		s.records = append(s.records, record{name: key.Name, digest: o.Digest(), times: e, isRegister: register.Is(o), keptUntil: keptUntil})
		counts.updatePartition(s.partition, func(t *partitionCounts) { t.selected[key.Name] = true })
		return
	}
	e.Due = min(e.Due, recheckTime(o, s.confirmedMillis()))
	counts.updatePartition(s.partition, func(t *partitionCounts) { counts.addCandidateLocked(t, key.Name, e) })
}

// finishSearch makes the records that were not dropped candidates again, and recomputes the earliest
// reap times of the partition.
//
// Only a commit shows that a record is gone. A successful drop does not, because a prepare or a
// repair may store the same record again in the same batch, and the store then reports no change.
func (r *Reaper) finishSearch(f *searchResult) {
	counts := r.cfg.Counts
	for _, rec := range f.postponed { // Commits wait for the lock, so it is taken for each record.
		counts.updatePartition(f.partition, func(t *partitionCounts) { counts.addCandidateLocked(t, rec.name, rec.times) })
	}
	for _, rec := range f.records {
		counts.updatePartition(f.partition, func(t *partitionCounts) {
			if t.selected[rec.name] {
				counts.addCandidateLocked(t, rec.name, rec.times)
			}
		})
	}
	counts.updatePartition(f.partition, func(t *partitionCounts) {
		t.Earliest, t.isSearching, t.selected = t.candidates.earliest(), false, nil
	})
}
