package storage

import (
	"context"
	"slices"
	"time"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// A write or a delete only adds an entry to Badger's memtable. The space of the old record is freed
// when compactions have moved the new entry down to the old record's level. Badger compacts only
// levels that are full. The store therefore counts the bytes that it has replaced, and runs a round
// of manual compactions when the counts are high (docs/decisions/0027).
//
//	counter    includes                         triggers a round
//	obsolete   overwritten and deleted bytes    only when idle, because further writes fill levels
//	deleted    only the deleted bytes           also under load, because delete markers fill no level
const (
	// reclaimInterval is how often the store checks the counters.
	reclaimInterval = 10 * time.Second
	// A round may rewrite all tables, so it waits until 1/deletedDivisor of their bytes are deleted
	// or 1/obsoleteDivisor are obsolete.
	deletedDivisor, obsoleteDivisor = 8, 5
	// A round also waits while the deleted bytes grow by more than 1/growthDivisor between two
	// checks.
	growthDivisor = 16
	// The store counts as idle after quietIntervals consecutive checks that each found at most
	// obsoleteStep new obsolete bytes.
	quietIntervals = 6
	// The stored count of obsolete bytes is rounded up to a multiple of obsoleteStep, so that few
	// commits have to update it.
	obsoleteStep = 256 << 10
	// A table in the last level is rewritten if more than 1/retainedDivisor of it consists of old
	// versions that were retained for readers.
	retainedDivisor = 16
	// These metadata entries preserve the counters across a restart.
	deletedBytesKey, obsoleteBytesKey = "deleted", "stale"
)

// bytesFreedByDelete returns by how many bytes the written record r has shrunk, if r was dropped or
// now contains only tombstones. Otherwise it returns 0.
func bytesFreedByDelete(r *batchRecord) int64 {
	switch o := r.record.Object; {
	case r.before.size == 0, slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted }):
		return 0
	case o.Missing():
		return int64(r.before.databaseBytes() + keyBytes(r.key))
	}
	return int64(max(0, r.before.databaseBytes()-r.after.databaseBytes()))
}

// addDeletedBytes adds n to the counter of deleted bytes, both in memory and in the current
// transaction.
func (w *writer) addDeletedBytes(n int64) error {
	return putMetadata(w, deletedBytesKey, uint64(w.s.deletedBytes.Add(n)))
}

// bytesMadeObsolete returns how many bytes become obsolete when r is written. These are the old
// record and, for a drop, the delete marker.
func bytesMadeObsolete(r *batchRecord) int64 {
	if r.before.size == 0 {
		return 0
	}
	entry := keyBytes(r.key) + entryOverheadBytes
	if r.record.Object.Missing() {
		entry *= 2
	}
	return int64(r.before.databaseBytes() + entry)
}

// addObsoleteBytes adds n to the counter of obsolete bytes. It updates the stored counter in the
// current transaction only if the rounded value changes. The stored value is never below the real
// one.
func (w *writer) addObsoleteBytes(n int64) error {
	roundUp := func(n int64) int64 { return (n + obsoleteStep - 1) / obsoleteStep * obsoleteStep }
	if now := w.s.obsoleteBytes.Add(n); roundUp(now) != roundUp(now-n) {
		return putMetadata(w, obsoleteBytesKey, uint64(roundUp(now)))
	}
	return nil
}

// loadObsoleteBytes initializes the counter of obsolete bytes from the database. If the entry is
// corrupt, or an older version did not write it, all tables count as obsolete, and that value is
// stored through w.
func (s *Store) loadObsoleteBytes(txn *badger.Txn, w *writer) error {
	obsolete, known, _ := readMetadata(txn, obsoleteBytesKey)
	if known {
		s.obsoleteBytes.Store(int64(obsolete))
		return nil
	}
	s.obsoleteBytes.Store(s.tableBytes.Load())
	return putMetadata(w, obsoleteBytesKey, uint64(s.obsoleteBytes.Load()))
}

