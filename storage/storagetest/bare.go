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

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/lsm"
)

// These are the limits of a Bare. A batch always fits in one transaction.
const (
	bareMaxBatchWrites = 1024
	bareMaxBatchBytes  = 900 << 10
	bareMaxQueued      = 16384
)

var (
	errBareClosed = errors.New("storagetest: the bare store is closed")
	errBareFull   = fmt.Errorf("storagetest: %d writes wait; let some of them finish first", bareMaxQueued)
)

// Bare is a minimal store on Badger, which serves as the baseline in benchmarks and must not hold
// real data. One goroutine commits the queued writes in one transaction, and syncs the log as the
// real store does. Bare reads no key before writing it, and has no objects, clocks, checksums,
// cache or limits. The difference from Bare is therefore the real store's own cost. All methods are
// safe for concurrent use.
type Bare struct {
	db   *badger.DB
	logs *disk.LogWatch

	mu      sync.Mutex
	filled  sync.Cond // signaled when waiting becomes non-empty, and on Close
	waiting []bareWrite
	closed  bool

	done    chan struct{} // closed when the committing goroutine has exited
	closing sync.Once
}

type bareWrite struct {
	key, value []byte
	done       func(error)
}

// OpenBare opens a Bare in dir, with the real store's default sizes. It adds spread bytes to the
// memtable size, so that replicas can avoid flushing at the same moment.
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
		b.runCommitter()
	}()
	return b, nil
}

// BareOptions returns the Badger options that the real store uses by default, except for the logger.
func BareOptions(dir string) badger.Options { return lsm.Options(dir, lsm.DefaultMemTableBytes, true) }

// Put queues a write and returns immediately. done is called once on the committing goroutine, when
// the value is on disk or its batch has failed, and must not block. If the store is closed or the
// queue is full, done is called with an error before Put returns. The store holds key and value
// until it calls done.
func (b *Bare) Put(key, value []byte, done func(error)) {
	if err := b.push(bareWrite{key, value, done}); err != nil {
		done(err)
	}
}

// push queues w, or returns an error if the store is closed or the queue is full.
func (b *Bare) push(w bareWrite) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return errBareClosed
	case len(b.waiting) >= bareMaxQueued:
		return errBareFull
	}
	if b.waiting = append(b.waiting, w); len(b.waiting) == 1 {
		b.filled.Signal()
	}
	return nil
}

// waitForBatch blocks until writes are queued, and returns up to one batch of them, reusing the
// memory of batch. It returns an empty batch once the store is closed and the queue is drained.
func (b *Bare) waitForBatch(batch []bareWrite) []bareWrite {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) == 0 && !b.closed {
		b.filled.Wait()
	}
	n := 0
	for bytes := 0; n < min(len(b.waiting), bareMaxBatchWrites); n++ {
		if bytes += len(b.waiting[n].key) + len(b.waiting[n].value); n > 0 && bytes > bareMaxBatchBytes {
			break
		}
	}
	batch = append(batch[:0], b.waiting[:n]...)
	rest := copy(b.waiting, b.waiting[n:])
	clear(b.waiting[rest:])
	b.waiting = b.waiting[:rest]
	return batch
}

// runCommitter commits batches until the store is closed. Each batch has the writes that are queued
// when the previous batch has completed.
func (b *Bare) runCommitter() {
	var batch []bareWrite
	for at := b.db.MaxVersion() + 1; ; at++ {
		runtime.Gosched() // Yield like the real store, so that acknowledged callers can write again.
		if batch = b.waitForBatch(batch); len(batch) == 0 {
			return
		}
		start := time.Now()
		err := b.commit(batch, at)
		for _, w := range batch {
			w.done(err)
		}
		if n := time.Duration(len(batch)); n > 1 { // Wait as long as the real store does, so that batches grow.
			time.Sleep(min(n*100*time.Microsecond, 2*time.Millisecond) - time.Since(start))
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
	b.db.SetDiscardTs(at) // Get never reads an older version.
	return b.logs.Sync()
}

// Get returns a copy of the newest value of key, or nil if there is none. It does not wait for
// writes, and may return a value that is not durable yet.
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

// Close waits for the accepted writes and closes the database. Further calls return nil. No Get may
// be in flight.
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
