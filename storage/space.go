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
)

const (
	// startRoom is the space for the small files that a start writes.
	startRoom = 512 << 10
	// createRoom is the free space that a file system may need to create a file, however small the file is.
	createRoom = 512 << 10
	// roomRetry is how often a transaction that waits for disk space checks again.
	roomRetry = 100 * time.Millisecond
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

// measureDisk asks the file system for its free space. The state is valid apart from that figure even
// after an error.
func (s *Store) measureDisk() (d diskState, err error) {
	d = diskState{
		// Measuring the database costs more than a transaction, so that is done once a second. The bytes
		// written since then are added.
		data:      s.unmeasured.Load() + s.unflushed.Load() + s.tables.Load(),
		compacted: s.compactions.written.Load(), promised: s.compactions.promised.Load(),
		memTable: s.cfg.MemTableBytes, minFree: s.cfg.MinFreeBytes,
	}
	if d.free, err = s.hooks.free(s.cfg.Dir); err != nil {
		return d, fmt.Errorf("check the free space of %s: %w", s.cfg.Dir, err)
	}
	return d, nil
}

// measureTables asks Badger for the size of its memtables and tables. The database must be open.
func (s *Store) measureTables() {
	// Data moves from commits to memtables to tables. Reading in the same order may count some data twice,
	// but misses none.
	written := s.unmeasured.Load()
	var unflushed, tables int64
	if db, ok := any(s.db).(compactor); ok {
		unflushed = db.MemTableBytes()
	}
	for _, level := range s.db.Levels() {
		tables += level.Size
	}
	s.tables.Store(tables)
	s.unflushed.Store(unflushed)
	s.unmeasured.Add(-written)
}

// updateMode enters or leaves read-only mode according to the free space.
func (s *Store) updateMode() error {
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
	state, tooFull := "full", d.settledFree() < reclaimRoom(d.data, d.memTable)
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

// hasRoom reports whether the batch can take the operation whatever its class is. This is the only check of
// space that a write pays for while the disk has room.
func (b *batch) hasRoom(r *batchRecord, o *op) bool {
	return !b.readOnly && b.bytes-r.size+int64(r.record.Object.Size())+o.size <= b.valueRoom
}

// admitLowOnSpace decides whether an operation for which hasRoom is false may use the reserve. The operation
// would add size bytes to the batch. The decision comes before a dot is assigned or anything is changed.
func (s *Store) admitLowOnSpace(b *batch, class writeClass, size int64) error {
	if !b.readOnly {
		// The free space may still be a little above the reserve. Without read-only mode the store would
		// then refuse writes for ever and look healthy.
		b.readOnly = true
		s.enterReadOnly(b.disk)
	}
	if class != classValue && b.previousBytes+b.bytes+size <= b.disk.room(class) {
		return nil
	}
	// These texts contain no figures, because peers log each different error.
	switch {
	case class < classDelete:
		return &noSpaceError{text: "the disk of " + s.cfg.Dir + " is full; delete data, add nodes or enlarge the disk"}
	case Mended() && s.stale.Load() >= staleStep && b.disk.settledFree() >= reclaimRoom(b.disk.data, b.disk.memTable):
		return &noSpaceError{busy: true, text: "the disk of " + s.cfg.Dir +
			" is full, and the node is reclaiming the space of earlier deletes; try again shortly"}
	}
	return &noSpaceError{text: "the disk of " + s.cfg.Dir + " is too full even for deletes; remove other files from it or enlarge it"}
}

// ensureFree tries to have need bytes free on the disk, with the help of Config.ReleaseSpace.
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

// awaitRoomToCommit returns when the log has room for one transaction. The operations were admitted with far
// more free space, so it waits only if another program has filled the disk since. They cannot be refused any
// more, because other replicas may have their dots already. After half of CommitTimeout the commit fails.
func (s *Store) awaitRoomToCommit() error {
	need := txnRoom(s.cfg.MemTableBytes)
	for waited := time.Duration(0); ; waited += roomRetry {
		d, err := s.ensureFree(need)
		if err != nil || d.free-d.promised >= need {
			return err
		}
		if waited >= s.cfg.CommitTimeout/2 {
			return fmt.Errorf("the disk of %s filled up during a write, and has only %s free", s.cfg.Dir, megabytes(d.free))
		}
		time.Sleep(roomRetry)
	}
}

// canFlush reports whether the disk has room to commit a note of the store and to flush the memtable.
func (s *Store) canFlush() bool {
	d, err := s.measureDisk()
	if err != nil {
		s.noteFailure(err)
	}
	return err == nil && d.spare() >= 0
}

// checkRoomToStart returns an error if the disk has no room to open the database. flush is the space that
// replaying its logs takes.
func (s *Store) checkRoomToStart(flush int64) error {
	tables, err := tableFiles(s.cfg.Dir)
	if err != nil {
		return err
	}
	// The database is not open, so the files are measured instead of Badger's levels.
	s.tables.Store(tables)
	need := startRoom + txnRoom(s.cfg.MemTableBytes) + flush
	if !Mended() {
		// Without the patches Badger starts compactions whether or not they fit.
		need += reclaimRoom(tables, s.cfg.MemTableBytes)
	}
	d, err := s.ensureFree(need)
	if err == nil && d.free < need {
		err = &noSpaceError{text: fmt.Sprintf("storage: cannot start: the disk of %s has %s free, but opening the database needs %s; "+
			"remove other files from the disk or enlarge it", s.cfg.Dir, megabytes(d.free), megabytes(need))}
	}
	return err
}

// checkRoomToClose returns an error if it is not safe to let Badger flush its last memtable. The patched Badger
// reports a full disk as an error, but without the patches the process would end.
func (s *Store) checkRoomToClose() error {
	need := tableRoom(s.cfg.MemTableBytes)
	if db, ok := any(s.db).(compactor); ok {
		// What is released now may be gone at the next start, so this asks for no more than is needed.
		need = min(need, createRoom+db.MemTableBytes()*5/4)
	}
	d, err := s.ensureFree(need)
	if err == nil && d.free < need && !Mended() {
		err = fmt.Errorf("storage: the disk of %s has %s free, too little to flush the memtable at shutdown; "+
			"the next start replays the log", s.cfg.Dir, megabytes(d.free))
	}
	return err
}

// tableFiles returns the size of the table files in dir.
func tableFiles(dir string) (int64, error) {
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
		if errors.Is(err, fs.ErrNotExist) { // a compaction has just deleted it
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("read database directory: %w", err)
		}
		n += info.Size()
	}
	return n, nil
}

func megabytes(n int64) string { return humanize.MiB(n, 1) }
