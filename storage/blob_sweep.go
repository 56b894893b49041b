package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/salvage"
)

// A crash can leave blob files to which no record refers. The sweep looks up the record of every file of an earlier
// process, and deletes the files that are certainly unused. A clean shutdown leaves sweptMarkerFile, so that the next
// process can skip the sweep.
const (
	// sweptMarkerFile holds the run id of the last process, if that process has left no unused blob file.
	sweptMarkerFile = "BLOBS-SWEPT"
	// The sweep pauses for sweepPause after every sweepStep files.
	sweepStep  = 100
	sweepPause = 100 * time.Millisecond
)

// blobUse says whether a record refers to a blob file.
type blobUse uint8

const (
	// blobUseUnknown is the result if the file or the record is corrupt. The file may be the only copy of a value, so it is kept.
	blobUseUnknown blobUse = iota
	blobUsed
	blobUnused
)

// findBlobUse looks up whether a record refers to a blob file at the snapshot of txn. k is set if the file is used.
func (s *Store) findBlobUse(txn *badger.Txn, id blob.ID, size int64) (use blobUse, k Key, err error) {
	if size == 0 { // A crash has interrupted the write.
		return blobUnused, Key{}, nil
	}
	key, err := s.readBlobKey(id, size)
	k, _, ok := recordKeyspace.parseKey(key)
	if err != nil || !ok {
		return blobUseUnknown, Key{}, err
	}
	ref, isCertain := s.lookUpBlobRef(txn, recordKeyspace, k)
	switch {
	case ref.isSet() && ref.id == id:
		return blobUsed, k, nil
	case !isCertain || s.mayBeQuarantined(txn, k, id) || s.corruptBlocks.found.Load(): // A corrupt block may hide the reference.
		return blobUseUnknown, Key{}, nil
	case ref.isSet() && !s.blobs.dir.Has(ref.id):
		// The database has lost recent commits, and refers to a replaced file. This file may hold the newer value.
		return blobUseUnknown, Key{}, nil
	}
	// Only the checksum shows that the key in the file is right.
	switch _, _, err := s.readBlob(key, blobRef{id, size}); {
	case errors.Is(err, ErrCorrupt):
		return blobUseUnknown, Key{}, nil
	case err != nil:
		return blobUseUnknown, Key{}, err
	}
	return blobUnused, Key{}, nil
}

