package storage

import (
	"context"
	"slices"
	"time"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// A write or a deletion only adds an entry to Badger's memtable. The space of the former record comes
// back when compactions have carried that entry down to it. Badger compacts only levels that are full.
// So the store counts the bytes that it has replaced, and asks for these compactions itself
// (docs/decisions/0027).
//
//	count     has                                    begins a round
//	stale     all that was overwritten or deleted    when the store is quiet: further writes fill levels
//	deleted   the part of it that was deleted        also under load: markers fill no level
const (
	// reclaimInterval is how often the store looks at the counts.
	reclaimInterval = 10 * time.Second
	// A round may rewrite all tables. So it waits until this part of them is deleted, or that part stale.
	reclaimPart, stalePart = 8, 5
	// A round also waits while the deleted bytes grow by more than this part between two looks.
	reclaimGrowth = 16
	// The store is quiet after quietLooks looks that each found at most staleStep further stale bytes.
	quietLooks = 6
	// The note of the stale bytes is rounded up to staleStep, so that few commits have to change it.
	staleStep = 256 << 10
	// A table of the last level is rewritten if more than this part of it was kept for readers.
	keptPart = 16
	// These notes keep the counts over a restart.
	deletedNote, staleNote = "deleted", "stale"
)

// deletedBytes returns how many bytes the written record r has freed, if it has no value left.
func deletedBytes(r *batchRecord) int64 {
	switch o := r.record.Object; {
	case r.before.size == 0, slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted }):
		return 0
	case o.Missing():
		return int64(r.before.size + keyBytes(r.key))
	}
	return int64(max(0, r.before.size-r.after.size))
}

// countDeleted changes the count of deleted bytes, in memory and in the present transaction.
func (w *writer) countDeleted(n int64) error {
	return addNote(w, deletedNote, uint64(w.s.deleted.Add(n)))
}

// staleBytes returns how many bytes are of no use once r is written: the former record, and a marker.
func staleBytes(r *batchRecord) int64 {
	if r.before.size == 0 {
		return 0
	}
	entry := keyBytes(r.key) + entryOverheadBytes
	if r.record.Object.Missing() {
		entry *= 2
	}
	return int64(r.before.size + entry)
}

// countStale changes the count of stale bytes. The note is never below the count.
func (w *writer) countStale(n int64) error {
	roundUp := func(n int64) int64 { return (n + staleStep - 1) / staleStep * staleStep }
	if now := w.s.stale.Add(n); roundUp(now) != roundUp(now-n) {
		return addNote(w, staleNote, uint64(roundUp(now)))
	}
	return nil
}

// registerStale reads the count of stale bytes. If an earlier version kept none, or the note is
// damaged, anything may be stale.
func (s *Store) registerStale(txn *badger.Txn, w *writer) error {
	stale, known, _ := readNote(txn, staleNote)
	if known {
		s.stale.Store(int64(stale))
		return nil
	}
	s.stale.Store(s.tables.Load())
	return addNote(w, staleNote, uint64(s.stale.Load()))
}

// reclaimDue decides whether deletions begin a round. before is the count at the last look.
func reclaimDue(deleted, before, tables, memTable int64) bool {
	return deleted >= max(memTable, tables/reclaimPart) && deleted-before <= deleted/reclaimGrowth
}

// watchDeleted is the guard's third goroutine: it brings the space of deleted and overwritten records back.
func (s *Store) watchDeleted() {
	db, ok := any(s.db).(compactor)
	if !ok {
		return
	}
	for quiet := 0; ; {
		deletedBefore, staleBefore := s.deleted.Load(), s.stale.Load()
		for range reclaimInterval / watchInterval {
			if !s.watchFullDisk(db) {
				return
			}
		}
		deleted, stale, tables := s.deleted.Load(), s.stale.Load(), s.tables.Load()
		if quiet++; stale-staleBefore > staleStep {
			quiet = 0
		}
		if reclaimDue(deleted, deletedBefore, tables, s.cfg.MemTableBytes) ||
			quiet >= quietLooks && stale >= max(2*mib, tables/stalePart) {
			s.reclaim(db)
			quiet = 0
		}
	}
}

// watchFullDisk waits for watchInterval, and then does what a full disk cannot wait for. It returns false if the
// store is closed or has failed.
func (s *Store) watchFullDisk(db compactor) bool {
	before := s.stale.Load()
	if !s.pause(watchInterval) {
		return false
	}
	if s.compactions.vetoed.Swap(false) {
		s.splitWideTables(db)
	}
	if s.lowSpace.Load() != nil && urgentReclaimDue(s.stale.Load(), before) {
		s.reclaim(db)
	}
	return true
}

