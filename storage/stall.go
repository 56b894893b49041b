package storage

import (
	"sync/atomic"
	"time"
)

// level0Busy is the number of tables in level 0 from which on writes are refused. The memtables
// that wait for their flush may soon make them level0Stall, and then a commit would wait until
// compactions have caught up.
const level0Busy = level0Stall - memTables - 2

// tableState is the state of the tables at one moment.
//
// What happens as level 0 fills up, with the numbers of badger.go:
//
//	20 tables   a compaction begins
//	36 tables   writes are refused with ErrBusy (level0Busy)
//	40 tables   flushes stop, and a commit would wait as soon as all memtables are full
type tableState struct {
	level0 int
	bytes  int64 // of all tables; only measured around a stall
}

// checkLevel0 refuses writes while compactions are far behind. It returns the number of tables in
// level 0.
func (s *Store) checkLevel0() int {
	n := s.db.Levels()[0].NumTables
	s.queue.refuseWrites(n >= level0Busy)
	return n
}

// followStall notices whether compactions make progress while commits may have to wait for them. As
// long as they do, a commit that waits is no sign of a disk that hangs. last is what the previous
// call returned.
func (s *Store) followStall(last tableState) tableState {
	now := tableState{level0: s.checkLevel0()}
	if max(now.level0, last.level0) < level0Stall {
		// No commit waits for a compaction, so there is no need to read the directory.
		return now
	}
	var err error
	if now.bytes, err = tableFiles(s.cfg.Dir); err != nil {
		s.log.Warn("could not check the progress of compactions", "err", err)
		return last
	}
	if now != last {
		// A compaction has written or deleted a table since the last look.
		s.progress.start(s.opened)
	}
	return now
}

// busyFor returns for how long the committer or the batch writer has been at its present work without
// any progress of compactions; 0 if both are idle.
func (s *Store) busyFor() time.Duration {
	took := max(s.applying.running(s.opened), s.committing.running(s.opened))
	if s.progress.since.Load() == 0 {
		return took
	}
	// Example: a commit has waited for 40 s, and the last compaction ended 3 s ago. The disk works,
	// so this is 3 s of no progress.
	return min(took, s.progress.running(s.opened))
}

// stopwatch measures how long a goroutine has been at work that may hang; others read it. It uses
// the monotonic clock: a wall clock that is set forward must not fail every store under load.
type stopwatch struct {
	since atomic.Int64 // start in nanoseconds after Store.opened, plus 1; 0 while stopped
}

func (w *stopwatch) start(zero time.Time) { w.since.Store(int64(time.Since(zero)) + 1) }

func (w *stopwatch) stop() { w.since.Store(0) }

func (w *stopwatch) running(zero time.Time) time.Duration {
	since := w.since.Load()
	if since == 0 {
		return 0
	}
	return time.Since(zero) - time.Duration(since) + 1
}
