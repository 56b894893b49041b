package storage

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/register"
	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/salvage"
	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// Store is one node's object store. All methods are safe for concurrent use. It must be closed with
// Close.
type Store struct {
	cfg       Config
	log       *slog.Logger
	limits    limits
	db        *badger.DB
	badgerDir string // the path under which Badger opens Config.Dir (see link.go)
	queue     *queue
	hooks     hooks

	// These guards are nil if Badger is patched (see guards.go).
	audit  *guard.Audit
	blocks atomic.Pointer[guard.BlockChecker]

	observers observers // Config.Observers, followed by the deprecated callbacks

	previousRun     uint64 // run id of the previous incarnation
	reapEpoch       atomic.Uint64
	durableAcceptor atomic.Pointer[register.Acceptor] // the state of acceptor after the last durable batch

	derived derived
	blobs   blobStore

	// After Open, only the committer's goroutine uses these fields.
	actors        *vclock.Actors
	acceptor      register.Acceptor
	clock         vclock.HybridClock
	slowReads     slowReads
	openedBatches uint64
	hints         hintSpace // written by the committer, read by any goroutine

	idempotencyKeys *idempotencyKeys
	retriedWrites   *idempotencyKeys // the same memory for retries with an ordinary request id; it does not delay reaping
	recentWrites    *recentWrites
	updateHistory   *crdt.History

	// After Open, only the batch writer's goroutine uses these fields.
	lastCommitTS   uint64
	pendingGarbage []garbage // replaced chunks that have yet to be deleted
	wals           *disk.LogWatch

	tasks         chan func()  // functions that the batch writer runs between two batches
	deletedBytes  atomic.Int64 // size of the deleted records that may still be on disk (see reclaim.go)
	obsoleteBytes atomic.Int64 // like deletedBytes, but including overwritten records

	reclaiming      atomic.Bool // whether a reclaim round is running
	isReclaimWanted atomic.Bool // whether a deletion of derived entries waits for a reclaim round
	// compactionSem serializes manual compactions, because Badger keeps only one pending request.
	compactionSem semaphore

	snapshots     *snapshots
	largeReadSem  semaphore // limits the very large records that Get reads concurrently
	cache         *cache
	corruptBlocks corruptBlockSet
	tableBytes    atomic.Int64 // size of Badger's tables at the last measurement
	dataBytes     atomic.Int64 // size of the tables and memtables at that time, plus the bytes written since
	compactions   compactionSpace
	lowSpace      atomic.Pointer[ReadOnlyError] // set while the store is in read-only mode for lack of space

	openedAt                time.Time  // reference time of the stopwatches
	applying                stopwatch  // runs while the committer works
	committing              stopwatch  // runs while the batch writer works
	sinceCompactionProgress stopwatch  // restarted whenever a compaction makes progress during a stall
	failures                chan error // errors for the watchdog; holds one, and further errors are dropped
	stats                   counters

	done         chan struct{} // closed when the committer and the batch writer have exited
	stopMonitors chan struct{}
	monitors     sync.WaitGroup
	closeOnce    sync.Once
	closeErr     error
}

// hooks are the points at which tests inject faults.
type hooks struct {
	commit func(txn *badger.Txn, at uint64) error // makes a transaction durable
	synced func()                                 // called when a batch is durable but not yet acknowledged
	lookup func(Key)                              // called before a write reads the database
	free   func(dir string) (int64, error)
	// writeBlob writes one blob file. It is called concurrently.
	writeBlob func(*blob.Group, blob.ID, []byte) error
	cores     int // number of goroutines that can run at once
	// options, if not nil, changes Badger's options before the database is opened.
	options func(*badger.Options)
}

// defaultHooks returns the hooks for production, which inject no faults: they commit to Badger and
// measure the real free space.
func defaultHooks() hooks {
	return hooks{
		commit: func(txn *badger.Txn, at uint64) error { return txn.CommitAt(at, nil) },
		synced: func() {},
		lookup: func(Key) {},
		free:   freeBytes,

		writeBlob: (*blob.Group).Write,
		cores:     runtime.GOMAXPROCS(0),
	}
}

