// Package engine is the store's database: a sorted map of bytes with one writer ([Batch]) and many readers ([Snapshot]). It
// hides Badger, and it alone chooses between the patches and the guards (docs/design/badger-patches.md).
package engine

import (
	"errors"
	"log/slog"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/threadlimit"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/diskwait"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/lsm"
	"cartwheel/storage/internal/salvage"
	"cartwheel/storage/internal/sector"
)

const mib = 1 << 20

// MonitorInterval is how often the store calls Monitor and checks for a hung commit, and how often waiting work polls.
const MonitorInterval = time.Second

var (
	ErrClosed   = errors.New("storage: closed")
	ErrNotFound = badger.ErrKeyNotFound
	ErrHalted   = guard.ErrHalted // the database is unavailable until the process restarts
)

// Config holds the settings, which storage.Config describes, and the engine's links to the store.
type Config struct {
	Dir, Owner                         string
	MemTableBytes, MinFreeBytes        int64
	LargeMemTableBytes, MinIngestBytes int64
	Fsync, CompactsEarly, MayHaveBlobs bool
	DiskThreads                        int
	CommitTimeout                      time.Duration
	FreeBytes                          func(dir string) (int64, error) // nil measures the real disk
	ReleaseSpace                       func(bytes int64) error
	ErrIfMissing                       error // if not nil, Open returns this error instead of creating a database
	Log                                *slog.Logger
	Probe                              *lsm.Probe

	// Background work depends on the state of the store.
	Stop               <-chan struct{}
	Failed, LowOnSpace func() error
	Operations         func() int64                      // grows while the store serves requests
	CompactionRate     func(read int) float64            // see storage.Config; may be nil
	BetweenBatches     func(add func(*Batch) error) bool // commits on the writer's goroutine, and reports success

	// The engine reports these events.
	Publish      func(records []Entry, at uint64, makeVisible func()) // a commit is durable
	SetStalled   func(bool)                                           // whether writes must wait for compactions
	CorruptBlock func(id BlockID, from, to []byte, cause error)       // the keys in [from, to) may be lost
	Lost         func(name string)                                    // any key may be lost
	Progress     func(salvage.Progress) error
	Corruptions  *atomic.Int64
}

// Engine is one database.
type Engine struct {
	Config

	inodeFilter inodeFilter
	start       startState
	copies      tableCopies

	Threads      threadlimit.Budget
	OtherThreads threadlimit.Gate // enforces Threads.Others

	Disk         *diskwait.Disk
	Limits       lsm.Limits
	Snapshots    *Snapshots
	Sectors      *sector.Tracker // set by WaitingForDisk
	LastCommitTS uint64          // only the writer may use it
	Failures     chan error      // errors for the watchdog; holds one, and further errors are dropped

	InitialTables uint64 // the result of disk.HashTableList before Open changed any table

	TableBytes      atomic.Int64 // size of the tables at the last measurement
	DeletedBytes    atomic.Int64 // size of the deleted records that may still be on disk (see reclaim.go)
	ObsoleteBytes   atomic.Int64 // like DeletedBytes, but including overwritten records
	Reclaiming      atomic.Bool  // whether a reclaim round is running
	IsReclaimWanted atomic.Bool  // whether a deletion of derived entries waits for a reclaim round

	Reclaims, Transactions, CommitNanos atomic.Int64 // statistics

	db            *badger.DB
	patched       lsm.PatchedDB // nil if Badger is unpatched; the next two fields are nil otherwise
	audit         *guard.Audit
	blocks        atomic.Pointer[guard.BlockChecker]
	badgerDir     string // the path under which Badger opens Config.Dir (see linkDatabaseDir)
	wals          *disk.LogWatch
	makeVisible   func()       // shows the last commit to readers; a field, so that commits do not allocate it
	dataBytes     atomic.Int64 // size of the tables and memtables at the last measurement, plus the bytes written since
	arrivingBytes atomic.Int64 // the part of dataBytes that Badger may not report yet
	memTables     memTableSizes
	compactions   compactionSpace
	compactionSem chan struct{} // serializes manual compactions, because Badger keeps only one pending request
	lastTables    tableState    // as of the last call of Monitor
	listSeeks     atomic.Int64  // since the last call of compactForLists
	listCost      listCost
	advice        tableAdvice
	commitMarker  string // the file that MarkLastCommit has created, if any

	hasWatchdog atomic.Bool // set by StartServing
}

// New returns an engine that is not open yet.
func New(cfg Config) *Engine {
	e := &Engine{Config: cfg, Limits: lsm.NewLimits(cfg.MemTableBytes), Failures: make(chan error, 1), compactionSem: make(chan struct{}, 1)}
	e.copies = newTableCopies()
	e.Threads = threadlimit.Divide(cfg.DiskThreads, runtime.GOMAXPROCS(0))
	e.OtherThreads = threadlimit.NewGate(e.Threads.Others)
	e.Disk = diskwait.NewDisk(e.Threads.Reads, e.Threads.Opens)
	return e
}

// Patched reports whether this program was built with the Badger patches (internal/devtools/badgerpatch).
func Patched() bool {
	_, ok := any((*badger.DB)(nil)).(interface{ Patched() })
	return ok
}

// CanReclaim reports whether the engine can flush and compact on request, so that deletes free disk space.
func (e *Engine) CanReclaim() bool { return e.patched != nil }

// Monitor measures the tables and prepares new ones for reads. It reports whether compactions have advanced during a stall.
func (e *Engine) Monitor() (hasProgressed bool) {
	e.MeasureTables()

	// To list its tables, an unpatched Badger reads all their indexes unverified, and can panic.
	if e.blocks.Load().IsOutdated() {
		e.RefreshBlockChecker()
	}

	hasProgressed = e.trackCompactionProgress()
	e.adviseTables()
	return hasProgressed
}

// ReportFailure asks the watchdog to fail the store with err, and never blocks. Badger reports
// errors while it holds locks, so it cannot fail the store directly, which calls back into the
// node.
func (e *Engine) ReportFailure(err error) {
	select {
	case e.Failures <- err:
	default: // One pending error is enough to fail the store.
	}
}

// Sleep waits for d, or until the store closes. It returns false if the store is closed or has
// failed.
func (e *Engine) Sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return e.Failed() == nil
	case <-e.Stop:
		return false
	}
}

// SleepWhile polls holds every MonitorInterval until it returns false. SleepWhile returns false if
// the store closes or fails first.
func (e *Engine) SleepWhile(holds func() bool) bool {
	for holds() {
		if !e.Sleep(MonitorInterval) {
			return false
		}
	}
	return true
}