// urgentReclaimDue decides whether a store in read-only mode starts a round. before is the count of stale bytes
// one second ago. Any amount is worth a round once it has nearly stopped growing. It also stops growing when
// deletes have used up their part of the reserve.
func urgentReclaimDue(stale, before int64) bool {
	return stale >= staleStep && stale-before <= stale/reclaimGrowth
}

// reclaim is one round. The counts fall only at its end, so a restart before that repeats what is left.
func (s *Store) reclaim(db compactor) {
	s.reclaiming.Store(true)
	defer s.reclaiming.Store(false)
	var deleted, stale int64
	// Between two batches all that is counted is committed.
	begin := func(*writer) error {
		deleted, stale = s.deleted.Load(), s.stale.Load()
		return nil
	}
	end := func(w *writer) error {
		if err := w.countStale(-stale); err != nil {
			return err
		}
		return w.countDeleted(-deleted)
	}
	if s.commitBetweenBatches(begin) && s.carryDown(db) && s.rewriteKept(db) && s.commitBetweenBatches(end) {
		s.stats.reclaims.Add(1)
		s.log.Info("reclaimed the disk space of deleted and overwritten records", "records", megabytes(stale))
	}
}

// carryDown carries all entries that exist now to the last level. It returns false if the store is
// closed or fails first.
func (s *Store) carryDown(db compactor) bool {
	// A compaction keeps what an older reader sees.
	_, now := s.snapshots.span()
	if !s.pauseWhile(func() bool { oldest, _ := s.snapshots.span(); return oldest < now }) {
		return false
	}
	// If the flush filled level 0, Badger would compact it at full speed.
	if s.db.Levels()[0].NumTables == level0Tables-1 {
		s.compact(context.Background(), db, 0, 0)
	}
	// The commit of the flush also tells Badger that those readers have ended.
	if !s.flush(db) {
		return false
	}
	_, flushed := s.snapshots.span()
	early := func(t badger.TableInfo) bool { return t.Level == 0 && t.MaxVersion <= flushed }
	for level := range len(s.db.Levels()) - 1 {
		tables := func() int { return s.db.Levels()[level].NumTables }
		// Tables that come later do not count, or a round under load would never end.
		for left := tables(); left > 0; left = min(left, tables()) {
			if s.compact(context.Background(), db, level, 0) {
				left--
				// One compaction takes many tables of level 0. Each further one would rewrite the level below.
				if level == 0 && !slices.ContainsFunc(s.db.Tables(), early) {
					break
				}
				continue
			}
			if s.compactions.vetoed.Swap(false) {
				before := tables()
				s.splitWideTables(db)
				left += max(0, tables()-before)
			}
			if !s.pause(watchInterval) {
				return false
			}
		}
	}
	return true
}

// rewriteKept frees the versions that reached the last level while a reader needed them. No entry
// above leads a compaction to them. It returns false if the store is closed or fails first.
func (s *Store) rewriteKept(db compactor) bool {
	last := len(s.db.Levels()) - 1
	for _, t := range s.db.Tables() {
		waits := func() bool { return s.hasTable(t.ID) && !s.compact(context.Background(), db, last, t.ID) }
		if t.Level == last && t.StaleDataSize > t.OnDiskSize/keptPart && !s.pauseWhile(waits) {
			return false
		}
	}
	return true
}

// commitBetweenBatches has the batch writer commit what add adds, and reports whether it did. It does not wait
// for disk space.
func (s *Store) commitBetweenBatches(add func(*writer) error) bool {
	if !s.canFlush() {
		return false
	}
	done := make(chan bool, 1)
	// The disk may hang. Then the store has failed.
	for chores := s.chores; s.Failed() == nil; {
		select {
		case chores <- func() { done <- s.commitAlone(add) }:
			chores = nil
		case ok := <-done:
			return ok
		case <-s.stopGuard:
			return false
		case <-time.After(watchInterval):
		}
	}
	return false
}

// commitAlone runs on the batch writer's goroutine. A failure fails the store.
func (s *Store) commitAlone(add func(*writer) error) bool {
	if s.Failed() != nil {
		return false
	}
	s.committing.start(s.opened)
	defer s.committing.stop()
	w := writer{s: s}
	defer w.discard()
	err := add(&w)
	if err == nil {
		err = w.commit()
	}
	if err != nil {
		s.markFailed(err, false)
	}
	return err == nil
}

// pause waits for d. It returns false if the store is closed or has failed.
func (s *Store) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return s.Failed() == nil
	case <-s.stopGuard:
		return false
	}
}

// pauseWhile is pause for as long as a condition holds.
func (s *Store) pauseWhile(holds func() bool) bool {
	for holds() {
		if !s.pause(watchInterval) {
			return false
		}
	}
	return true
}
