package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"cartwheel/internal/base/humanize"
	"cartwheel/storage/internal/disk"
	"cartwheel/vclock"
)

const (
	// startupSpace is the disk space for the small files that Open writes.
	startupSpace = 512 << 10
	// fileCreationSpace is the free space that a file system may need to create a file, however
	// small the file is.
	fileCreationSpace = 512 << 10
	// spaceRetryInterval is how often a transaction that waits for disk space checks again.
	spaceRetryInterval = 100 * time.Millisecond
	// measureAttempts limits how often the disk is measured if a compaction changes it during each measurement.
	measureAttempts = 3
)

// LowOnSpace returns an error that wraps ErrNoSpace while the store is in read-only mode for lack of disk
// space. The store then accepts only operations that help to free space, and it leaves the mode by itself.
// LowOnSpace returns nil if the store has failed: see Failed.
func (s *Store) LowOnSpace() error {
	if err := s.lowSpace.Load(); err != nil && s.Failed() == nil {
		return err
	}
	return nil
}

// measureDisk returns the current free space and database size. After an error, all fields of d
// except free are still valid.
func (s *Store) measureDisk() (d diskState, err error) {
	d = diskState{memTable: s.cfg.MemTableBytes, minFree: s.cfg.MinFreeBytes}
	for range measureAttempts {
		d.data, d.compacted, d.reserved = s.dataBytes.Load(), s.compactions.written.Load(), s.compactions.reserved.Load()
		if d.free, err = s.hooks.free(s.cfg.Dir); err != nil {
			return d, fmt.Errorf("check the free space of %s: %w", s.cfg.Dir, err)
		}
		if d.compacted == s.compactions.written.Load() {
			break
		}
	}
	return d, nil
}

// measureTables updates the store's cached sizes of Badger's memtables and tables. This costs more than a
// transaction, so it runs only once a second. The database must be open.
func (s *Store) measureTables() {
	// Data moves from commits to memtables to tables. Reading in the same order may count a memtable twice,
	// but misses none.
	estimate := s.dataBytes.Load()
	var unflushed, tables int64
	db, isPatched := any(s.db).(patchedDB)
	if isPatched {
		unflushed = db.MemTableBytes()
	}
	for _, level := range s.db.Levels() {
		tables += level.Size
	}
	if s.dataBytes.Load()-estimate > s.cfg.MemTableBytes {
		return // The measurement was delayed, and all writes since its start might count twice.
	}
	if !isPatched { // An unpatched Badger does not report its memtables, so the growth of the tables counts as flushed.
		unflushed = min(max(0, estimate-max(tables, s.tableBytes.Load())), s.cfg.MemTableBytes)
	}
	s.tableBytes.Store(tables)
	s.dataBytes.Add(tables + unflushed - estimate)
}

// updateReadOnlyMode measures the free space, and enters or leaves read-only mode accordingly.
func (s *Store) updateReadOnlyMode() error {
	d, err := s.measureDisk()
	switch {
	case err != nil:
		return err
	case d.lowOnSpace(s.lowSpace.Load() != nil):
		s.enterReadOnly(d)
	case s.lowSpace.Swap(nil) != nil:
		s.log.Info("disk space is available again: the node accepts writes", "free_bytes", d.free)
	}
	return nil
}

// enterReadOnly switches to read-only mode, or updates the figures in its error.
func (s *Store) enterReadOnly(d diskState) {
	state, tooFull := "full", d.freeAfterCompactions() < compactionHeadroom(d.data, d.memTable)
	if tooFull {
		state = "too full even for deletes"
	}
	cause := fmt.Sprintf("the disk of %s is %s (%s free, %s needed)", s.cfg.Dir, state, megabytes(d.free), megabytes(d.resumeAt()))
	err := &ReadOnlyError{Cause: cause, TooFull: tooFull, err: &noSpaceError{text: cause + "; writes are refused until space is freed"}}
	if s.lowSpace.Swap(err) == nil {
		s.log.Warn("the disk is full: the node is in read-only mode until you delete data, add nodes or enlarge the disk",
			"dir", s.cfg.Dir, "free_bytes", d.free, "needed_bytes", d.resumeAt())
	}
}

// isNearReserve reports whether applying o to r might use the free-space reserve. While the disk has
// enough space, this is the only space check that a write pays for.
func (b *batch) isNearReserve(r *batchRecord, o *op) bool {
	return b.readOnly || b.indexer != nil || b.bytes-r.size+int64(r.record.Object.Size())+o.size > b.valueBudget
}

// admitChange returns an error that wraps ErrNoSpace unless the disk has space for changing the object of r to after.
// It adds the index entries of an admitted change to the size of the batch.
func (s *Store) admitChange(b *batch, r *batchRecord, after vclock.Object, class writeClass) error {
	entries := b.indexBytes(r, after)
	if size := batchBytes(r.key, after) + entries; b.readOnly || b.bytes-r.size+size > b.valueBudget {
		if err := s.admitLowOnSpace(b, class, size); err != nil {
			return err
		}
	}
	b.bytes += entries
	return nil
}

