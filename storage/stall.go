package storage

import (
	"sync/atomic"
	"time"
)

// level0Busy is the number of level 0 tables at which writes are rejected. The memtables that wait
// to be flushed may soon raise the number to level0Stall, and a commit would then block until
// compactions have caught up.
const level0Busy = level0Stall - memTables - 2

// tableState is a sample of the tables, which is used to detect the progress of compactions.
//
// With the constants in badger.go, level 0 has these thresholds:
//
//	20 tables   a compaction starts
//	36 tables   writes are rejected with ErrBusy (level0Busy)
//	40 tables   flushes stop, and commits block once all memtables are full
type tableState struct {
	level0 int
	bytes  int64 // total size of the tables; measured only around a stall
}

// checkLevel0 makes the queue reject writes if level 0 has at least level0Busy tables, and accept
// them otherwise. It returns the number of tables in level 0.
func (s *Store) checkLevel0() int {
	n := s.db.Levels()[0].NumTables
	s.queue.setStalled(n >= level0Busy)
	return n
}

// trackCompactionProgress samples the tables, and restarts s.sinceCompactionProgress if level 0 is
// stalled and the tables have changed. While compactions make progress, a blocked commit does not
// indicate a hung disk. last is the result of the previous call. trackCompactionProgress also calls
// checkLevel0, which may make the queue reject or accept writes.
func (s *Store) trackCompactionProgress(last tableState) tableState {
	now := tableState{level0: s.checkLevel0()}
	if max(now.level0, last.level0) < level0Stall {
		// No commit is waiting for a compaction, so there is no need to read the directory.
		return now
	}
	var err error
	if now.bytes, err = tableFilesSize(s.cfg.Dir); err != nil {
		s.log.Warn("could not check the progress of compactions", "err", err)
		return last
	}
	if now != last {
		// A compaction has written or deleted a table since the last sample.
		s.sinceCompactionProgress.start(s.openedAt)
	}
	return now
}

// timeWithoutProgress returns how long the committer or the batch writer has been busy with its
// current work, counting only the time since compactions last made progress during a stall. It
// returns 0 if both are idle.
func (s *Store) timeWithoutProgress() time.Duration {
	took := max(s.applying.elapsed(s.openedAt), s.committing.elapsed(s.openedAt))
	if s.sinceCompactionProgress.since.Load() == 0 {
		return took
	}
	// For example, if a commit has waited for 40 s but a compaction finished 3 s ago, the disk is
	// working and the result is 3 s.
	return min(took, s.sinceCompactionProgress.elapsed(s.openedAt))
}

// stopwatch measures how long a goroutine has been doing work that may hang. Other goroutines may
// read it. It uses the monotonic clock, because a jump of the wall clock must not fail every busy
// store. All calls must pass the same reference time as zero.
type stopwatch struct {
	since atomic.Int64 // start time in nanoseconds after Store.openedAt, plus 1; 0 while stopped
}

// start starts or restarts the stopwatch at the current time. zero is the fixed reference time,
// which elapsed must also receive.
func (w *stopwatch) start(zero time.Time) { w.since.Store(int64(time.Since(zero)) + 1) }

func (w *stopwatch) stop() { w.since.Store(0) }

// elapsed returns the time since start, or 0 if the stopwatch is stopped.
func (w *stopwatch) elapsed(zero time.Time) time.Duration {
	since := w.since.Load()
	if since == 0 {
		return 0
	}
	return time.Since(zero) - time.Duration(since) + 1
}
