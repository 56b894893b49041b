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

// prepareDir creates the database directory if necessary. In an existing directory, it removes
// empty logs and disposable files, which could stop Badger from starting, and syncs the logs and
// the MANIFEST.
func prepareDir(dir string) error {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("create database directory: %w", err)
		}
		// Until its parent is synced, a new directory and its contents can vanish in a power
		// failure.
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
		case isLog && info.Size() == 0, isDisposableFile(e.Name()):
			// A crash while Badger creates or removes a log leaves an empty file, and Badger
			// refuses to start with such a file.
			err = os.Remove(path)
		case e.Name() == openMarkerFile:
			// If a closed database was copied over a copy of the open one, unused blob files remain despite the marker.
			err = os.RemoveAll(filepath.Join(dir, sweptMarkerFile))
		case isLog, e.Name() == badger.ManifestFilename, e.Name() == checkpointFile:
			// After the process was killed, the page cache may hold log entries that were never
			// synced. Badger would replay them, and a merge of the same object would then be
			// acknowledged without a write, although a power failure could still lose the entries.
			// The MANIFEST is synced because Badger deletes every table that it does not list.
			err = disk.Sync(path)
		}
		if err != nil {
			return fmt.Errorf("prepare %s: %w", e.Name(), err)
		}
	}
	return disk.Sync(dir)
}

// isDisposableFile reports whether the named file holds none of the store's data and can be deleted
// before Open. Such files are the value log (which stays empty), its statistics, and the unused
// registry of encryption keys. Badger recreates them, but does not start if one is corrupt. A
// salvager's temporary files are also disposable.
func isDisposableFile(name string) bool {
	switch filepath.Ext(name) {
	case disk.ValueLogSuffix, salvageSuffix:
		return name != checkpointFile
	}
	return name == badger.KeyRegistryFileName || name == "DISCARD"
}

// initialize prepares the newly opened database for the committer. It checks and updates the
// store's metadata, deletes chunks that a crash left behind, counts the hints, and measures the
// free space. initialize also sets up the snapshots and the syncing of logs, enters read-only mode
// if necessary, and creates openMarkerFile.
func (s *Store) initialize() (err error) {
	s.lastCommitTS = s.db.MaxVersion()
	s.snapshots = newSnapshots(s.lastCommitTS)
	// No reader from before the restart exists, so compactions may drop all but the newest version
	// of each key.
	s.allowDiscard(s.lastCommitTS)
	if s.wals, err = disk.WatchLogs(s.cfg.Dir, s.cfg.Durability == OS, s.log); err != nil {
		return err
	}
	// s.wals is set now, so this write is synced like any other.
	if err := s.initMetadata(); err != nil {
		return err
	}
	txn := s.db.NewTransactionAt(s.lastCommitTS, false)
	defer discardTxn(txn)
	// A corrupt counter only delays the reclaiming of some space.
	if deleted, known, _ := readMetadata(txn, deletedBytesKey); known {
		s.deletedBytes.Store(int64(deleted))
	}
	if s.pendingGarbage, err = s.findGarbage(txn); err != nil {
		return err
	}
	for _, g := range s.pendingGarbage {
		// These chunks may belong to a write that a crash interrupted, so they have not been
		// counted as obsolete yet.
		if !s.commitStandalone(func(w *writer) error { return w.addObsoleteBytes(int64(g.head.count) * int64(s.limits.inline)) }) {
			return s.Failed()
		}
	}
	if err := s.deleteGarbage(); err != nil {
		return err
	}
	if s.cfg.RemoveBlobFiles && s.blobs.inUse.Load() {
		if err := s.removeBlobFiles(); err != nil {
			return err
		}
	}
	s.countHints()
	s.measureTables()
	if err := s.updateReadOnlyMode(); err != nil {
		return err
	}
	return markOpen(s.cfg.Dir)
}
