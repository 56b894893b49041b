package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/salvage"
)

// logFactor is the ratio in Badger between the size of a write-ahead log and the size of its
// memtable.
const logFactor = 2

// maxReplayBytes limits the memtable for a replay, so that its log stays within 32-bit offsets.
const maxReplayBytes = 1 << 30

// flushOldLogs turns the write-ahead logs of a crashed process into tables, by opening the database without compactions
// and closing it again. It does so only in these cases:
//   - The process had a different memtable size. Badger replays a log into one memtable of the configured size, and exits
//     the process if the log does not fit.
//   - A log lacks the anchor. Its table must exist before BridgeLevel0 runs.
//   - Badger is unpatched. Its Open could wait for a compaction, while the audit of that compaction waits for Open.
func (s *Store) flushOldLogs(logs salvage.Result) error {
	own := jitteredMemTableSize(s.cfg.MemTableBytes, s.cfg.Owner)
	largest, err := largestMismatchedLog(s.cfg.Dir, logFactor*own)
	isNeeded := largest > 0 || logs.LacksAnchor || logs.HasCommits && !Patched()
	if err != nil || !isNeeded {
		return err
	}
	// A log is created with twice the size of its memtable. If the log was replayed before,
	// however, Badger has truncated it to its content. The memtable can then be several times as
	// large as the log, because each small record needs a skip list node. Choose a generous size,
	// since unused memory costs nothing.
	size := max(own, min(logFactor*largest, maxReplayBytes))
	if err := s.checkSpaceToStart(tableSpace(max(s.cfg.MemTableBytes, largest/logFactor))); err != nil {
		return err
	}
	s.log.Info("replaying write-ahead logs", "memtable_bytes", size)
	db, err := s.openBadger(func(o *badger.Options) {
		o.MemTableSize = size
		o.NumCompactors = 0
		o.NumLevelZeroTablesStall = math.MaxInt
	})
	if err == nil {
		err = s.closeBadger(db) // A log that remains would not fit when the database is opened next.
	}
	if err != nil {
		return fmt.Errorf("replay old logs in %s: %w", s.cfg.Dir, err)
	}
	return nil
}

// largestMismatchedLog returns the size of the largest write-ahead log in dir whose size differs
// from usual, or 0 if there is none.
func largestMismatchedLog(dir string, usual int64) (int64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, fmt.Errorf("read database directory: %w", err)
	}
	var largest int64
	for _, e := range entries {
		if filepath.Ext(e.Name()) != disk.LogSuffix {
			continue
		}
		var info fs.FileInfo
		if info, err = e.Info(); err != nil {
			return 0, fmt.Errorf("read database directory: %w", err)
		}
		if info.Size() != usual {
			largest = max(largest, info.Size())
		}
	}
	return largest, nil
}

// openBadger opens the database with the store's options as changed by adjust. If tables overlap within a level,
// it moves all tables to level 0, which reports possible data loss, and tries again.
func (s *Store) openBadger(adjust func(*badger.Options)) (*badger.DB, error) {
	db, err := s.tryOpenBadger(adjust)
	// Badger has no typed error for tables that overlap within a level.
	if err != nil && strings.Contains(err.Error(), "Level validation") {
		if err = withDirLock(s.cfg.Dir, s.newSalvager().MoveAllToLevel0); err == nil {
			db, err = s.tryOpenBadger(adjust)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open database in %s: %w", s.cfg.Dir, err)
	}
	return db, nil
}

// tryOpenBadger sets s.audit and opens the database in managed mode, in which the store assigns the timestamps. With
// Badger's own timestamps, every read waits for the commit in flight.
func (s *Store) tryOpenBadger(adjust func(*badger.Options)) (*badger.DB, error) {
	if err := withDirLock(s.cfg.Dir, s.newSalvager().BridgeLevel0); err != nil {
		return nil, err
	}
	s.audit = s.newAudit()
	o := badgerOptions(s.cfg, s.newBadgerEvents(s.audit))
	o.Dir, o.ValueDir = s.badgerDir, s.badgerDir
	if s.hooks.options != nil {
		s.hooks.options(&o)
	}
	adjust(&o)
	return s.audit.Open(o)
}

// closeBadger closes db, and also returns an error if the final flush failed. Badger only logs that
// failure.
func (s *Store) closeBadger(db *badger.DB) error {
	var err error
	if s.audit != nil && s.wals != nil {
		err = s.wals.SyncAll()
	}
	err = errors.Join(err, s.blocks.Load().Close(), s.audit.Close(db))
	if errors.Is(err, guard.ErrHalted) {
		return fmt.Errorf("the database was not closed cleanly: %w", err)
	}
	select {
	case failed := <-s.failures:
		return errors.Join(err, fmt.Errorf("the database was not closed cleanly, because the memtables could not be flushed: %w", failed))
	default:
	}
	if patched, ok := any(db).(patchedDB); ok && patched.Flushing() {
		return errors.Join(err, errors.New("not enough disk space to flush the memtable at shutdown; the next start will replay the write-ahead log"))
	}
	return err
}
