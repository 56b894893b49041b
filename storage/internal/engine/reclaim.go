package engine

import (
	"context"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/humanize"
	"cartwheel/storage/internal/lsm"
)

// A write or a delete only adds an entry to Badger's memtable. The space of the old record is freed
// when compactions have moved the new entry down to the old record's level. Badger compacts only
// levels that are full. The store therefore counts the bytes that it has replaced, and runs a round
// of manual compactions when the counts are high (docs/design/storage.md#compaction-after-deletes).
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
	// ObsoleteStep new obsolete bytes.
	quietIntervals = 6
	// The stored count of obsolete bytes is rounded up to a multiple of ObsoleteStep, so that few
	// commits have to update it.
	ObsoleteStep = 256 << 10
	// A table in the last level is rewritten if more than 1/retainedDivisor of it consists of old
	// versions that were retained for readers.
	retainedDivisor = 16
	// These metadata entries preserve the counters across a restart.
	deletedBytesKey, ObsoleteBytesKey = "deleted", "stale"
)

// AddDeletedBytes adds n to the counter of deleted bytes, both in memory and in the current
// transaction.
func (w *Batch) AddDeletedBytes(n int64) error {
	return w.PutMetadata(deletedBytesKey, uint64(w.e.DeletedBytes.Add(n)))
}

// AddObsoleteBytes adds n to the counter of obsolete bytes. It updates the stored counter in the
// current transaction only if the rounded value changes. The stored value is never below the real
// one.
func (w *Batch) AddObsoleteBytes(n int64) error {
	roundUp := func(n int64) int64 { return (n + ObsoleteStep - 1) / ObsoleteStep * ObsoleteStep }
	if now := w.e.ObsoleteBytes.Add(n); roundUp(now) != roundUp(now-n) {
		return w.PutMetadata(ObsoleteBytesKey, uint64(roundUp(now)))
	}
	return nil
}

// forgetFreedBytes lowers the counters by n bytes of dropped records that an ingestion has removed
// from the tables. Otherwise a round would rewrite all tables for space that is already free.
func (w *Batch) forgetFreedBytes(n int64) error {
	if w.e.Reclaiming.Load() { // The round will subtract those bytes at its end.
		return nil
	}

	if err := w.AddObsoleteBytes(-min(n, w.e.ObsoleteBytes.Load())); err != nil {
		return err
	}
	return w.AddDeletedBytes(-min(n, w.e.DeletedBytes.Load()))
}

// LoadCounters initializes the counters from the database. If the entry for the obsolete bytes is
// corrupt, or an older version did not write it, all tables count as obsolete, and that value is
// stored through w.
func (e *Engine) LoadCounters(txn Snapshot, w *Batch) error {
	// A corrupt counter only delays the reclaiming of some space.
	if deleted, known, _ := txn.ReadMetadata(deletedBytesKey); known {
		e.DeletedBytes.Store(int64(deleted))
	}
	obsolete, known, _ := txn.ReadMetadata(ObsoleteBytesKey)
	if known {
		e.ObsoleteBytes.Store(int64(obsolete))
		return nil
	}
	e.ObsoleteBytes.Store(e.TableBytes.Load())
	return w.PutMetadata(ObsoleteBytesKey, uint64(e.ObsoleteBytes.Load()))
}

// needsReclaim reports whether deletes should trigger a reclaim round. That is the case when the
// deleted bytes are a large enough part of the tables and have nearly stopped growing. before is
// their count at the previous check. All arguments are in bytes.
func needsReclaim(deleted, before, tables, memTable int64) bool {
	return deleted >= max(memTable, tables/deletedDivisor) && deleted-before <= deleted/growthDivisor
}

// RunReclaimer is a monitor goroutine that reclaims the space of deleted and overwritten records,
// until the store closes or fails. It does nothing without the Badger patches.
func (e *Engine) RunReclaimer() {
	if !e.CanReclaim() {
		return
	}
	for quiet := 0; ; {
		deletedBefore, obsoleteBefore := e.DeletedBytes.Load(), e.ObsoleteBytes.Load()
		for range reclaimInterval / MonitorInterval {
			if !e.sleepAndRelieveDisk() {
				return
			}
		}
		deleted, stale, tables := e.DeletedBytes.Load(), e.ObsoleteBytes.Load(), e.TableBytes.Load()
		if quiet++; stale-obsoleteBefore > ObsoleteStep {
			quiet = 0
		}
		if deleted < deletedBefore { // Ingestions are replacing dropped records, and may free the rest too.
			continue
		}
		if needsReclaim(deleted, deletedBefore, tables, e.MemTableBytes) ||
			quiet >= quietIntervals && stale >= max(2*mib, tables/obsoleteDivisor) {
			e.ReclaimSpace()
			quiet = 0
		}
		e.compactForLists()
	}
}