// readBlobKey returns the unverified database key at the start of a blob file, or nil if the file is corrupt.
func (s *Store) readBlobKey(id blob.ID, size int64) ([]byte, error) {
	header, err := s.blobs.dir.Read(id, min(size, maxBlobHeaderBytes))
	if errors.Is(err, blob.ErrLost) || err == nil && len(header) < sealBytes {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	_, key, _, _ := splitBlob(header[sealBytes:]) // The key of a malformed header is nil.
	return key, nil
}

// lookUpBlobRef returns the blob reference in the entry of k in a keyspace, which is zero if there is no entry or no
// reference. isCertain is false if the entry is corrupt.
func (s *Store) lookUpBlobRef(txn *badger.Txn, in *Keyspace, k Key) (ref blobRef, isCertain bool) {
	defer recoverRead(new(storedRecord))
	var value []byte
	item, err := s.lookUp(txn, in.appendKey(nil, k))
	if err == nil {
		value, err = item.ValueCopy(nil)
	}
	if err == nil {
		ref, err = blobRefIn(recordKey(k), value) // A quarantined value is still sealed under the record's key.
	}
	return ref, err == nil || errors.Is(err, badger.ErrKeyNotFound)
}

// mayBeQuarantined reports whether the quarantined version of k's record, if there is one, may refer to the file id.
func (s *Store) mayBeQuarantined(txn *badger.Txn, k Key, id blob.ID) bool {
	ref, isCertain := s.lookUpBlobRef(txn, quarantineKeyspace, k)
	return !isCertain || ref.id == id
}

// startBlobSweep starts the goroutine of the sweep, unless the last process has left no unused files.
func (s *Store) startBlobSweep() {
	marker, err := os.ReadFile(filepath.Join(s.cfg.Dir, sweptMarkerFile))
	switch {
	case !s.blobs.inUse.Load(), err == nil && string(marker) == formatRun(s.previousRun) && s.stats.corrupt.Load() == 0:
		s.blobs.isSwept.Store(true)
	case s.hasQuarantinedFiles():
		// A quarantined table may hold references to files that now seem unused.
		s.log.Warn("unused blob files are kept until you delete the quarantined files and restart the node",
			"quarantine", filepath.Join(s.cfg.Dir, salvage.QuarantineDir))
	default:
		s.blobs.sweeping.Go(s.sweepBlobs)
	}
}

func formatRun(run uint64) string { return strconv.FormatUint(run, 10) }

// sweepBlobs retires the unused files of earlier processes. It stops when the store closes or fails.
func (s *Store) sweepBlobs() {
	var files, unused, unknown int
	err := s.blobs.dir.WalkEarlier(func(id blob.ID, size int64) error {
		if files++; files%sweepStep == 0 {
			isBehind := func() bool { return s.blobs.countRetired() >= maxBlobDeletions }
			if !s.sleep(sweepPause) || !s.sleepWhile(isBehind) {
				return ErrClosed
			}
		}
		at, ok := s.snapshots.acquire()
		if !ok {
			return ErrClosed
		}
		defer s.snapshots.release(at)
		txn := s.db.NewTransactionAt(at, false)
		defer txn.Discard()
		use, _, err := s.findBlobUse(txn, id, size)
		switch use {
		case blobUnused:
			unused++
			s.blobs.retire(id, at) // An older snapshot may still refer to the file.
		case blobUseUnknown:
			unknown++
		}
		return err
	})
	switch {
	case err == nil:
		s.blobs.isSwept.Store(true)
		s.log.Info("checked which blob files are in use", "files", files, "unused", unused, "kept_as_corrupt", unknown)
	case !errors.Is(err, ErrClosed):
		s.log.Warn("could not check which blob files are in use; unused files take up disk space until the next start", "err", err)
	}
}

// closeBlobs deletes the retired files, and writes sweptMarkerFile if no unused file can be left. The committer, the sweep
// and all readers must have stopped.
func (s *Store) closeBlobs() {
	for s.blobs.countRetired() > 0 && s.Failed() == nil {
		s.startBlobDeletion()
		s.awaitBlobDeletion()
	}
	if !s.blobs.inUse.Load() || !s.blobs.isSwept.Load() || s.Failed() != nil || s.stats.corrupt.Load() > 0 {
		return
	}
	// The marker needs no sync, because a missing or incomplete marker only causes a sweep.
	if err := os.WriteFile(filepath.Join(s.cfg.Dir, sweptMarkerFile), []byte(formatRun(s.cfg.Run)), 0o600); err != nil {
		s.log.Warn("could not record that all blob files are in use; the next start will check them", "err", err)
	}
}

// removeBlobFiles implements Config.RemoveBlobFiles during Open. It moves each record from its blob file into the database,
// and then removes the directory of blob files. Files that may hold the only copy of a corrupt record are quarantined.
// After an interruption, the next Open continues with the remaining files.
func (s *Store) removeBlobFiles() error {
	s.log.Info("moving large values from blob files into the database", "size", megabytes(s.blobs.bytes.Load()))
	keepUnused, lastReport := s.hasQuarantinedFiles(), time.Now()
	err := s.blobs.dir.WalkEarlier(func(id blob.ID, size int64) error {
		if time.Since(lastReport) >= 10*time.Second {
			s.log.Info("still moving large values into the database", "left", megabytes(s.blobs.bytes.Load()))
			lastReport = time.Now()
		}
		txn := s.db.NewTransactionAt(s.lastCommitTS, false)
		defer txn.Discard()
		switch use, k, err := s.findBlobUse(txn, id, size); {
		case use == blobUsed:
			return s.moveIntoDatabase(k, s.readRecord(txn, k, readAll))
		case use == blobUnused && !keepUnused:
			return s.blobs.dir.Remove(id)
		default:
			return err
		}
	})
	if err == nil {
		err = s.removeBlobDir()
	}
	if err != nil {
		return fmt.Errorf("move large values from blob files into the database: %w", err)
	}
	return nil
}

// moveIntoDatabase stores the record st in the database, and deletes its blob file. It skips a corrupt record.
func (s *Store) moveIntoDatabase(k Key, st storedRecord) error {
	if s.reportIfCorrupt(k, st); st.err != nil {
		return s.Failed()
	}
	s.measureTables()
	if d, err := s.measureDisk(); err != nil {
		return err
	} else if d.lowOnSpace(false) {
		return &noSpaceError{text: fmt.Sprintf("the disk of %s has %s free, but %s are needed; enlarge the disk, or turn blob files on again",
			s.cfg.Dir, megabytes(d.free), megabytes(d.reserve()))}
	}
	// The object does not change, so its index entries and the Merkle trees stay as they are.
	r := &batchRecord{key: k, record: st.record, before: st, cold: true}
	s.encodeRecord(r, nil)
	if !s.commitStandalone(func(w *writer) error { return w.writeRecord(r) }) {
		return s.Failed()
	}
	s.startBlobDeletion()
	s.awaitBlobDeletion()
	return s.Failed()
}

// removeBlobDir removes the directory of blob files, or quarantines it if any files are left.
func (s *Store) removeBlobDir() error {
	if left := s.blobs.bytes.Load(); left > 0 {
		s.log.Warn("some large values were not moved, because their blob files are missing or corrupt; run \"cartwheel scrub --now\" "+
			"to fetch them from other replicas", "size", megabytes(left))
	}
	// Reset the counter first, because the next Open would take a missing directory for data loss otherwise.
	if !s.commitStandalone(func(w *writer) error { return w.add(s.countBlobBytes(-s.blobs.bytes.Load())) }) {
		return s.Failed()
	}
	if err := s.syncAll(); err != nil {
		return err
	}
	gone, err := s.blobs.dir.RemoveIfEmpty()
	if err == nil && !gone {
		s.log.Warn("some blob files are corrupt or belong to corrupt records", "kept_in", filepath.Join(s.cfg.Dir, salvage.QuarantineDir))
		err = s.newSalvager().MoveToQuarantine(blobDir)
	}
	if err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(s.cfg.Dir, sweptMarkerFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.blobs.dir.MarkRemoved() // The records that could not be moved still refer to their files.
	s.blobs.inUse.Store(false)
	return disk.Sync(s.cfg.Dir)
}
