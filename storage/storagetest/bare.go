package storagetest

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"sync"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"cartwheel/storage/internal/disk"
)

// The bounds of a Bare. A batch fits into one transaction.
const (
	bareBatch   = 1024
	bareBytes   = 900 << 10
	bareWaiting = 16384
)

// errBareClosed and errBareFull are the errors of refused writes.
var (
	errBareClosed = errors.New("storagetest: the bare store is closed")
	errBareFull   = fmt.Errorf("storagetest: %d writes wait; let some of them finish first", bareWaiting)
)

// Bare is the least that a store on Badger can be: one goroutine commits the waiting writes in one
// transaction, and syncs the log as a store does. It reads no key before it writes it, and has no
// objects, clocks, checksums, cache or limits, so what a store costs more than a Bare is the
// store's own cost. It is for benchmarks, not for data. All methods are safe for concurrent use.
type Bare struct {
	db   *badger.DB
	logs *disk.LogWatch

	mu      sync.Mutex
	filled  sync.Cond // signalled when waiting is not empty, or closed
	waiting []bareWrite
	closed  bool

	done    chan struct{} // closed when the committing goroutine has ended
	closing sync.Once
}

type bareWrite struct {
	key, value []byte
	done       func(error)
}

// OpenBare opens a bare store in a directory, with the sizes that a store has by default. Its memtables have spread
// bytes more, so that replicas need not flush at the same moment.
func OpenBare(dir string, spread int64) (*Bare, error) {
	o := BareOptions(dir)
	o.MemTableSize += spread
	db, err := badger.OpenManaged(o)
	if err != nil {
		return nil, fmt.Errorf("open bare store in %s: %w", dir, err)
	}
	logs, err := disk.WatchLogs(dir, false, slog.Default())
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	b := &Bare{db: db, logs: logs, done: make(chan struct{})}
	b.filled.L = &b.mu
	go func() {
		defer close(b.done)
		b.commitAll()
	}()
	return b, nil
}

// BareOptions returns every option of Badger that a store sets by default, but the logger. Package
// storage cannot be imported here, as its own tests import this package; one of them compares.
func BareOptions(dir string) badger.Options {
	const mib = 1 << 20
	o := badger.DefaultOptions(dir)
	o.SyncWrites = !disk.OwnSync
	o.NumVersionsToKeep = 1
	o.DetectConflicts = false
	o.MetricsEnabled = false
	o.Logger = nil

	o.MemTableSize = 8 * mib
	o.NumMemtables = 2
	o.NumLevelZeroTables = 20
	o.NumLevelZeroTablesStall = 40
	o.NumCompactors = 2
	o.BaseTableSize = 4 * mib
	o.BaseLevelSize = 128 * mib
	o.LevelSizeMultiplier = 10
	o.TableSizeMultiplier = 2
	o.MaxLevels = 7
	o.CompactL0OnClose = false
	o.LmaxCompaction = false

	o.Compression = options.None
	o.ChecksumVerificationMode = options.NoVerification
	o.BlockSize = 4 << 10
	o.BloomFalsePositive = 0.0001
	o.BlockCacheSize = 0
	o.IndexCacheSize = 0

	o.ValueThreshold = 1 * mib
	o.ValueLogFileSize = 1 * mib
	o.ValueLogMaxEntries = 1 << 20
	return o
}

// Put queues a write and returns at once. done is called once, on the committing goroutine, when the
// value is on the disk or the batch has failed; it must not block. Before Put returns it is called
// with an error if the store is closed or too many writes wait. The slices are kept until then.
func (b *Bare) Put(key, value []byte, done func(error)) {
	if err := b.push(bareWrite{key, value, done}); err != nil {
		done(err)
	}
}

func (b *Bare) push(w bareWrite) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return errBareClosed
	case len(b.waiting) >= bareWaiting:
		return errBareFull
	}
	if b.waiting = append(b.waiting, w); len(b.waiting) == 1 {
		b.filled.Signal()
	}
	return nil
}

// waitForBatch waits for writes and moves up to a batch of them to batch. It returns none once the
// store is closed.
func (b *Bare) waitForBatch(batch []bareWrite) []bareWrite {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) == 0 && !b.closed {
		b.filled.Wait()
	}
	n := 0
	for bytes := 0; n < min(len(b.waiting), bareBatch); n++ {
		if bytes += len(b.waiting[n].key) + len(b.waiting[n].value); n > 0 && bytes > bareBytes {
			break
		}
	}
	batch = append(batch[:0], b.waiting[:n]...)
	rest := copy(b.waiting, b.waiting[n:])
	clear(b.waiting[rest:])
	b.waiting = b.waiting[:rest]
	return batch
}

// commitAll commits batches. Each has the writes that wait when the one before is answered.
func (b *Bare) commitAll() {
	var batch []bareWrite
	for at := b.db.MaxVersion() + 1; ; at++ {
		runtime.Gosched() // as in a store: callers that were just answered may write again
		if batch = b.waitForBatch(batch); len(batch) == 0 {
			return
		}
		began := time.Now()
		err := b.commit(batch, at)
		for _, w := range batch {
			w.done(err)
		}
		if n := time.Duration(len(batch)); n > 1 { // a store rests as long, so that batches grow
			time.Sleep(min(n*100*time.Microsecond, 2*time.Millisecond) - time.Since(began))
		}
	}
}

// commit writes a batch in one transaction, and syncs it.
func (b *Bare) commit(batch []bareWrite, at uint64) error {
	txn := b.db.NewTransactionAt(at-1, true)
	defer txn.Discard()
	for _, w := range batch {
		if err := txn.Set(w.key, w.value); err != nil {
			return fmt.Errorf("add to transaction: %w", err)
		}
	}
	if err := txn.CommitAt(at, nil); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	b.db.SetDiscardTs(at) // no reader looks for an older version: see Get
	return b.logs.Sync()
}

// Get returns a copy of the newest value of a key, nil if it has none. It does not wait for writes;
// one that is not durable yet may be seen.
func (b *Bare) Get(key []byte) ([]byte, error) {
	txn := b.db.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	item, err := txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %q: %w", key, err)
	}
	return item.ValueCopy(nil)
}

// Close waits for the writes that were accepted and closes the database. It may be called again, with
// no error then; no Get may be under way.
func (b *Bare) Close() (err error) {
	b.closing.Do(func() {
		b.mu.Lock()
		b.closed = true
		b.filled.Broadcast()
		b.mu.Unlock()
		<-b.done
		err = errors.Join(b.db.Close(), b.logs.Close())
	})
	return err
}
