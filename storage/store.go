package storage

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/storage/internal/disk"
	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// Store is one node's object store. All methods are safe for concurrent use. It ends with Close.
type Store struct {
	cfg    Config
	log    *slog.Logger
	limits limits
	db     *badger.DB
	queue  *queue
	hooks  hooks

	observers observers // Config.Observers, followed by the deprecated callbacks

	former     uint64 // run of the life before this one
	reapNumber atomic.Uint64

	// Only the committer's goroutine uses these once it runs.
	actors    *vclock.Actors
	clock     vclock.HybridClock
	slowReads slowReads
	hints     hintSpace // written by the committer, read by all

	replaced *replaced
	recent   *recent

	// Only the batch writer's goroutine uses these once it runs.
	last  uint64    // the newest commit's timestamp
	trash []garbage // chunks that were replaced and are to be deleted
	wals  *disk.LogWatch

	chores  chan func()  // the batch writer runs these between two batches
	deleted atomic.Int64 // bytes of deleted records that may still be on the disk (reclaim.go)
	stale   atomic.Int64 // the same with overwritten records

	reclaiming atomic.Bool // a round is under way
	compacting turns       // Badger takes one wish for a compaction at a time

	snapshots *snapshots
	large     turns // bounds the large records that Get reads at once
	cache     *cache
	blocks    damagedBlocks
	tables    atomic.Int64 // size of Badger's tables when they were last measured
	unflushed atomic.Int64 // size of its memtables at that time
	// unmeasured counts the bytes written since the tables were measured.
	unmeasured  atomic.Int64
	compactions compactionSpace
	lowSpace    atomic.Pointer[ReadOnlyError] // set while the store is in read-only mode for lack of space

	opened     time.Time  // the stopwatches count from here
	applying   stopwatch  // runs while the committer works
	committing stopwatch  // runs while the batch writer works
	progress   stopwatch  // runs since a compaction was last seen to make progress during a stall
	failures   chan error // errors that Badger reported; room for one, others only go to the log
	stats      counters

	done      chan struct{} // closed when the committer and the batch writer have ended
	stopGuard chan struct{}
	guards    sync.WaitGroup
	closing   sync.Once
	closeErr  error
}

// hooks are the places where tests inject faults.
type hooks struct {
	commit func(txn *badger.Txn, at uint64) error // makes a transaction durable
	synced func()                                 // a batch is durable and not yet answered
	lookup func(Key)                              // a write is about to read the database
	free   func(dir string) (int64, error)
	// options, if not nil, changes Badger's options before the database is opened.
	options func(*badger.Options)
}

func defaultHooks() hooks {
	return hooks{
		commit: func(txn *badger.Txn, at uint64) error { return txn.CommitAt(at, nil) },
		synced: func() {},
		lookup: func(Key) {},
		free:   freeBytes,
	}
}