// admitLowOnSpace decides whether an operation that does not fit otherwise may use the
// reserve, and returns an error that wraps ErrNoSpace if not. The operation would add size bytes to
// the batch. In either case the store enters read-only mode. It must be called before a dot is
// assigned or anything is changed.
func (s *Store) admitLowOnSpace(b *batch, class writeClass, size int64) error {
	if !b.readOnly {
		// The free space may still be slightly above the reserve. Without read-only mode, the store
		// would then reject writes forever and still look healthy.
		b.readOnly = true
		s.enterReadOnly(b.disk)
	}
	if class != classValue && b.previousBytes+b.bytes+size <= b.disk.budgetFor(class) {
		return nil
	}
	// These messages contain no figures, because peers log every distinct error.
	switch {
	case class < classDelete:
		return &noSpaceError{text: "the disk of " + s.cfg.Dir + " is full; delete data, add nodes or enlarge the disk"}
	case Patched() && s.obsoleteBytes.Load() >= obsoleteStep && b.disk.freeAfterCompactions() >= compactionHeadroom(b.disk.data, b.disk.memTable):
		return &noSpaceError{busy: true, text: "the disk of " + s.cfg.Dir +
			" is full, and the node is reclaiming the space of earlier deletes; try again shortly"}
	}
	return &noSpaceError{text: "the disk of " + s.cfg.Dir + " is too full even for deletes; remove other files from it or enlarge it"}
}

// ensureFree calls Config.ReleaseSpace if fewer than need bytes are free, and returns the resulting
// disk state. The caller must check whether the space is now sufficient.
func (s *Store) ensureFree(need int64) (diskState, error) {
	d, err := s.measureDisk()
	if err != nil || d.free >= need || s.cfg.ReleaseSpace == nil {
		return d, err
	}
	if err := s.cfg.ReleaseSpace(need - d.free); err != nil {
		return d, err
	}
	return s.measureDisk()
}

// awaitSpaceToCommit blocks until the disk has space for one transaction. The operations were
// admitted with far more free space, so it waits only if another program has filled the disk since.
// They can no longer be rejected, because other replicas may already have their dots. It returns an
// error after half of CommitTimeout.
func (s *Store) awaitSpaceToCommit() error {
	need := txnSpace(s.cfg.MemTableBytes)
	for waited := time.Duration(0); ; waited += spaceRetryInterval {
		d, err := s.ensureFree(need)
		if err != nil || d.free-d.reserved >= need {
			return err
		}
		if waited >= s.cfg.CommitTimeout/2 {
			return fmt.Errorf("the disk of %s filled up during a write, and has only %s free", s.cfg.Dir, megabytes(d.free))
		}
		time.Sleep(spaceRetryInterval)
	}
}

// canFlush reports whether the disk has space to commit a metadata entry and to flush the memtable.
// If the space cannot be measured, the store fails.
func (s *Store) canFlush() bool {
	d, err := s.measureDisk()
	if err != nil {
		s.reportFailure(err)
	}
	return err == nil && d.spareBytes() >= 0
}

// checkSpaceToStart returns an error if the disk has too little space to open the database, even
// after Config.ReleaseSpace. flush is the space that is needed to replay the logs.
// checkSpaceToStart also initializes s.tableBytes and s.dataBytes from the table files.
func (s *Store) checkSpaceToStart(flush int64) error {
	tables, err := tableFilesSize(s.cfg.Dir)
	if err != nil {
		return err
	}
	// The database is not open, so the files are measured instead of Badger's levels.
	s.tableBytes.Store(tables)
	s.dataBytes.Store(tables)
	need := startupSpace + txnSpace(s.cfg.MemTableBytes) + flush
	if !Patched() {
		// Without the patches Badger starts compactions whether or not they fit.
		need += compactionHeadroom(tables, s.cfg.MemTableBytes)
	}
	d, err := s.ensureFree(need)
	if err == nil && d.free < need {
		err = &noSpaceError{text: fmt.Sprintf("storage: cannot start: the disk of %s has %s free, but opening the database needs %s; "+
			"remove other files from the disk or enlarge it", s.cfg.Dir, megabytes(d.free), megabytes(need))}
	}
	return err
}

// checkSpaceToClose tries to free the space for Badger's final flush, and returns an error if it is
// not safe to attempt that flush. The patched Badger reports a full disk as an error, but the
// unpatched Badger would crash the process.
func (s *Store) checkSpaceToClose() error {
	need := tableSpace(s.cfg.MemTableBytes)
	if db, ok := any(s.db).(patchedDB); ok {
		// Space that is released now may be taken before the next start, so release no more than is
		// needed.
		need = min(need, fileCreationSpace+db.MemTableBytes()*5/4)
	}
	d, err := s.ensureFree(need)
	if err == nil && d.free < need && !Patched() {
		err = fmt.Errorf("storage: the disk of %s has %s free, too little to flush the memtable at shutdown; "+
			"the next start replays the log", s.cfg.Dir, megabytes(d.free))
	}
	return err
}

// tableFilesSize returns the total size of the table files in dir, in bytes.
func tableFilesSize(dir string) (int64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, fmt.Errorf("read database directory: %w", err)
	}
	var n int64
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), disk.TableSuffix) {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) { // A compaction has just deleted the file.
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("read database directory: %w", err)
		}
		n += info.Size()
	}
	return n, nil
}

// megabytes formats n bytes as MiB, for messages.
func megabytes(n int64) string { return humanize.MiB(n, 1) }