// needsReclaim reports whether deletes should trigger a reclaim round. That is the case when the
// deleted bytes are a large enough part of the tables and have nearly stopped growing. before is
// their count at the previous check. All arguments are in bytes.
func needsReclaim(deleted, before, tables, memTable int64) bool {
	return deleted >= max(memTable, tables/deletedDivisor) && deleted-before <= deleted/growthDivisor
}

// runReclaimer is a monitor goroutine that reclaims the space of deleted and overwritten records,
// until the store closes or fails. It does nothing without the Badger patches.
func (s *Store) runReclaimer() {
	db, ok := any(s.db).(patchedDB)
	if !ok {
		return
	}
	for quiet := 0; ; {
		deletedBefore, obsoleteBefore := s.deletedBytes.Load(), s.obsoleteBytes.Load()
		for range reclaimInterval / monitorInterval {
			if !s.sleepAndRelieveDisk(db) {
				return
			}
		}
		deleted, stale, tables := s.deletedBytes.Load(), s.obsoleteBytes.Load(), s.tableBytes.Load()
		if quiet++; stale-obsoleteBefore > obsoleteStep {
			quiet = 0
		}
		if needsReclaim(deleted, deletedBefore, tables, s.cfg.MemTableBytes) ||
			quiet >= quietIntervals && stale >= max(2*mib, tables/obsoleteDivisor) {
			s.reclaimSpace(db)
			quiet = 0
		}
	}
}

// sleepAndRelieveDisk sleeps for monitorInterval, and then does the work that is urgent on a full
// disk. It splits wide tables if a compaction was vetoed, and runs a reclaim round if the store is
// in read-only mode and needs one, or if a deletion waits for one.
// It returns false if the store is closed or has failed.
func (s *Store) sleepAndRelieveDisk(db patchedDB) bool {
	before := s.obsoleteBytes.Load()
	if !s.sleep(monitorInterval) {
		return false
	}
	if s.compactions.vetoed.Swap(false) {
		s.splitWideTables(db)
	}
	if s.isReclaimWanted.Load() || s.lowSpace.Load() != nil && needsUrgentReclaim(s.obsoleteBytes.Load(), before) {
		s.reclaimSpace(db)
	}
	return true
}

// needsUrgentReclaim reports whether a store in read-only mode should start a reclaim round.
// obsolete and before are the obsolete bytes now and one second ago. Even a small amount is worth a
// round once it has nearly stopped growing. It also stops growing when deletes have used up their
// part of the reserve.
func needsUrgentReclaim(obsolete, before int64) bool {
	return obsolete >= obsoleteStep && obsolete-before <= obsolete/growthDivisor
}

// reclaimSpace runs one reclaim round, which compacts all existing entries down to the last level.
// It lowers the counters only at the end, so an interrupted round is repeated after a restart.
// reclaimSpace blocks, and also flushes the memtable and rewrites the tables that retain many old
// versions.
func (s *Store) reclaimSpace(db patchedDB) {
	s.reclaiming.Store(true)
	defer s.reclaiming.Store(false)
	defer s.isReclaimWanted.Store(false)
	var deleted, stale int64
	// Read the counters between two batches, when everything that they include has been committed.
	begin := func(*writer) error {
		deleted, stale = s.deletedBytes.Load(), s.obsoleteBytes.Load()
		return nil
	}
	end := func(w *writer) error {
		if err := w.addObsoleteBytes(-stale); err != nil {
			return err
		}
		return w.addDeletedBytes(-deleted)
	}
	if s.commitBetweenBatches(begin) && s.compactToLastLevel(db) && s.rewriteRetainedVersions(db) && s.commitBetweenBatches(end) {
		s.stats.reclaims.Add(1)
		s.log.Info("reclaimed the disk space of deleted and overwritten records", "records", megabytes(stale))
	}
}

