package engine

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/salvage"
	"cartwheel/storage/internal/sector"
)

// Badger maps its tables, so an I/O error appears as a memory fault. This file turns such a fault
// into ErrUnreadable. Only a block in a bad sector counts as corrupt (see package sector).
//
// An unpatched Badger cannot be interrupted safely, and disguises some faults as corruption. Its
// faults therefore end the process, which loses nothing.

// ErrUnreadable is storage.ErrUnreadable.
var ErrUnreadable = sector.ErrUnreadable

// memoryFault is the value of a panic after debug.SetPanicOnFault, or after a failed load.
type memoryFault interface{ Addr() uintptr }

// beginRead precedes each call of Badger that may touch a table. Its result must be passed to a
// deferred endRead. Both functions may panic with an error for PanicError.
func (e *Engine) beginRead() (panickedOnFault bool) {
	if e.Probe.Read != nil && e.Probe.Read() != nil {
		// The simulated fault covers all files, and the store may not have a table yet.
		if err := e.Sectors.ExamineFault(filepath.Join(e.Dir, badger.ManifestFilename), 0); err != nil {
			panic(e.noteFailedRead(err))
		}
	}
	return debug.SetPanicOnFault(e.patched != nil)
}

func (e *Engine) endRead(panickedOnFault bool) {
	debug.SetPanicOnFault(panickedOnFault)

	switch cause := recover().(type) {
	case nil:
	case memoryFault:
		if db, ok := any(e.db).(interface{ ReportFault(address uintptr) }); ok {
			db.ReportFault(cause.Addr())
		}
		panic(e.noteFailedRead(cmp.Or(e.Sectors.Fault(), ErrUnreadable)))
	default:
		panic(cause)
	}
}

// PanicError converts the panic of a read into an error that wraps ErrUnreadable, ErrHalted or ErrCorrupt.
func PanicError(cause any) error {
	if err, ok := cause.(error); ok && isUnavailable(err) {
		return err
	}
	return fmt.Errorf("%w: badger panicked: %v", codec.ErrCorrupt, cause)
}

// isUnavailable reports whether a read has failed although the data may be intact.
func isUnavailable(err error) bool { return errors.Is(err, ErrUnreadable) || errors.Is(err, ErrHalted) }

// UnreadableBlock tells the patched Badger how to continue after a fault in a block.
func (b badgerEvents) UnreadableBlock(id uint64, offset int64) (isReadable, isLost bool) {
	err := b.e.examineTable(id, offset)
	return err == nil, b.e.mayGiveUpBlock(id, err)
}

// UnreadableIndex examines a fault in the index of a table. No read and no compaction can skip an
// index, so a bad sector there fails the store, and the next start quarantines the table.
func (b badgerEvents) UnreadableIndex(id uint64, offset int64) {
	err := b.e.examineTable(id, offset)
	if errors.Is(err, sector.ErrBad) {
		b.e.ReportFailure(fmt.Errorf("read the index of table %d: %w", id, err))
	}
}

// examineTable explains a fault at an offset of a table.
func (e *Engine) examineTable(id uint64, offset int64) error {
	e.Disk.ForgetPages()       // A page that was evicted after its check is rarely the only one.
	defer e.Disk.ForgetPages() // The examination may evict the table.

	return e.Sectors.ExamineFault(table.NewFilename(id, e.Dir), offset)
}

// WriteLog writes whole pages of a log to the page cache for the patched Badger. The file system may
// have to read its metadata for that, so an I/O error is retried. The store treats a long wait as a hang.
func (b badgerEvents) WriteLog(file *os.File, data []byte, offset int64) error {
	write := (*os.File).WriteAt
	if b.e.Probe.WriteLog != nil {
		write = b.e.Probe.WriteLog
	}

	for {
		_, err := write(file, data, offset)
		if !b.e.sleepToRetry(err) {
			return err
		}

		// Only a sync tells a file system that has shut down from a fault that passes.
		if err := file.Sync(); err != nil {
			return err
		}
	}
}

// startState remembers the first read that has failed during the start.
type startState struct {
	hasEnded atomic.Bool
	err      atomic.Pointer[error]
}

// WaitingForDisk runs the start of the store. Meanwhile, a read waits for a failing disk instead
// of failing, until Config.Progress interrupts the start. If a read fails nevertheless, nothing more
// is committed, because many steps of a start take an error for a missing entry.
func (e *Engine) WaitingForDisk(start func() error) error {
	e.Sectors = sector.NewTracker(e.Log, e.Probe.ReadFile)
	e.Sectors.Threads = e.OtherThreads
	e.Sectors.SetWaiting(func() bool {
		if e.Progress == nil {
			return true
		}
		if err := e.Progress(salvage.Progress{Step: "waiting for a disk that fails its reads", Total: 1}); err != nil {
			e.start.err.CompareAndSwap(nil, &err)
		}
		return e.StartError() == nil
	})

	err := start()
	e.Sectors.SetWaiting(nil)
	e.start.hasEnded.Store(true)
	if err == nil {
		e.start.err.Store(nil) // Only a compaction can have been interrupted, and it will try again.
		return nil
	}

	e.Sectors.Close()
	return cmp.Or(e.StartError(), err)
}

// StartError returns why a read of the start has failed, or nil.
func (e *Engine) StartError() error {
	if err := e.start.err.Load(); err != nil {
		return *err
	}
	return nil
}

// noteFailedRead returns err, and makes it the StartError during the start.
func (e *Engine) noteFailedRead(err error) error {
	if !e.start.hasEnded.Load() {
		e.start.err.CompareAndSwap(nil, &err)
	}
	return err
}
