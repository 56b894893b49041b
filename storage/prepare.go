package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/disk"
)

// prepareDir makes the database directory, or repairs the one of a former life as far as Badger
// needs it.
func prepareDir(dir string) error {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("create database directory: %w", err)
		}
		// A new directory can vanish in a power cut, with all that is in it, until its parent is
		// synced.
		if err := disk.Sync(filepath.Dir(dir)); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read database directory: %w", err)
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		info, err := e.Info()
		if err != nil {
			return fmt.Errorf("read database directory: %w", err)
		}
		isLog := filepath.Ext(path) == disk.LogSuffix
		switch {
		case isLog && info.Size() == 0, needless(e.Name()):
			// A crash while Badger makes or removes a log leaves an empty file, and Badger refuses to
			// start with one.
			err = os.Remove(path)
		case isLog, e.Name() == badger.ManifestFilename:
			// After a killed process the page cache may hold log entries that were never synced. Badger
			// would replay them, and a merge of the same object would be acknowledged without a write,
			// although a power cut could still take the entries away. The list of tables is synced as
			// Badger deletes every table that the list does not name.
			err = disk.Sync(path)
		}
		if err != nil {
			return fmt.Errorf("prepare %s: %w", e.Name(), err)
		}
	}
	return disk.Sync(dir)
}

// needless reports whether a file holds nothing of the store. Badger makes these files anew, but
// does not start if one is damaged. They are the value log, which stays empty, its statistics, and
// the registry of encryption keys, which are not used. Files that a salvager was writing are
// needless, too.
func needless(name string) bool {
	switch filepath.Ext(name) {
	case disk.ValueLogSuffix, salvageSuffix:
		return true
	}
	return name == badger.KeyRegistryFileName || name == "DISCARD"
}

// prepareToCommit brings an open database to the state from which the committer goes on.
func (s *Store) prepareToCommit() (err error) {
	s.last = s.db.MaxVersion()
	s.snapshots = newSnapshots(s.last)
	// No reader of a former life is left, so compactions may drop all versions but the newest.
	s.db.SetDiscardTs(s.last)
	if s.wals, err = disk.WatchLogs(s.cfg.Dir, s.cfg.Durability == OS, s.log); err != nil {
		return err
	}
	// The logs are watched now, so this write is synced like any other.
	if err := s.register(); err != nil {
		return err
	}
	txn := s.db.NewTransactionAt(s.last, false)
	defer discard(txn)
	// A damaged note only delays the return of some space.
	if deleted, known, _ := readNote(txn, deletedNote); known {
		s.deleted.Store(int64(deleted))
	}
	if s.trash, err = s.findGarbage(txn); err != nil {
		return err
	}
	for _, g := range s.trash {
		// These chunks may be of a write that a crash cut off. No record has counted them.
		if !s.commitAlone(func(w *writer) error { return w.countStale(int64(g.head.count) * int64(s.limits.inline)) }) {
			return s.Failed()
		}
	}
	if err := s.deleteGarbage(); err != nil {
		return err
	}
	s.countHints()
	s.measureTables()
	if err := s.updateMode(); err != nil {
		return err
	}
	return markOpen(s.cfg.Dir)
}
