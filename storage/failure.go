package storage

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/salvage"
)

const (
	// monitorInterval is how often the monitor goroutines check for a hung commit and measure the
	// free space.
	monitorInterval = time.Second
	// hungCloseWait is how long Close waits for a hung commit beyond CommitTimeout.
	hungCloseWait = 5 * time.Second
)

// markFailed rejects all writes until the process restarts, and fails the queued operations. The
// committer fails the operations that are already in a batch. If hung is set, the committer may be
// stuck, so markFailed fails those too.
//
//	cause                                     detected by
//	a commit or a sync fails                  the batch writer
//	Badger logs an error                      reportFailure, which passes it to watchCommits
//	an unpatched compaction fails             the audit, through reportFailure
//	a blob file cannot be opened              its reader (see errBlobInaccessible)
//	a batch takes longer than CommitTimeout   watchCommits; the only case that sets hung
//	the free space cannot be measured         watchSpace, and the start of each batch and transaction
//
// A full disk is not a failure (see space.go). docs/decisions/0007 explains why a failure lasts
// until a restart.
func (s *Store) markFailed(cause error, hung bool) {
	err := &ReadOnlyError{Cause: cause.Error(),
		err: fmt.Errorf("%w: %w; it serves reads but rejects writes until it is restarted", ErrFenced, cause)}
	if errors.Is(cause, guard.ErrHalted) { // Reads fail too.
		err.err = fmt.Errorf("%w: %w", ErrFenced, cause)
	}
	orphans, reason, first := s.queue.fail(err, hung)
	if first {
		s.log.Error("the store has failed; the node is read-only until it is restarted", "err", cause)
	}
	for _, o := range orphans {
		o.fail(reason)
	}
}

// `Fenced` returns the reason why the store is read-only, or nil if it accepts new values. The reason
// is the error of Failed or of LowOnSpace, and wraps ErrFenced.
func (s *Store) Fenced() error { return cmp.Or(s.Failed(), s.LowOnSpace()) }

// Failed returns the error that has stopped all writes until the process restarts, or nil. The error
// wraps ErrFenced.
func (s *Store) Failed() error { return s.queue.failureErr() }

// reportFailure asks the watchdog to fail the store with err, and never blocks. Badger reports
// errors while it holds locks, so it cannot call markFailed directly, which calls back into the
// node.
func (s *Store) reportFailure(err error) {
	select {
	case s.failures <- err:
	default: // One pending error is enough to fail the store.
	}
}

// watchCommits is the watchdog goroutine. It fails the store when a batch hangs or reportFailure
// passes it an error. It uses neither the disk nor the database, so it keeps working when they
// hang.
func (s *Store) watchCommits() {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.stopMonitors:
			return
		case err := <-s.failures:
			s.markFailed(err, false)
		case <-tick.C:
			// This condition is true every second while the disk hangs, but only the first call of
			// markFailed finds operations to fail.
			if elapsed := s.timeWithoutProgress(); elapsed >= s.cfg.CommitTimeout {
				s.markFailed(fmt.Errorf("a write to the disk of %s has not completed after %v",
					s.cfg.Dir, elapsed.Round(time.Second)), true)
			}
		}
	}
}

// watchSpace is a monitor goroutine. Every monitorInterval it measures the database, tracks the
// progress of compactions, and enters or leaves read-only mode according to the free space.
// watchSpace also disables read-ahead for new tables, and fails the store if the free space cannot
// be measured.
func (s *Store) watchSpace() {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	advised := int64(-1) // total table size when read-ahead was last disabled
	var seen tableState
	for {
		select {
		case <-s.stopMonitors:
			return
		case <-tick.C:
			s.measureTables()
			s.refreshBlockChecker()
			s.requestBlobDeletion()
			seen = s.trackCompactionProgress(seen)
			if size := s.tableBytes.Load(); size != advised {
				// New tables have new memory mappings, in which the kernel reads ahead by default.
				s.disableTableReadAhead()
				advised = size
			}
			if err := s.updateReadOnlyMode(); err != nil {
				s.markFailed(err, false)
			}
		}
	}
}

// disableTableReadAhead stops the kernel from reading ahead in table files (see disk.NoReadAhead).
// An error is only logged, because it merely makes reads slower.
func (s *Store) disableTableReadAhead() {
	if err := disk.NoReadAhead(s.cfg.Dir, disk.TableSuffix); err != nil {
		s.log.Warn("could not disable read-ahead for the table files; disk reads may be slower than necessary", "err", err)
	}
}

// Close rejects further operations, waits until the queued operations are durable and have
// completed, and closes the database. It may be called more than once, and every call waits.
//
// If a commit has hung or a table could not be written, Close leaves the database as a crash would,
// and returns an error. No durable data is lost, but some goroutines and the directory lock remain
// until the process exits.
func (s *Store) Close() error {
	s.closeOnce.Do(func() { s.closeErr = s.shutdown() })
	return s.closeErr
}

// shutdown implements Close. It stops the committer, then the monitors, then the readers, and
// finally closes the database. shutdown returns an error without closing the database if the
// committer hangs or checkSpaceToClose fails.
func (s *Store) shutdown() error {
	s.queue.close()
	// Keep the watchdog running, because the last batch can hang too.
	if err := s.awaitCommitter(); err != nil {
		close(s.stopMonitors)
		s.monitors.Wait()
		return err
	}
	close(s.stopMonitors)
	s.monitors.Wait()
	// Without the cache, every read needs a snapshot, and snapshots.close denies new ones.
	s.cache.close()
	// Wait for the reads in flight, because Badger must not unmap tables that they are using.
	s.snapshots.close()
	s.blobs.sweeping.Wait()
	s.closeBlobs()
	if err := s.checkSpaceToClose(); err != nil {
		return errors.Join(err, s.wals.Close())
	}
	if err := errors.Join(salvage.UnmarkOpen(s.cfg.Dir), s.closeBadger(s.db), s.wals.Close(), s.unlinkDatabaseDir()); err != nil {
		return fmt.Errorf("close database in %s: %w", s.cfg.Dir, err)
	}
	return nil
}

// awaitCommitter waits until the committer and the batch writer have exited. It returns an error if
// they hang.
func (s *Store) awaitCommitter() error {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.done:
			return nil
		case <-tick.C:
		}
		if s.timeWithoutProgress() >= s.cfg.CommitTimeout+hungCloseWait {
			err := fmt.Errorf("storage: the disk of %s is not responding; the database was not closed cleanly, "+
				"and the next start will recover it", s.cfg.Dir)
			return errors.Join(err, s.Failed())
		}
	}
}
