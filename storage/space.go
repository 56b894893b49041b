package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"cartwheel/storage/internal/disk"
)

// Badger writes its logs through sparse memory-mapped files. When the disk is full such a write
// is no error but a SIGBUS, which ends the process. So the store stops taking writes while
// there is still room for everything that Badger may write on its own:
//
//   - the log pages of one transaction;
//   - one table that is being flushed. The logs of all memtables are on the disk already, and each
//     is freed when its table is complete, so flushing many needs no more room than flushing one;
//   - the output of the compactions under way, which exists beside their input until it is
//     complete: see compactionRoom.
//
// Logs need no more: a transaction takes the pages that it touches, and each transaction checks the
// space first.

// tableRoom is what the table of one memtable takes on disk. Badger fills a memtable up to one
// transaction beyond its size; index and bloom filter add a few percent.
func tableRoom(memTableBytes int64) int64 { return largestMemTable(memTableBytes) * 5 / 4 }

// compactionRoom is what compactions may need beside the given bytes of tables. Compactions that
// run at once have distinct inputs and no more output than input, so a small database needs at most
// its own size. A large one is compacted in parts:
//
//   - level 0 into the base level: level 0 (which stalls at level0Stall tables) and as much again
//     in the base level, which may hold twice its size by then;
//   - one table of a level with the tables below that it overlaps. As levels are ten times larger
//     and tables twice larger, these are five on average; 20 are assumed, for each compactor.
//
// The first bound is exact. The second is generous but not proven: the keys may be such that one
// table overlaps a whole level.
func compactionRoom(tables, memTableBytes int64) int64 {
	const overlap = 20
	lowest, baseLevel := tableBytes(memTableBytes), levelBytes(memTableBytes)
	for size := tables; size > baseLevel; size /= levelMultiplier {
		// Each further level is ten times larger, and its tables are twice as large.
		lowest *= tableMultiplier
	}
	parts := 2*level0Stall*tableRoom(memTableBytes) + baseLevel + compactors*(1+overlap)*lowest
	return min(tables, parts)
}

// floorFor returns the free space at which the store stops writing, for tables of this size.
func (s *Store) floorFor(tables int64) int64 { return s.roomFor(tables, s.cfg.MemTableBytes) }

// roomFor is floorFor for memtables of another size.
//
// An empty store with memtables of 8 MiB needs 76 MiB: 1 for the transaction, 15 for the flush, and
// 60 for compactions of the four tables that the memtables may become.
func (s *Store) roomFor(tables, memTable int64) int64 {
	unflushed := (memTables + 2) * tableRoom(memTable)
	room := s.limits.txnBytes*5/4 + tableRoom(memTable) + compactionRoom(tables+unflushed, memTable)
	return max(room, s.cfg.MinFreeBytes)
}

// floor returns the present floor. Measuring the tables costs more than a transaction, so they are
// measured once a second, and the bytes written since then count as if they were tables.
func (s *Store) floor() int64 { return s.floorFor(s.tables.Load() + s.unmeasured.Load()) }

// measureTables asks Badger for the size of all tables. The database must be open.
func (s *Store) measureTables() {
	// Taken before the measurement. What is written meanwhile may count twice, and never not at
	// all.
	written := s.unmeasured.Load()
	var n int64
	for _, level := range s.db.Levels() {
		n += level.Size
	}
	s.tables.Store(n)
	s.unmeasured.Add(-written)
}

// checkSpace returns an error if the free space is below the floor, or cannot be known.
func (s *Store) checkSpace() error { return s.checkSpaceFor(s.floor()) }

func (s *Store) checkSpaceFor(floor int64) error {
	free, err := s.hooks.free(s.cfg.Dir)
	if err != nil {
		return fmt.Errorf("ask for the free space of %s: %w", s.cfg.Dir, err)
	}
	if free < floor {
		return fmt.Errorf("the disk of %s has %s free and the database needs up to %s to come to rest; free some space",
			s.cfg.Dir, megabytes(free), megabytes(floor))
	}
	return nil
}

// checkRoomToStart is checkSpace for a database that is not open yet. Opening it replays logs,
// flushes and compacts at once.
func (s *Store) checkRoomToStart() error {
	tables, err := tableFiles(s.cfg.Dir)
	if err != nil {
		return err
	}
	// The database is not open, so the files are measured, and not Badger's levels.
	s.tables.Store(tables)
	if err := s.checkSpace(); err != nil {
		return fmt.Errorf("storage: refuses to start: %w", err)
	}
	return nil
}

// roomToClose returns an error if a fenced store has too little disk space for Badger's last flush.
func (s *Store) roomToClose() error {
	free, err := s.hooks.free(s.cfg.Dir)
	if err != nil {
		return fmt.Errorf("ask for the free space of %s: %w", s.cfg.Dir, err)
	}
	// A store that is not fenced has at least its floor, which is more than this.
	if need := (memTables + 2) * tableRoom(s.cfg.MemTableBytes); free < need && s.Fenced() != nil {
		return fmt.Errorf("storage: the disk of %s has %s free, too little to write the last table; "+
			"the database is left as after a crash", s.cfg.Dir, megabytes(free))
	}
	return nil
}

// tableFiles returns the size of the table files in dir.
func tableFiles(dir string) (int64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, fmt.Errorf("read database directory: %w", err)
	}
	var n int64
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), disk.TableSuffix) {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) { // a compaction has just deleted it
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("read database directory: %w", err)
		}
		n += info.Size()
	}
	return n, nil
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/mib) }
