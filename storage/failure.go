package storage

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cartwheel/storage/internal/engine"
)

// hungCloseWait is how long Close waits for a hung commit beyond CommitTimeout.
const hungCloseWait = 5 * time.Second

// markFailed rejects all writes until the process restarts, and fails the queued operations. The
// committer fails the operations that are already in a batch.
//
//	cause                                     detected by
//	a commit or a sync fails                  the batch writer or the blob writer
//	Badger logs an error                      ReportFailure, which passes it to watchCommits
//	an unpatched compaction fails             the audit, through ReportFailure
//	a blob file cannot be opened              its reader (see blob.ErrInaccessible)
//	the directory is gone or inaccessible     each measurement of the free space
//
// A full disk (space.go) and a hang (hang.go) are not failures. docs/design/storage.md#disk-faults explains why a
// failure lasts until a restart.
func (s *Store) markFailed(cause error) {
	// The error says nothing about reads, because an unpatched Badger can halt after the first failure.
	err := &ReadOnlyError{Cause: cause.Error(), err: fmt.Errorf("%w: %w; it rejects writes until it is restarted", ErrFenced, cause)}
	orphans, reason, first := s.queue.fail(err)
	if first {
		s.log.Error("the store has failed; the node is read-only until it is restarted", "err", cause)
	}
	for _, o := range orphans {
		o.fail(reason)
	}
}

// `Fenced` returns the reason why the store is read-only, or nil if it accepts new values. The reason
// is the error of Failed, Hung or LowOnSpace, and wraps ErrFenced.
func (s *Store) Fenced() error { return cmp.Or(s.Failed(), s.Hung(), s.LowOnSpace()) }

// Failed returns the error that has stopped all writes until the process restarts, or nil. The error
// wraps ErrFenced.
func (s *Store) Failed() error { return s.queue.failureErr() }

// watchCommits is the watchdog goroutine. It starts and ends hangs, and fails the store when
// ReportFailure passes it an error. It uses neither the disk nor the database, so it keeps working
// when they hang.
func (s *Store) watchCommits() {
	var stalled time.Duration
	tick := time.NewTicker(engine.MonitorInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.stopMonitors:
			if len(s.db.Failures) > 0 { // Close would take an earlier failure for one of its own flush.
				s.markFailed(<-s.db.Failures)
			}
			return
		case err := <-s.db.Failures:
			s.markFailed(err)
		case <-tick.C:
			stalled = s.stallAfterTick(stalled)
			if stalled >= s.cfg.CommitTimeout {
				s.markHung()
			} else {
				s.resumeAfterHang()
			}
		}
	}
}

// watchSpace is a monitor goroutine. Every engine.MonitorInterval it measures the database, tracks the
// progress of compactions, and enters or leaves read-only mode according to the free space.
// watchSpace also disables read-ahead for new tables, has the last commit recorded after a halt, and
// fails the store if the directory is gone.
func (s *Store) watchSpace() {
	tick := time.NewTicker(engine.MonitorInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.stopMonitors:
			return
		case <-tick.C:
			if s.db.Monitor() {
				s.sinceCompactionProgress.start()
			}
			s.requestBlobDeletion()
			if err := s.space.updateReadOnlyMode(); engine.MayMeasureLater(err) {
				s.log.Warn("cannot measure the free disk space; writes wait until the disk responds", "err", err)
			} else if err != nil {
				s.markFailed(err)
			}
			if s.db.HasHalted() {
				s.offerTask(func() { s.committing.measure(s.markLastCommit) })
			}
		}
	}
}

// markLastCommit records the last commit after a halt. When the disk works again, a halted Badger may flush and delete its
// last log. Until that commit is recorded, a start after a kill would report the missing log as a loss.
func (s *Store) markLastCommit() {
	if err := s.db.MarkLastCommit(); err != nil {
		s.markFailed(err)
	}
}

// Close rejects further operations, waits until the queued operations are durable and have
// completed, and closes the database. It may be called more than once, and every call waits.
//
// If a commit still hangs or a table could not be written, Close leaves the database as a crash would,
// and returns an error. No durable data is lost, but some goroutines and the directory lock remain
// until the process exits.
func (s *Store) Close() error {
	s.closeOnce.Do(func() { s.closeErr = s.shutdown() })
	return s.closeErr
}

// shutdown implements Close. It stops the committer, then the monitors, then the readers, and
// finally closes the database. shutdown returns an error without closing the database if the
// committer hangs or the disk is too full to close it.
func (s *Store) shutdown() error {
	s.queue.close()
	// Keep the watchdog running, because the last batch can hang too.
	if err := s.awaitCommitter(); err != nil {
		close(s.stopMonitors) // The monitors are abandoned too, because they may hang on the same disk.
		return err
	}
	close(s.stopMonitors)
	s.monitors.Wait()
	// Without the cache, every read needs a snapshot, and Snapshots.Close denies new ones.
	s.cache.close()
	// Wait for the reads in flight, because Badger must not unmap tables that they are using.
	s.db.Snapshots.Close()
	s.blobs.Sweeping.Wait()
	s.blobs.Close(s.cfg.Run)
	return s.db.Close()
}

// awaitCommitter waits until the committer and the batch writer have exited. It returns an error if
// they hang.
func (s *Store) awaitCommitter() error {
	stalled := s.timeWithoutProgress()
	tick := time.NewTicker(engine.MonitorInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.done:
			return nil
		case <-tick.C:
		}
		if stalled = s.stallAfterTick(stalled); stalled >= s.cfg.CommitTimeout+hungCloseWait {
			err := fmt.Errorf("storage: the disk of %s is not responding; the database was not closed cleanly, "+
				"and the next start will recover it", s.cfg.Dir)
			s.markHung()
			reason := s.Fenced()
			s.markFailed(err) // No further batch may start after Close has returned.
			return errors.Join(err, reason)
		}
	}
}

// stallAfterTick is like timeWithoutProgress, but exceeds its result for the previous tick by at most
// engine.MonitorInterval. A paused process misses its ticks, so the pause does not count as a hung disk.
func (s *Store) stallAfterTick(previous time.Duration) time.Duration {
	return min(s.timeWithoutProgress(), previous+engine.MonitorInterval)
}

// timeWithoutProgress returns how long the committer, its oldest reader or one of the writers has been
// busy with its current work, counting only the time since compactions last made progress during a
// stall. It returns 0 if all are idle.
func (s *Store) timeWithoutProgress() time.Duration {
	_, took := s.slowestStep()
	if s.sinceCompactionProgress.since.Load() == 0 {
		return took
	}
	// For example, if a commit has waited for 40 s but a compaction finished 3 s ago, the disk is
	// working and the result is 3 s.
	return min(took, s.sinceCompactionProgress.elapsed())
}

// stopwatch measures how long a goroutine has been doing work that may hang. Other goroutines may
// read it. It uses the monotonic clock, because a jump of the wall clock must not look like a
// hang.
type stopwatch struct {
	zero  time.Time
	since atomic.Int64 // start time in nanoseconds after zero, plus 1; 0 while stopped
}

// start starts or restarts the stopwatch at the current time.
func (w *stopwatch) start() { w.since.Store(int64(time.Since(w.zero)) + 1) }

func (w *stopwatch) stop() { w.since.Store(0) }

func (w *stopwatch) measure(work func()) {
	w.start()
	defer w.stop()
	work()
}

// elapsed returns the time since start, or 0 if the stopwatch is stopped.
func (w *stopwatch) elapsed() time.Duration {
	since := w.since.Load()
	if since == 0 {
		return 0
	}
	return time.Since(w.zero) - time.Duration(since) + 1
}
