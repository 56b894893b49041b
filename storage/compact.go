package storage

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// patchedDB lists the methods that Cartwheel's patches add to badger.DB (see
// internal/devtools/badgerpatch). None of them blocks.
type patchedDB interface {
	// FlushSoon makes the next commit start a new memtable.
	FlushSoon()
	// Flushing reports whether a memtable is being flushed or waits to be flushed to level 0.
	Flushing() bool
	// MemTableBytes returns the size of the data that is not in tables yet.
	MemTableBytes() int64
	// CompactSoon requests one compaction of the oldest tables of a level. For a level other than
	// 0, a nonzero table id requests that this table be rewritten in place instead. pace is called
	// with the size of each entry, and may sleep. The result is false if another compaction is
	// using the tables, or if the compaction would read more than room bytes.
	CompactSoon(level int, table uint64, room int64, pace func(int)) <-chan bool
}

// While the store is serving requests, a manual compaction sleeps for throttleDelay after every
// throttleBytes, which limits it to 4 MiB per second. Sleeping between compactions would not be
// enough, because one compaction can take seconds.
const (
	throttleBytes = 32 << 10
	throttleDelay = 8 * time.Millisecond
	// throttleEntryBytes is added to the size of each entry, because a small entry costs nearly as
	// much CPU time as a large one.
	throttleEntryBytes = 128
	// activityWindow is how long after its last operation the store still counts as serving
	// requests.
	activityWindow = time.Second
	// level0Unthrottled is the number of level 0 tables at which throttling stops. Those tables may
	// be waiting for the manual compaction, and writes would soon be rejected. The margin gives a
	// compaction that starts with a nearly full level 0 the time of a few flushes.
	level0Unthrottled = level0Tables + 3
)

// flushMemTable flushes the active memtable to a table and waits for the flush. It returns false if
// the store closes or fails first, or if the disk has no space for the table.
func (s *Store) flushMemTable(db patchedDB) bool {
	return s.commitBetweenBatches(func(w *writer) error {
		db.FlushSoon()
		return w.addDeletedBytes(0)
	}) && s.sleepWhile(func() bool { return db.Flushing() && s.canFlush() }) && s.canFlush()
}

// runCompaction requests one manual compaction (see patchedDB.CompactSoon), waits for it, and
// reports whether it ran. It returns false early if ctx is canceled, or if the store closes or has
// failed.
func (s *Store) runCompaction(ctx context.Context, db patchedDB, level int, table uint64) bool {
	select {
	case s.compactionSem <- struct{}{}:
		defer func() { <-s.compactionSem }()
	case <-ctx.Done():
		return false
	}
	if s.Failed() != nil {
		return false
	}
	select {
	// Pass no size limit, because startCompaction checks the disk space, as it does for Badger's
	// own compactions.
	case done := <-db.CompactSoon(level, table, math.MaxInt64, s.newCompactionThrottle()):
		return done
	case <-s.stopMonitors:
	case <-ctx.Done():
	}
	return false
}

// newCompactionThrottle returns the pace function for one manual compaction. The function takes the
// size of each entry, and sleeps to limit the compaction's rate while the store is serving
// requests.
func (s *Store) newCompactionThrottle() func(int) {
	operations := func() int64 { return s.stats.gets.Load() + s.stats.batches.Load() }
	var used time.Time
	read, seen := 0, operations()
	return func(n int) {
		if read += n + throttleEntryBytes; read < throttleBytes {
			return
		}
		if now := operations(); now != seen {
			seen, used = now, time.Now()
		}
		// In read-only mode, clients are waiting for the space, so the compaction runs at full
		// speed.
		if time.Since(used) < activityWindow && s.lowSpace.Load() == nil && s.db.Levels()[0].NumTables < level0Unthrottled {
			s.sleep(throttleDelay * time.Duration(read) / throttleBytes)
		}
		read = 0
	}
}

// hasTable reports whether the table with this id still exists, which means that no compaction has
// replaced it.
func (s *Store) hasTable(id uint64) bool {
	return slices.ContainsFunc(s.db.Tables(), func(t badger.TableInfo) bool { return t.ID == id })
}
