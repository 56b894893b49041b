package engine

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
)

// BlockID identifies a block of a table.
type BlockID struct {
	Table uint64
	Block int
}

// badgerEvents receives what Badger reports. Only the patched Badger calls CorruptBlock, StartCompaction,
// WriteBackTable and DiskFull.
type badgerEvents struct {
	e     *Engine
	audit *guard.Audit
}

// Debugf informs the audit of the progress of compactions. It logs nothing, because Badger calls it several times per transaction.
func (b badgerEvents) Debugf(format string, args ...any) { b.audit.Observe(format, args) }

// Warningf logs a warning from Badger, and informs the audit.
func (b badgerEvents) Warningf(format string, args ...any) {
	b.e.Log.Warn("Badger reported a warning", "text", strings.TrimSpace(fmt.Sprintf(format, args...)))
	b.audit.Observe(format, args)
}

// CorruptBlock reports a corrupt table block that Badger has found to the store.
func (b badgerEvents) CorruptBlock(table uint64, block int, from, to []byte, cause error) {
	b.e.CorruptBlock(BlockID{table, block}, from, to, cause)
}

// WriteBackTable sends the output of a flush or compaction to the disk, and leaves room for requests.
func (badgerEvents) WriteBackTable(f *os.File, size int64) error {
	return disk.FlushInGrowingSteps(f, size)
}

// Errorf logs an error from Badger and fails the store, unless Badger has only run out of disk
// space for a table. A manifest that could not be written always fails the store. Badger retries a failing flush
// forever and ignores a failing sync of its value log, so a logged error is the only sign of those failures.
func (b badgerEvents) Errorf(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	ofTable := strings.HasPrefix(format, "cannot start subcompaction") || strings.Contains(err.Error(), "error while creating table")
	if Patched() && ofTable && b.DiskFull(err) {
		b.e.Log.Warn("not enough disk space to write a table; the database will retry", "dir", b.e.Dir)
		return
	}
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	b.e.Log.Error("Badger reported an error", "text", text)
	// A flipped bit can make a value look like a pointer into the value log. Badger logs these two
	// messages and returns no bytes, so the record is treated as corrupt. Failing the store would
	// prevent the record's repair, again after every restart.
	if strings.HasPrefix(format, "Unable to read: Key: ") || strings.HasPrefix(format, "Key: ") {
		return
	}
	if strings.HasPrefix(format, "Received err: ") { // Open also returns this error, and may succeed after a repair.
		return
	}

	// The commit has returned this error, which fails the store. Badger logs it afterwards, perhaps so
	// late that Close would take it for a failure of its own flush.
	isCommitError := strings.HasPrefix(format, "writeRequests: ")
	if isCommitError && b.audit == nil {
		return
	}

	if err = fmt.Errorf("badger: %s", text); b.audit != nil {
		b.audit.Halt(err) // An unpatched Badger may panic or hang after an error. This also fails the store.
	} else {
		b.e.ReportFailure(err)
	}
}

// Infof logs an informational message from Badger at the debug level.
func (b badgerEvents) Infof(format string, args ...any) {
	b.e.Log.Debug("badger", "text", strings.TrimSpace(fmt.Sprintf(format, args...)))
}

// newAudit returns the audit for a database that is about to be opened, or nil if Badger is patched.
func (e *Engine) newAudit() *guard.Audit {
	if Patched() {
		return nil
	}
	v := e.newSalvager()
	return guard.NewAudit(guard.Config{
		SaveCheckpoint: func(tables []badger.TableInfo) error {
			e.adviseTables() // This is the first sign that a compaction is running.
			return v.SaveCheckpoint(tables)
		},
		ClearCheckpoint: v.ClearCheckpoint,
		VerifyTable:     func(id uint64) error { return v.VerifyBlocks(table.NewFilename(id, e.Dir)) },
		Halted:          e.ReportFailure,
		Lost:            func() { e.Lost("") },
		Compacted: func() {
			e.RefreshBlockChecker()
			e.adviseTables()
		},
	})
}

// StartServing disables read-ahead, and leaves failures to the watchdog.
func (e *Engine) StartServing() {
	e.hasWatchdog.Store(true)
	e.RefreshBlockChecker()
	e.startAdvising()
}

// RefreshBlockChecker prepares the verification of reads from the new tables, which otherwise falls to the next read.
func (e *Engine) RefreshBlockChecker() {
	if err := e.blocks.Load().Refresh(); err != nil && !errors.Is(err, ErrHalted) {
		e.Log.Warn("could not open a table file to verify reads from it; reads fail until a retry succeeds", "err", err)
	}
}

var errCorruptTable = errors.New("restart the node to replace the table")

// reportCorruptTable reports that all records of t may be lost, because the scans of an unpatched Badger stop reading a
// table at a corrupt block.
func (e *Engine) reportCorruptTable(t badger.TableInfo) {
	const unknownBlock = -1
	e.CorruptBlock(BlockID{t.ID, unknownBlock}, t.Left, t.Right, errCorruptTable)
}

// guardedVersion is the version of Badger whose log messages and file formats the guards know.
const guardedVersion = "v4.9.6"

// logUnpatched says what a binary without the Badger patches lacks. build is nil if it is unknown.
func logUnpatched(log *slog.Logger, build *debug.BuildInfo) {
	log.Info("this binary was built without the Badger patches; a binary from make is faster, frees disk space " +
		"after deletes, and copes better with a full or failing disk")
	for _, m := range cmp.Or(build, &debug.BuildInfo{}).Deps {
		if used := cmp.Or(m.Replace, m); m.Path == "github.com/dgraph-io/badger/v4" && (used.Path != m.Path || used.Version != guardedVersion) {
			log.Warn("this binary was built with a version of Badger that Cartwheel's guards do not know, so a crash or disk error "+
				"could lose data silently; build it with the supported version", "badger", used.Path+" "+used.Version, "supported", guardedVersion)
		}
	}
}