// sleepAndRelieveDisk sleeps for MonitorInterval, and then does the work that is urgent on a full
// disk. It splits wide tables if a compaction was vetoed, and runs a reclaim round if the store is
// in read-only mode and needs one, or if a deletion waits for one.
// It returns false if the store is closed or has failed.
func (e *Engine) sleepAndRelieveDisk() bool {
	before := e.ObsoleteBytes.Load()
	if !e.Sleep(MonitorInterval) {
		return false
	}
	if e.compactions.vetoed.Swap(false) {
		e.splitWideTables()
	}
	if e.IsReclaimWanted.Load() || e.LowOnSpace() != nil && needsUrgentReclaim(e.ObsoleteBytes.Load(), before) {
		e.ReclaimSpace()
	}
	return true
}

// needsUrgentReclaim reports whether a store in read-only mode should start a reclaim round.
// obsolete and before are the obsolete bytes now and one second ago. Even a small amount is worth a
// round once it has nearly stopped growing. It also stops growing when deletes have used up their
// part of the reserve.
func needsUrgentReclaim(obsolete, before int64) bool {
	return obsolete >= ObsoleteStep && obsolete-before <= obsolete/growthDivisor
}

// ReclaimSpace runs one reclaim round, which compacts all existing entries down to the last level.
// It lowers the counters only at the end, so an interrupted round is repeated after a restart.
// ReclaimSpace blocks, and also flushes the memtable and rewrites the tables that retain many old
// versions.
func (e *Engine) ReclaimSpace() {
	e.Reclaiming.Store(true)
	defer e.Reclaiming.Store(false)
	defer e.IsReclaimWanted.Store(false)
	var deleted, stale int64
	// Read the counters between two batches, when everything that they include has been committed.
	begin := func(*Batch) error {
		deleted, stale = e.DeletedBytes.Load(), e.ObsoleteBytes.Load()
		return nil
	}
	end := func(w *Batch) error {
		if err := w.AddObsoleteBytes(-stale); err != nil {
			return err
		}
		return w.AddDeletedBytes(-deleted)
	}
	if e.BetweenBatches(begin) && e.compactToLastLevel() && e.rewriteRetainedVersions() && e.BetweenBatches(end) {
		e.Reclaims.Add(1)
		e.Log.Info("reclaimed the disk space of deleted and overwritten records", "records", humanize.Bytes(stale))
	}
}

// compactToLastLevel flushes the memtable and compacts all entries that exist now down to the last
// level. It returns false if the store closes or fails first, or if the disk has no space for the
// flush. compactToLastLevel first waits for the current readers, and splits wide tables if a
// compaction is vetoed.
func (e *Engine) compactToLastLevel() bool {
	// Wait for older readers, because a compaction retains the versions that they can see.
	_, now := e.Snapshots.TimestampRange()
	if !e.SleepWhile(func() bool { oldest, _ := e.Snapshots.TimestampRange(); return oldest < now }) {
		return false
	}
	// If the flush filled level 0, Badger would start its own, unthrottled compaction.
	if e.db.Levels()[0].NumTables == lsm.Level0Tables-1 {
		e.RunCompaction(context.Background(), 0, 0)
	}
	// The flush's commit also informs Badger that the older readers have finished.
	if !e.FlushMemTable() {
		return false
	}
	_, flushed := e.Snapshots.TimestampRange()
	early := func(t badger.TableInfo) bool { return t.Level == 0 && t.MaxVersion <= flushed }
	for level := range len(e.db.Levels()) - 1 {
		tables := func() int { return e.db.Levels()[level].NumTables }
		// Ignore tables that are added later. Otherwise a round would never finish under load.
		for left := tables(); left > 0; left = min(left, tables()) {
			if e.RunCompaction(context.Background(), level, 0) {
				left--
				// One compaction takes many level 0 tables. Stop when the old tables are gone,
				// because each further compaction would rewrite the next level.
				if level == 0 && !slices.ContainsFunc(e.db.Tables(), early) {
					break
				}
				continue
			}
			if e.compactions.vetoed.Swap(false) {
				before := tables()
				e.splitWideTables()
				left += max(0, tables()-before)
			}
			if !e.Sleep(MonitorInterval) {
				return false
			}
		}
	}
	return true
}

// rewriteRetainedVersions rewrites the tables of the last level that contain many old versions,
// which were retained because a reader needed them. No entry in a higher level would cause a
// compaction of those tables. It returns false if the store closes or fails first.
func (e *Engine) rewriteRetainedVersions() bool {
	last := len(e.db.Levels()) - 1
	for _, t := range e.db.Tables() {
		waits := func() bool { return e.HasTable(t.ID) && !e.RunCompaction(context.Background(), last, t.ID) }
		if t.Level == last && t.StaleDataSize > t.OnDiskSize/retainedDivisor && !e.SleepWhile(waits) {
			return false
		}
	}
	return true
}
