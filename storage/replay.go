package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/disk"
)

// logFactor is Badger's: the log of a memtable has twice the memtable's size.
const logFactor = 2

// maxReplayBytes bounds the memtable for a replay, so that the log of that memtable stays within
// 32-bit offsets.
const maxReplayBytes = 1 << 30

// replayOddLogs writes logs into tables that a life with memtables of another size has left after
// an unclean stop. Badger replays a log into one memtable of the configured size, and ends the
// process if the log does not fit. So the database is opened once with a memtable that is large
// enough, which Badger writes out as a table, and closed again.
func (s *Store) replayOddLogs() error {
	// A log is made with twice the size of its memtable, so its size tells how large that was.
	own := spreadMemTable(s.cfg.MemTableBytes, s.cfg.Owner)
	largest, err := largestOddLog(s.cfg.Dir, logFactor*own)
	if err != nil || largest == 0 {
		return err
	}
	// The size of a log tells the size of its memtable, unless the log was replayed before: then
	// Badger has cut it to its content. Such a memtable can be some times as large as the log, as
	// each small record needs a node of the skip list. Memory that stays unused costs nothing.
	size := max(own, min(logFactor*largest, maxReplayBytes))
	if err := s.checkRoomToStart(tableRoom(max(s.cfg.MemTableBytes, largest/logFactor))); err != nil {
		return err
	}
	s.log.Info("replaying write-ahead logs that were written with a different memtable size", "largest_log", largest)
	db, err := s.openBadger(size)
	if err == nil {
		err = s.closeBadger(db) // a log that stays would not fit the next opening
	}
	if err != nil {
		return fmt.Errorf("replay old logs in %s: %w", s.cfg.Dir, err)
	}
	return nil
}

// largestOddLog returns the size of the largest log in dir whose size is not the usual one, or 0.
func largestOddLog(dir string, usual int64) (int64, error) {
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

// openBadger opens the database with memtables of the given size.
func (s *Store) openBadger(memTable int64) (*badger.DB, error) {
	// The store manages the timestamps: with Badger's own, every read waits for the commit under way.
	o := badgerOptions(s.cfg, badgerEvents{badgerLogger{s.log, s.noteFailure}, s})
	o.MemTableSize = memTable
	if s.hooks.options != nil {
		s.hooks.options(&o)
	}
	db, err := badger.OpenManaged(o)
	// Badger has only a text for tables that overlap within a level.
	if err != nil && strings.Contains(err.Error(), "Level validation") {
		if err = s.salvager().flatten(); err == nil {
			db, err = badger.OpenManaged(o)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open database in %s: %w", s.cfg.Dir, err)
	}
	return db, nil
}

// closeBadger closes the database. Badger reports a flush that fails meanwhile, but does not return the error.
func (s *Store) closeBadger(db *badger.DB) error {
	err := db.Close()
	select {
	case failed := <-s.failures:
		return errors.Join(err, fmt.Errorf("the database was not closed cleanly, because the memtables could not be flushed: %w", failed))
	default:
	}
	if patched, ok := any(db).(compactor); ok && patched.Flushing() {
		return errors.Join(err, errors.New("not enough disk space to flush the memtable at shutdown; the next start will replay the write-ahead log"))
	}
	return err
}
