package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/salvage"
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
		case isLog && info.Size() == 0, salvage.IsDisposableFile(e.Name()):
			// A crash while Badger creates or removes a log leaves an empty file, and Badger
			// refuses to start with such a file.
			err = os.Remove(path)
		case e.Name() == salvage.OpenMarkerFile:
			// If a closed database was copied over a copy of the open one, unused blob files remain despite the marker.
			err = os.RemoveAll(filepath.Join(dir, sweptMarkerFile))
		case isLog, e.Name() == badger.ManifestFilename, e.Name() == salvage.CheckpointFile:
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

// initialize prepares the newly opened database for the committer. It checks and updates the
// store's metadata, deletes chunks that a crash left behind, counts the hints, and measures the
// free space. initialize also sets up the snapshots and the syncing of logs, enters read-only mode
// if necessary, and creates salvage.OpenMarkerFile.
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
	return salvage.MarkOpen(s.cfg.Dir)
}

// hasQuarantinedFiles reports whether a file has ever been quarantined, even by a start that later
// failed.
func (s *Store) hasQuarantinedFiles() bool {
	_, err := os.Stat(filepath.Join(s.cfg.Dir, salvage.QuarantineDir))
	return err == nil
}

// newSalvager returns a salvager for the store's directory, which logs each loss and reports it to
// the observers.
func (s *Store) newSalvager() salvage.Salvager {
	report := func(file string, why error) {
		s.log.Error("a database file is corrupt; lost records will be fetched from other replicas, or must be "+
			"restored from a backup if there are none",
			"file", filepath.Join(s.cfg.Dir, file), "err", why, "kept_in", salvage.QuarantineDir)
		s.stats.corrupt.Add(1)
		s.reportStoreCorrupt("")
	}
	return salvage.Salvager{
		Dir:            s.cfg.Dir,
		ReportLoss:     report,
		VerifiesBlocks: !Patched(),
		TableOptions:   table.Options{BlockSize: tableBlockBytes, BloomFalsePositive: bloomFalsePositive},
	}
}
