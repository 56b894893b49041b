package storage

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"cartwheel/storage/internal/disk"
)

const (
	// watchInterval is how often the guard looks for a hanging commit and at the free space.
	watchInterval = time.Second
	// hungCloseWait is how long Close waits for a hanging commit after all.
	hungCloseWait = 5 * time.Second
)

// markFailed stops all writes until the process restarts. It answers the waiting operations.
// Operations that are in a batch are answered by the committer, or here as well if the committer hangs.
//
//	cause                                    noticed by
//	a commit or a sync fails                 the batch writer
//	Badger logs an error                     noteFailure, for watchCommits
//	a batch takes longer than CommitTimeout  watchCommits; only then hung is set
//	the free space cannot be measured        watchSpace, and each batch and transaction before it begins
//
// A full disk is no failure: see space.go. docs/decisions/0007 explains why a failure lasts until a restart.
func (s *Store) markFailed(cause error, hung bool) {
	err := &ReadOnlyError{Cause: cause.Error(),
		err: fmt.Errorf("%w: %w; it serves reads but rejects writes until it is restarted", ErrFenced, cause)}
	orphans, reason, first := s.queue.fail(err, hung)
	if first {
		s.log.Error("the store has failed; the node is read-only until it is restarted", "err", cause)
	}
	for _, o := range orphans {
		o.fail(reason)
	}
}

// Fenced returns nil, or why the store refuses new values: the error of Failed or that of LowOnSpace.
// The error wraps ErrFenced.
func (s *Store) Fenced() error { return cmp.Or(s.Failed(), s.LowOnSpace()) }

// Failed returns the error that has stopped all writes until the process restarts, or nil. The error
// wraps ErrFenced.
func (s *Store) Failed() error { return s.queue.reason() }

// noteFailure receives errors that Badger reports. Badger may call it with locks held, and markFailed
// calls back into the node: so the guard makes that call.
func (s *Store) noteFailure(err error) {
	select {
	case s.failures <- err:
	default: // one error is enough to fail the store
	}
}

// watchCommits is the guard's first goroutine: it fails the store when a batch hangs. It uses
// neither disk nor database, so it still works when both hang.
func (s *Store) watchCommits() {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.stopGuard:
			return
		case err := <-s.failures:
			s.markFailed(err, false)
		case <-tick.C:
			// While the disk hangs this is true every second. Only the first call of markFailed finds
			// operations to answer.
			if took := s.busyFor(); took >= s.cfg.CommitTimeout {
				s.markFailed(fmt.Errorf("a write to the disk of %s has not completed after %v",
					s.cfg.Dir, took.Round(time.Second)), true)
			}
		}
	}
}

// watchSpace is the guard's second goroutine. It measures the database, and enters and leaves
// read-only mode as the free space changes.
func (s *Store) watchSpace() {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	advised := int64(-1) // size of all tables when the kernel was last advised about them
	var seen tableState
	for {
		select {
		case <-s.stopGuard:
			return
		case <-tick.C:
			s.measureTables()
			seen = s.followStall(seen)
			if size := s.tables.Load(); size != advised {
				// New tables have new mappings, which the kernel reads ahead in until it is told.
				s.adviseTables()
				advised = size
			}
			if err := s.updateMode(); err != nil {
				s.markFailed(err, false)
			}
		}
	}
}

// adviseTables stops the kernel from reading ahead in tables (see disk.NoReadAhead). Without that
// all works, only slower.
func (s *Store) adviseTables() {
	if err := disk.NoReadAhead(s.cfg.Dir, disk.TableSuffix); err != nil {
		s.log.Warn("could not disable read-ahead for the table files; disk reads may be slower than necessary", "err", err)
	}
}

// Close refuses further operations, waits until the waiting ones are durable and answered, and
// closes the database. It may be called twice; each call waits.
//
// After a commit hung or a table could not be written, Close leaves the
// database as a crash would, and its error says so. Nothing durable is lost, but some goroutines
// and the lock of the directory stay until the process ends.
func (s *Store) Close() error {
	s.closing.Do(func() { s.closeErr = s.shutdown() })
	return s.closeErr
}

// shutdown ends committer, guard and readers, in this order, and then closes the database.
func (s *Store) shutdown() error {
	s.queue.close()
	// The guard still runs: the last batch can hang, too.
	if err := s.awaitCommitter(); err != nil {
		close(s.stopGuard)
		s.guards.Wait()
		return err
	}
	close(s.stopGuard)
	s.guards.Wait()
	// From here on every read needs a snapshot, and gets none once the next line has begun.
	s.cache.close()
	// Readers that are under way come to their end: Badger must not unmap tables that they read.
	s.snapshots.close()
	if err := s.checkRoomToClose(); err != nil {
		return errors.Join(err, s.wals.Close())
	}
	if err := errors.Join(unmarkOpen(s.cfg.Dir), s.closeBadger(s.db), s.wals.Close()); err != nil {
		return fmt.Errorf("close database in %s: %w", s.cfg.Dir, err)
	}
	return nil
}

// awaitCommitter waits until committer and batch writer have ended. It gives up when they hang.
func (s *Store) awaitCommitter() error {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.done:
			return nil
		case <-tick.C:
		}
		if s.busyFor() >= s.cfg.CommitTimeout+hungCloseWait {
			err := fmt.Errorf("storage: the disk of %s is not responding; the database was not closed cleanly, "+
				"and the next start will recover it", s.cfg.Dir)
			return errors.Join(err, s.Failed())
		}
	}
}