// Open opens the database in cfg.Dir, making it if there is none, and starts the committer. It
// blocks while logs of an unclean stop are replayed. It refuses a configuration that does not
// validate, a directory that another process uses, a disk without room to replay the logs
// (ErrNoSpace), and a run that the directory has already seen. On a disk with less free space than the
// reserve, the store starts in read-only mode.
func Open(cfg Config) (*Store, error) {
	h := defaultHooks()
	// Simulations put a disk of their own between the store and Badger, which may be slow or fail.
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

func open(cfg Config, h hooks) (*Store, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Run == 0 {
		cfg.Run = drawRun()
	}
	s := newStore(cfg, h)
	if err := s.repairFiles(); err != nil {
		return nil, err
	}
	var err error
	// From here on an error must close what is open, or the directory stays locked.
	if s.db, err = s.openBadger(spreadMemTable(cfg.MemTableBytes, cfg.Owner)); err != nil {
		return nil, err
	}
	if err := s.prepareToCommit(); err != nil {
		return nil, errors.Join(err, s.db.Close(), s.wals.Close())
	}
	s.start()
	return s, nil
}

// newStore returns a store without its database.
func newStore(cfg Config, h hooks) *Store {
	return &Store{
		cfg: cfg, log: cfg.Logger, hooks: h,
		observers: append(slices.Clone(cfg.Observers), cfg.deprecatedObserver()),
		limits:    newLimits(cfg.MemTableBytes),
		queue:     newQueue(cfg.MaxQueueOps, cfg.MaxQueueBytes),
		opened:    time.Now(),
		actors:    vclock.NewActors(cfg.Run),
		clock:     vclock.HybridClock{Wall: cfg.Now},
		replaced:  newReplaced(replacedPerGeneration),
		recent:    newRecent(recentPerGeneration),
		cache:     newCache(cfg.CacheBytes, cfg.DigestBytes),
		large:     make(turns, cfg.LargeReads),
		chores:    make(chan func()),
		failures:  make(chan error, 1),
		done:      make(chan struct{}),
		stopGuard: make(chan struct{}),

		compacting: make(turns, 1),
	}
}

// repairFiles brings the directory to a state from which Badger can open it.
//
// The order matters. Logs are synced before anything reads them, damaged files go before Badger would
// stumble over them, and the space is checked before the first byte is written.
func (s *Store) repairFiles() error {
	if s.cfg.MustExist {
		// Checked before anything is made there: the disk of this directory may not be mounted.
		if used, err := holdsRecords(s.cfg.Dir); err != nil {
			return err
		} else if !used {
			return s.emptied()
		}
	}
	if err := prepareDir(s.cfg.Dir); err != nil {
		return err
	}
	warnOfFaults(s.log)
	largestLog, err := largestOddLog(s.cfg.Dir, 0)
	if err != nil {
		return err
	}
	var flush int64 // a clean shutdown leaves no log, and then there is nothing to flush
	if largestLog > 0 {
		flush = tableRoom(s.cfg.MemTableBytes)
	}
	if err := s.checkRoomToStart(flush); err != nil {
		return err
	}
	if err := s.salvage(); err != nil {
		return err
	}
	return s.replayOddLogs()
}

// start starts the committer and the guard. Close ends both.
//
//	goroutine       function         work
//	committer       runCommitter     applies operations and answers them
//	batch writer    runBatchWriter   writes and syncs a batch at a time
//	guard           watchCommits     fails the store when the disk hangs; uses no disk itself
//	guard           watchSpace       measures the database, and enters and leaves read-only mode
//	guard           watchDeleted     brings the space of deleted records back
//
// Badger has goroutines of its own, for flushes and compactions.
func (s *Store) start() {
	// Not one of the guards: Close must be able to give this goroutine up when the disk hangs.
	go func() {
		defer close(s.done)
		s.runCommitter()
	}()
	s.adviseTables()
	s.guards.Go(s.watchCommits)
	s.guards.Go(s.watchSpace)
	s.guards.Go(s.watchDeleted)
}

// drawRun returns a random run, which is never 0.
func drawRun() (run uint64) {
	// 0 stands for "no run" in a configuration and in FormerRun.
	for run == 0 {
		var b [8]byte
		rand.Read(b[:]) // never fails
		run = binary.BigEndian.Uint64(b[:])
	}
	return run
}

// Get returns the object of k as of the last committed batch, or the zero Object if there is none.
// The object may be shared with other readers and must not be changed. It blocks for disk reads only,
// also while a commit hangs. Errors are ErrCorrupt (wrapped) and ErrClosed.
func (s *Store) Get(k Key) (vclock.Object, error) {
	if o, ok := s.GetCached(k); ok {
		return o, nil
	}
	at, ok := s.snapshots.acquire()
	if !ok {
		return vclock.Object{}, ErrClosed
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer txn.Discard()
	s.stats.gets.Add(1)
	// A record in chunks is put together in memory, so it may have to wait for its turn.
	damages, began := s.stats.corrupt.Load(), time.Now()
	st := readInTurn(txn, k, s.large)
	s.stats.lookedUp(began)
	s.noteDamage(k, st)
	// A record in chunks has no sealed value: only its digest is worth keeping in memory.
	if st.size > 0 && k.Hint == "" {
		s.cache.fill(entry{key: recordKey(k), value: st.sealed, digest: digest(st.record.Object)}, at)
		if s.stats.corrupt.Load() != damages {
			s.cache.forget(recordKey(k)) // the disk may have lost this very record meanwhile
		}
	}
	return st.record.Object, st.err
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

// CachedDigest returns the digest of an object if that is in memory. It never blocks. It does not meet damage on the disk:
// Get, writes and scans do, and then the digest is forgotten.
func (s *Store) CachedDigest(k Key) (digest uint64, ok bool) {
	var buf [128]byte // most keys fit
	if digest = s.cache.digest(recordKeyspace.appendKey(buf[:0], k)); digest != 0 {
		s.stats.gets.Add(1)
	}
	return digest, digest != 0
}

// Put queues a client write and returns at once. The outcome goes to p.Done, on the committer's
// goroutine. If the write is refused with ErrClosed, ErrFenced or ErrBusy, Done is called before
// Put returns; if the store fails while the write waits, Done is called on another
// goroutine. Later outcomes are *TooLargeError, *TooManySiblingsError, ErrHintsFull, ErrNoSpace and
// ErrFenced (all three wrapped). The callbacks must not block and must not call Close.
func (s *Store) Put(p Put) {
	s.submit(&op{
		kind: opPut, key: p.Key, write: p.Write, minted: p.Minted, donePut: p.Done,
		size: writeSize(&p.Write) + int64(keyBytes(p.Key)),
	})
}

// Merge queues a replicated object and returns at once; see Put. An own copy is never refused for
// its size. A hint may find no room (ErrHintsFull).
func (s *Store) Merge(m Merge) {
	s.submit(&op{
		kind: opMerge, key: m.Key, object: m.Object, sync: m.Sync, cold: m.Cold, recovery: m.Recovery, doneMerge: m.Done,
		size: int64(m.Object.Size()+keyBytes(m.Key)) + opOverheadBytes,
	})
}

// Drop queues the deletion of a record and returns at once; see Put for when d.Done is called.
// Drops take their place in the queue, so nothing can change the record between the comparison and
// the deletion.
func (s *Store) Drop(d Drop) {
	s.submit(&op{
		kind: opDrop, key: d.Key, digest: d.Digest, doneDrop: d.Done,
		size: int64(keyBytes(d.Key)) + opOverheadBytes,
	})
}

// submit puts an operation into the queue, or answers it with the reason why not.
func (s *Store) submit(o *op) {
	if err := checkOp(o); err != nil {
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

// checkOp refuses operations that would store a record that nobody could read again.
func checkOp(o *op) error {
	if o.kind == opMark || o.kind == opReapNumber {
		return nil
	}
	if n := len(o.key.Name); n == 0 || n > maxNameBytes {
		return fmt.Errorf("storage: a key name must have 1 to %d bytes, not %d", maxNameBytes, n)
	}
	if n := len(o.key.Hint); n > maxHintBytes {
		return fmt.Errorf("storage: the owner of a hint must have at most %d bytes, not %d", maxHintBytes, n)
	}
	// Every decoder refuses such a sibling, so the stored record would count as corrupt.
	if w := &o.write; w.Expiry < 0 || w.Deleted && len(w.Value) > 0 {
		return errors.New("storage: a write must not have a negative expiry, and a tombstone must not have a value")
	}
	return nil
}

// noteDamage counts and logs a record that was found corrupt, and tells the node (Observer.RecordCorrupt).
func (s *Store) noteDamage(k Key, st stored) {
	if st.err == nil {
		return
	}
	s.stats.corrupt.Add(1)
	s.log.Error("found a corrupt record", "partition", k.Partition, "key", k.Name, "hint", k.Hint, "err", st.err)
	if k.Hint != "" {
		s.observers.notifyHintCorrupt(k.Name)
		return
	}
	// The cache may have a sound copy. Then the merge that brings the object back would change
	// nothing, and the record on the disk would stay corrupt.
	s.cache.forget(recordKey(k))
	s.observers.notifyRecordCorrupt(k)
}