// compactToLastLevel flushes the memtable and compacts all entries that exist now down to the last
// level. It returns false if the store closes or fails first, or if the disk has no space for the
// flush. compactToLastLevel first waits for the current readers, and splits wide tables if a
// compaction is vetoed.
func (s *Store) compactToLastLevel(db patchedDB) bool {
	// Wait for older readers, because a compaction retains the versions that they can see.
	_, now := s.snapshots.timestampRange()
	if !s.sleepWhile(func() bool { oldest, _ := s.snapshots.timestampRange(); return oldest < now }) {
		return false
	}
	// If the flush filled level 0, Badger would start its own, unthrottled compaction.
	if s.db.Levels()[0].NumTables == level0Tables-1 {
		s.runCompaction(context.Background(), db, 0, 0)
	}
	// The flush's commit also informs Badger that the older readers have finished.
	if !s.flushMemTable(db) {
		return false
	}
	_, flushed := s.snapshots.timestampRange()
	early := func(t badger.TableInfo) bool { return t.Level == 0 && t.MaxVersion <= flushed }
	for level := range len(s.db.Levels()) - 1 {
		tables := func() int { return s.db.Levels()[level].NumTables }
		// Ignore tables that are added later. Otherwise a round would never finish under load.
		for left := tables(); left > 0; left = min(left, tables()) {
			if s.runCompaction(context.Background(), db, level, 0) {
				left--
				// One compaction takes many level 0 tables. Stop when the old tables are gone,
				// because each further compaction would rewrite the next level.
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
			if !s.sleep(monitorInterval) {
				return false
			}
		}
	}
	return true
}

// rewriteRetainedVersions rewrites the tables of the last level that contain many old versions,
// which were retained because a reader needed them. No entry in a higher level would cause a
// compaction of those tables. It returns false if the store closes or fails first.
func (s *Store) rewriteRetainedVersions(db patchedDB) bool {
	last := len(s.db.Levels()) - 1
	for _, t := range s.db.Tables() {
		waits := func() bool { return s.hasTable(t.ID) && !s.runCompaction(context.Background(), db, last, t.ID) }
		if t.Level == last && t.StaleDataSize > t.OnDiskSize/retainedDivisor && !s.sleepWhile(waits) {
			return false
		}
	}
	return true
}

// commitBetweenBatches makes the batch writer call add and commit the added entries between two
// batches. It waits, and reports whether the commit succeeded. If the disk has too little space, it
// returns false immediately. An error from add or from the commit fails the store.
func (s *Store) commitBetweenBatches(add func(*writer) error) bool {
	if !s.canFlush() {
		return false
	}
	done := make(chan bool, 1)
	// Poll for a failure of the store, because the batch writer never responds if the disk hangs.
	for tasks := s.tasks; s.Failed() == nil; {
		select {
		case tasks <- func() { done <- s.commitStandalone(add) }:
			tasks = nil
		case ok := <-done:
			return ok
		case <-s.stopMonitors:
			return false
		case <-time.After(monitorInterval):
		}
	}
	return false
}

// commitStandalone calls add and commits the added entries outside any batch. It reports whether
// that succeeded, and an error fails the store. It must run on the batch writer's goroutine, or
// during Open.
func (s *Store) commitStandalone(add func(*writer) error) bool {
	if s.Failed() != nil {
		return false
	}
	s.committing.start(s.openedAt)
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

// sleep waits for d, or until the store closes. It returns false if the store is closed or has
// failed.
func (s *Store) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return s.Failed() == nil
	case <-s.stopMonitors:
		return false
	}
}

// sleepWhile polls holds every monitorInterval until it returns false. sleepWhile returns false if
// the store closes or fails first.
func (s *Store) sleepWhile(holds func() bool) bool {
	for holds() {
		if !s.sleep(monitorInterval) {
			return false
		}
	}
	return true
}
