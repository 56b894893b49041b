package storage

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// compactor is how the mended Badger takes wishes of the store (internal/devtools/badgerpatch). No method blocks.
type compactor interface {
	// FlushSoon lets the next commit begin a new memtable.
	FlushSoon()
	// Flushing reports whether a memtable is on its way to level 0.
	Flushing() bool
	// MemTableBytes returns the size of the data that is not in tables yet.
	MemTableBytes() int64
	// CompactSoon asks for one compaction of the oldest tables of a level. Below level 0, a table other
	// than 0 is rewritten in its place instead. pace gets the size of each entry, and may wait. The answer
	// is false if another compaction has these tables, or if this one would read more than room bytes.
	CompactSoon(level int, table uint64, room int64, pace func(int)) <-chan bool
}

// While the store is in use, a compaction that it asked for rests after each paceBytes: it reads 4 MiB
// per second at most. Rests between whole compactions would not do, as one can take seconds.
const (
	paceBytes = 32 << 10
	paceRest  = 8 * time.Millisecond
	// paceEntry is what an entry counts beside its bytes: small ones cost the processor nearly as much as large ones.
	paceEntry = 128
	// inUseFor is how long the store counts as in use after an operation.
	inUseFor = time.Second
	// With level0Hurry tables in level 0 there is no rest: they may wait for this compaction, and soon writes
	// would be refused. A compaction that begins with a nearly full level 0 still has some flushes of time.
	level0Hurry = level0Tables + 3
)

// flush turns the memtable into a table. It returns false if the store is closed or fails first, or if
// the disk has no room for the table.
func (s *Store) flush(db compactor) bool {
	return s.commitBetweenBatches(func(w *writer) error {
		db.FlushSoon()
		return w.countDeleted(0)
	}) && s.pauseWhile(func() bool { return db.Flushing() && s.canFlush() }) && s.canFlush()
}

// compact waits for one compaction (see CompactSoon), and reports whether it was made.
func (s *Store) compact(ctx context.Context, db compactor, level int, table uint64) bool {
	select {
	case s.compacting <- struct{}{}:
		defer func() { <-s.compacting }()
	case <-ctx.Done():
		return false
	}
	if s.Failed() != nil {
		return false
	}
	select {
	// startCompaction decides whether the disk has room, as it does for Badger's own compactions.
	case done := <-db.CompactSoon(level, table, math.MaxInt64, s.pacer()):
		return done
	case <-s.stopGuard:
	case <-ctx.Done():
	}
	return false
}

// pacer returns the pace of one compaction.
func (s *Store) pacer() func(int) {
	operations := func() int64 { return s.stats.gets.Load() + s.stats.batches.Load() }
	var used time.Time
	read, seen := 0, operations()
	return func(n int) {
		if read += n + paceEntry; read < paceBytes {
			return
		}
		if now := operations(); now != seen {
			seen, used = now, time.Now()
		}
		// In read-only mode clients wait for the space, so the compaction runs at full speed.
		if time.Since(used) < inUseFor && s.lowSpace.Load() == nil && s.db.Levels()[0].NumTables < level0Hurry {
			s.pause(paceRest * time.Duration(read) / paceBytes)
		}
		read = 0
	}
}

// hasTable reports whether no compaction has replaced a table yet.
func (s *Store) hasTable(id uint64) bool {
	return slices.ContainsFunc(s.db.Tables(), func(t badger.TableInfo) bool { return t.ID == id })
}