// Open opens or creates the database in cfg.Dir, and starts the store's goroutines. After a crash,
// it blocks while the write-ahead logs are replayed. It returns an error if cfg is invalid, if
// another process uses the directory, if the disk has no space to replay the logs (ErrNoSpace), or
// if cfg.Run is the directory's previous run id. If the free space is below the reserve, the store
// starts in read-only mode. Open repairs or quarantines corrupt files, and reports any resulting
// data loss to the observers. It returns ErrOwner or ErrEmptied if the checks of cfg.Owner or
// cfg.MustExist fail.
func Open(cfg Config) (*Store, error) {
	h := defaultHooks()
	// Simulations wrap the commit in a simulated disk, which may be slow or fail.
	if commit := h.commit; cfg.Commit != nil {
		h.commit = func(txn *badger.Txn, at uint64) error {
			return cfg.Commit(func() error { return commit(txn, at) })
		}
	}
	if cfg.FreeBytes != nil {
		h.free = func(string) (int64, error) { return cfg.FreeBytes(), nil }
	}
	return open(cfg, h)
}

// open is like Open, but takes the fault injection hooks.
func open(cfg Config, h hooks) (*Store, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Run == 0 {
		cfg.Run = randomRunID()
	}
	s := newStore(cfg, h)
	var logs salvage.Result
	err := withDirLock(cfg.Dir, func() (err error) {
		if err = s.prepareFiles(); err == nil {
			logs, err = s.newSalvager().RepairAll()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	s.badgerDir = s.linkDatabaseDir()
	if err := s.flushOldLogs(logs); err != nil {
		return nil, err
	}
	// From here on, an error path must close the database, or the directory stays locked.
	if s.db, err = s.openBadger(func(*badger.Options) {}); err != nil {
		return nil, err
	}
	if err := s.initialize(); err != nil {
		return nil, errors.Join(err, s.closeBadger(s.db), s.wals.Close())
	}
	s.start()
	return s, nil
}

// newStore returns a store whose database is not open yet.
func newStore(cfg Config, h hooks) *Store {
	return &Store{
		cfg: cfg, log: cfg.Logger, hooks: h, badgerDir: cfg.Dir,
		observers:       append(slices.Clone(cfg.Observers), cfg.deprecatedObserver()),
		limits:          newLimits(cfg.MemTableBytes),
		queue:           newQueue(cfg.MaxQueueOps, cfg.MaxQueueBytes),
		openedAt:        time.Now(),
		actors:          vclock.NewActors(cfg.Run),
		clock:           vclock.HybridClock{Wall: cfg.Now},
		idempotencyKeys: newIdempotencyKeys(idempotencyKeysPerGeneration),
		retriedWrites:   newIdempotencyKeys(retriedWritesPerGeneration),
		recentWrites:    newRecentWrites(recentWritesPerGeneration),
		updateHistory:   crdt.NewHistory(updatesPerGeneration),
		cache:           newCache(cfg.CacheBytes, cfg.DigestBytes),
		largeReadSem:    make(semaphore, cfg.LargeReads),
		tasks:           make(chan func()),
		failures:        make(chan error, 1),
		done:            make(chan struct{}),
		stopMonitors:    make(chan struct{}),

		compactionSem: make(semaphore, 1),
	}
}

// withDirLock calls repair while it holds the lock that Badger takes on the directory of an open database. It fails
// immediately if another store holds that lock, because a repair would mistake that store's unfinished files for corrupt files.
func withDirLock(dir string, repair func() error) error {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return repair() // No store has the directory open.
	} else if err != nil {
		return fmt.Errorf("read database directory: %w", err)
	}
	defer f.Close()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("another process is using the database in %s; stop that process, or use another directory", dir)
	} else if err != nil {
		return fmt.Errorf("lock database directory %s: %w", dir, err)
	}
	// Close alone would not release the lock while a newly forked child process shares the descriptor.
	defer syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
	return repair()
}

// prepareFiles brings the directory into a state in which it can be repaired. It creates the
// directory if necessary. It fails if Config.MustExist is set and there is no database, or if the
// disk has too little space.
//
// The order matters. Logs are synced before anything reads them, and the free space is checked before
// any data is written.
func (s *Store) prepareFiles() error {
	if s.cfg.MustExist {
		// Check this before creating anything, because the directory's disk may not be mounted.
		if used, err := salvage.HasDatabaseFiles(s.cfg.Dir); err != nil {
			return err
		} else if !used {
			return s.emptyStoreError()
		}
	}
	if err := prepareDir(s.cfg.Dir); err != nil {
		return err
	}
	logIfUnpatched(s.log)
	largestLog, err := largestMismatchedLog(s.cfg.Dir, 0)
	if err != nil {
		return err
	}
	var flush int64 // A clean shutdown leaves no log, and therefore nothing to flush.
	if largestLog > 0 {
		flush = tableSpace(s.cfg.MemTableBytes)
	}
	return s.checkSpaceToStart(flush)
}

// start starts the store's goroutines, which Close stops. The last three are called the monitors.
//
//	goroutine       function         job
//	committer       runCommitter     applies and completes operations
//	batch writer    runBatchWriter   writes and syncs one batch at a time
//	watchdog        watchCommits     fails the store when the disk hangs
//	space monitor   watchSpace       enters and leaves read-only mode
//	reclaimer       runReclaimer     reclaims the space of deleted and overwritten records
//
// After a crash, another goroutine sweeps the blob files. Badger has its own goroutines for flushes and compactions.
func (s *Store) start() {
	// This goroutine is not in s.monitors, because Close must be able to abandon it when the disk
	// hangs.
	go func() {
		defer close(s.done)
		s.runCommitter()
	}()
	s.startBlockChecker()
	s.disableTableReadAhead()
	s.monitors.Go(s.watchCommits)
	s.monitors.Go(s.watchSpace)
	s.monitors.Go(s.runReclaimer)
	s.startBlobSweep()
}

// randomRunID returns a random, nonzero run id.
func randomRunID() (run uint64) {
	// Zero means "no run id" in Config and in FormerRun.
	for run == 0 {
		var b [8]byte
		rand.Read(b[:]) // This never fails.
		run = binary.BigEndian.Uint64(b[:])
	}
	return run
}

// Now returns the time on the store's clock (see Config.Now).
func (s *Store) Now() time.Time { return s.cfg.Now() }

// Get returns the object of k as of the last committed batch, or the zero Object if there is none.
// The object may be shared with other readers and must not be modified. Get blocks only for disk
// reads, and does not wait for a hung commit. A corrupt record is reported to the observers, and its
// error wraps ErrCorrupt. The other errors are ErrClosed, and those of a blob file or database that is unavailable,
// which fail the store.
func (s *Store) Get(k Key) (vclock.Object, error) {
	if o, ok := s.GetCached(k); ok {
		return o, nil
	}
	record, err := s.readUncached(k)
	return record.Object, err
}

// readUncached reads the record of k from the database, and adds it to the cache.
func (s *Store) readUncached(k Key) (vclock.Record, error) {
	at, ok := s.snapshots.acquire()
	if !ok {
		return vclock.Record{}, ErrClosed
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer txn.Discard()
	s.stats.gets.Add(1)
	// A very large record takes much memory, so the read may wait for the semaphore.
	corruptBefore, began := s.stats.corrupt.Load(), time.Now()
	st := s.readRecord(txn, k, waitTurn)
	s.stats.recordLookup(began)
	s.reportIfCorrupt(k, st)
	// A very large record has no sealed value, so only its digest is cached.
	if st.size > 0 && k.Hint == "" {
		s.cache.addIfCurrent(entry{key: recordKey(k), value: st.sealed, digest: objectDigest(st.record.Object)}, at)
		if s.stats.corrupt.Load() != corruptBefore {
			s.cache.remove(recordKey(k)) // The newly found corruption may affect this very record.
		}
	}
	return st.record, st.err
}

// GetCached returns the object of k if it is in memory, and never blocks. If ok is false, the
// database may still have the object.
func (s *Store) GetCached(k Key) (o vclock.Object, ok bool) {
	st := s.readCached(k)
	if st.size == 0 {
		return vclock.Object{}, false
	}
	s.stats.gets.Add(1)
	return st.record.Object, true
}

// CachedDigest returns the digest of k's object if the digest is cached. It never blocks, and
// therefore cannot detect corruption on disk. When a Get, write or scan finds the record corrupt,
// the digest is evicted.
func (s *Store) CachedDigest(k Key) (digest uint64, ok bool) {
	var buf [128]byte // large enough for most keys
	if digest = s.cache.getDigest(recordKeyspace.appendKey(buf[:0], k)); digest != 0 {
		s.stats.gets.Add(1)
	}
	return digest, digest != 0
}

// Put queues a client write and returns immediately. The outcome is passed to p.Done, normally on
// the committer's goroutine. If the queue rejects the write with ErrClosed, ErrFenced or ErrBusy,
// Done is called before Put returns. If the store fails while the write is queued, Done is called
// on another goroutine. After queuing, the possible errors are *TooLargeError,
// *TooManySiblingsError, and errors that wrap ErrHintsFull, ErrNoSpace or ErrFenced. The callbacks
// must not block or call Close.
func (s *Store) Put(p Put) {
	size := writeSize(&p.Write) + int64(keyBytes(p.Key))
	if p.Update != nil {
		size += p.Update.Size()
	}
	if p.Base != nil {
		size += int64(p.Base.Size())
	}
	s.submit(&op{kind: opPut, key: p.Key, write: p.Write, update: p.Update, base: p.Base, inBase: p.InBase,
		minted: p.Minted, donePut: p.Done, size: size})
}

// Merge queues the merge of a replicated object and returns immediately. Put describes when m.Done
// is called. A local record is never rejected for its size, but a hint may fail with ErrHintsFull.
func (s *Store) Merge(m Merge) {
	s.submit(&op{
		kind: opMerge, key: m.Key, object: m.Object, sync: m.Sync, cold: m.Cold, recovery: m.Recovery, unlogged: m.Unlogged, doneMerge: m.Done,
		size: int64(m.Object.Size()+keyBytes(m.Key)) + opOverheadBytes,
	})
}

// Drop queues the conditional deletion of a record and returns immediately. Put describes when
// d.Done is called. Drops go through the write queue, so no write can change the record between the
// digest comparison and the deletion.
func (s *Store) Drop(d Drop) {
	s.submit(&op{
		kind: opDrop, key: d.Key, digest: d.Digest, unlogged: d.Unlogged, doneDrop: d.Done,
		size: int64(keyBytes(d.Key)) + opOverheadBytes,
	})
}

// submit validates o and adds it to the queue. If either step fails, it calls o's Done callback
// with the error.
func (s *Store) submit(o *op) {
	if err := validateOp(o); err != nil {
		o.fail(err)
		return
	}
	if err := s.queue.push(o); err != nil {
		if errors.Is(err, ErrBusy) {
			s.stats.busy.Add(1)
		}
		o.fail(err)
	}
}

// validateOp returns an error if o would store a record that could not be read back.
func validateOp(o *op) error {
	if !o.hasRecord() {
		return nil
	}
	if n := len(o.key.Name); n == 0 || n > maxNameBytes {
		return fmt.Errorf("storage: a key name must have 1 to %d bytes, not %d", maxNameBytes, n)
	}
	if n := len(o.key.Hint); n > maxHintOwnerBytes {
		return fmt.Errorf("storage: the owner of a hint must have at most %d bytes, not %d", maxHintOwnerBytes, n)
	}
	// Every decoder rejects such a sibling, so the stored record would count as corrupt.
	if w := &o.write; w.Expiry < 0 || w.Deleted && len(w.Value) > 0 {
		return errors.New("storage: a write must not have a negative expiry, and a tombstone must not have a value")
	}
	return nil
}

// reportIfCorrupt does nothing unless st.err is set. Otherwise it counts and logs the corrupt
// record k, evicts it from the cache, and notifies the observers. If the record is only unavailable, it fails
// the store instead.
func (s *Store) reportIfCorrupt(k Key, st storedRecord) {
	if st.err == nil {
		return
	}
	if isUnavailable(st.err) {
		s.markFailed(st.err, false)
		return
	}
	s.stats.corrupt.Add(1)
	s.log.Error("found a corrupt record", "partition", k.Partition, "key", k.Name, "hint", k.Hint, "err", st.err)
	if k.Hint != "" {
		s.observers.notifyHintCorrupt(k.Name)
		return
	}
	// The cache may have a valid copy. The merge that repairs the object would then seem to change
	// nothing, and the record on disk would stay corrupt.
	s.cache.remove(recordKey(k))
	s.observers.notifyRecordCorrupt(k)
}
