package engine

import (
	"fmt"
	"time"

	"cartwheel/internal/base/humanize"
	"cartwheel/storage/internal/disk"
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

// MeasureDisk returns the current free space and database size. After an error, all fields of d
// except free are still valid.
func (e *Engine) MeasureDisk() (d DiskState, err error) {
	d = e.UnmeasuredDisk()
	for range measureAttempts {
		d.Data, d.compacted, d.reserved = e.dataBytes.Load(), e.compactions.written.Load(), e.compactions.reserved.Load()
		if d.Free, d.Inodes, err = e.freeSpace(); err != nil {
			return d, fmt.Errorf("check the free space of %s: %w", e.Dir, err)
		}
		if d.compacted == e.compactions.written.Load() {
			break
		}
	}
	return d, nil
}

// UnmeasuredDisk is like the result of MeasureDisk after an error. It does not use the disk.
func (e *Engine) UnmeasuredDisk() DiskState {
	return DiskState{MemTable: e.MemTableBytes, minFree: e.MinFreeBytes, Data: e.dataBytes.Load()}
}

// MayMeasureLater reports whether an error of MeasureDisk may pass. Such an error has lost nothing,
// and does not fail the store. Other errors mean, for example, that the directory is gone.
func MayMeasureLater(err error) bool {
	return disk.IsIOError(err)
}

// AwaitMeasurement is like MeasureDisk, but retries an error that may pass, until the store closes or
// fails. The watchdog reports a long wait as a hang. Open has no watchdog, and gets the error.
func (e *Engine) AwaitMeasurement() (DiskState, error) {
	for {
		d, err := e.MeasureDisk()
		if !e.sleepToRetry(err) {
			return d, err
		}
	}
}

// sleepToRetry reports whether to repeat a read of metadata that has returned err, and sleeps if so.
func (e *Engine) sleepToRetry(err error) bool {
	return MayMeasureLater(err) && e.hasWatchdog.Load() && e.Sleep(spaceRetryInterval)
}

// freeSpace returns the free bytes and the inodes of the disk. A simulated disk has no inodes.
func (e *Engine) freeSpace() (free int64, inodes disk.Inodes, err error) {
	if e.FreeBytes != nil {
		free, err = e.FreeBytes(e.Dir)
		return free, inodes, err
	}

	if free, inodes, err = disk.FreeSpace(e.Dir); err != nil {
		return 0, inodes, err
	}
	return free, e.inodeFilter.credible(inodes), nil
}

// MeasureTables updates the store's cached sizes of Badger's memtables and tables. This costs more than a
// transaction, so it runs only once a second. The database must be open.
func (e *Engine) MeasureTables() {
	// Data moves from commits to memtables to tables. Reading in the same order may count a memtable twice,
	// but misses none.
	estimate := e.dataBytes.Load()
	arriving := e.arrivingBytes.Load()
	var unflushed, tables int64
	if e.patched != nil {
		unflushed = arriving + e.patched.MemTableBytes()
	}
	for _, level := range e.db.Levels() {
		tables += level.Size
	}
	if e.dataBytes.Load()-estimate > e.MemTableBytes {
		return // The measurement was delayed, and all writes since its start might count twice.
	}
	if e.patched == nil { // An unpatched Badger does not report its memtables, so the growth of the tables counts as flushed.
		unflushed = min(max(0, estimate-max(tables, e.TableBytes.Load())), e.MemTableBytes)
	}
	e.TableBytes.Store(tables)
	e.dataBytes.Add(tables + unflushed - estimate)
}

// addData runs write, which adds n bytes to the database. The bytes count from the start, even if
// MeasureTables runs meanwhile, and also after an error, because a failed write may have used the space.
func (e *Engine) addData(n int64, write func() error) error {
	e.arrivingBytes.Add(n)
	defer e.arrivingBytes.Add(-n)

	e.dataBytes.Add(n)
	return write()
}

// ensureFree calls Config.ReleaseSpace if fewer than need bytes are free, and returns the resulting
// disk state. The caller must check whether the space is now sufficient.
func (e *Engine) ensureFree(need int64) (DiskState, error) {
	d, err := e.MeasureDisk()
	if err != nil || d.Free >= need || e.ReleaseSpace == nil {
		return d, err
	}
	if err := e.ReleaseSpace(need - d.Free); err != nil {
		return d, err
	}
	return e.MeasureDisk()
}

// awaitSpaceToCommit blocks until the disk has space for one transaction. The operations were
// admitted with far more free space, so it waits only if another program has filled the disk since.
// They can no longer be rejected, because other replicas may already have their dots. It returns an
// error after half of CommitTimeout.
func (e *Engine) awaitSpaceToCommit() error {
	need := TxnSpace(e.MemTableBytes)
	for waited := time.Duration(0); ; waited += spaceRetryInterval {
		d, err := e.ensureFree(need)
		for e.sleepToRetry(err) {
			d, err = e.ensureFree(need)
		}
		if err != nil || d.Free-d.reserved >= need {
			return err
		}
		if waited >= e.CommitTimeout/2 {
			return fmt.Errorf("the disk of %s filled up during a write, and has only %s free", e.Dir, humanize.Bytes(d.Free))
		}
		time.Sleep(spaceRetryInterval)
	}
}

// MeasureOrFail is like MeasureDisk, but an error fails the store unless it may pass.
func (e *Engine) MeasureOrFail() (d DiskState, ok bool) {
	d, err := e.MeasureDisk()
	if err != nil && !MayMeasureLater(err) {
		e.ReportFailure(err)
	}
	return d, err == nil
}

// CanFlush reports whether the disk has space to commit a metadata entry and to flush the memtable.
// It returns false if the space cannot be measured (see MeasureOrFail).
func (e *Engine) CanFlush() bool {
	d, ok := e.MeasureOrFail()
	return ok && d.SpareBytes() >= 0
}

// NoSpaceError means that the disk is too full to open the database.
type NoSpaceError string

func (e NoSpaceError) Error() string { return string(e) }

// checkSpaceToStart returns an error if the disk has too little space to open the database, even
// after Config.ReleaseSpace. flush is the space that is needed to replay the logs.
// checkSpaceToStart also initializes e.TableBytes and e.dataBytes from the table files.
func (e *Engine) checkSpaceToStart(flush int64) error {
	tables, err := TableFilesSize(e.Dir)
	if err != nil {
		return err
	}
	// The database is not open, so the files are measured instead of Badger's levels.
	e.TableBytes.Store(tables)
	e.dataBytes.Store(tables)
	need := startupSpace + TxnSpace(e.MemTableBytes) + flush
	if !Patched() {
		// Without the patches Badger starts compactions whether or not they fit.
		need += CompactionHeadroom(tables, e.MemTableBytes)
	}
	d, err := e.ensureFree(need)
	if err == nil && d.Free < need {
		err = NoSpaceError(fmt.Sprintf("storage: cannot start: the disk of %s has %s free, but opening the database needs %s; "+
			"remove other files from the disk or enlarge it", e.Dir, humanize.Bytes(d.Free), humanize.Bytes(need)))
	}
	if err == nil && d.lacksInodesToStart() {
		err = NoSpaceError(fmt.Sprintf("storage: cannot start: the disk of %s is full (%d inodes free, %d needed for writes); "+
			"remove other files from the disk or enlarge it", e.Dir, d.Inodes.Free, d.InodesToResume()))
	}
	return err
}

// checkSpaceToClose tries to free the space for Badger's final flush, and returns an error if it is
// not safe to attempt that flush. The patched Badger reports a full disk as an error, but the
// unpatched Badger would crash the process.
func (e *Engine) checkSpaceToClose() error {
	need := TableSpace(e.ChosenMemTableBytes())
	if e.patched != nil {
		// Space that is released now may be taken before the next start, so release no more than is
		// needed.
		need = min(need, fileCreationSpace+e.patched.MemTableBytes()*5/4)
	}
	d, err := e.ensureFree(need)
	if err == nil && d.Free < need && !Patched() {
		err = fmt.Errorf("storage: the disk of %s has %s free, too little to flush the memtable at shutdown; "+
			"the next start replays the log", e.Dir, humanize.Bytes(d.Free))
	}
	return err
}

// TableFilesSize returns the total size of the table files in dir, in bytes.
func TableFilesSize(dir string) (n int64, err error) {
	sizes, err := disk.FileSizes(dir, disk.TableSuffix)
	for _, size := range sizes {
		n += size
	}
	return n, err
}
