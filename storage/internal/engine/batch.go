package engine

import (
	"cmp"
	"fmt"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/lsm"
)

// anchorKey is the key that every commit writes (see guard.Anchor).
var anchorKey = []byte(guard.Anchor)

// Entry is one write to the database. A nil value deletes the key.
type Entry struct {
	Key, Value []byte
	// For a local record, the cache gets the digest of the object, its stub, and Cached in place of the value.
	Digest       uint64
	Cached, Stub []byte
	// IsTombstone makes the cache only replace what it has for the key, so that deletes evict nothing.
	IsTombstone bool
}

// Batch collects entries into Badger transactions and commits them in order. After Open, only the
// batch writer uses it.
//
// Most batches fit in one transaction. A batch with large objects needs several, and each has its
// own sync. A batch holds no resources, so it can be abandoned after an error.
type Batch struct {
	e            *Engine
	txn          *badger.Txn
	size         int64
	n            int
	cacheUpdates []Entry // the transaction's changes to local records
	// SyncBeforeVisible makes each commit sync before readers see it, even with Durability OS.
	SyncBeforeVisible bool
}

// NewBatch returns an empty batch with room for the given number of local records.
func (e *Engine) NewBatch(records int) Batch {
	return Batch{e: e, cacheUpdates: make([]Entry, 0, records)}
}

// MetadataEntry returns the entry that stores the named integer in the metadata keyspace.
func MetadataEntry(name string, n uint64) Entry {
	key := codec.MetadataKey(name)
	return Entry{Key: key, Value: codec.EncodeMetadata(key, n)}
}

// PutMetadata adds a MetadataEntry.
func (w *Batch) PutMetadata(name string, n uint64) error { return w.Add(MetadataEntry(name, n)) }

// Add adds all of entries to the same transaction. If they do not fit in the current transaction,
// Add first commits it and starts another.
func (w *Batch) Add(entries ...Entry) error {
	var size int64
	for _, e := range entries {
		size += int64(len(e.Key) + len(e.Value) + lsm.EntryOverheadBytes)
	}
	if w.n > 0 && (w.size+size > w.e.Limits.TxnBytes || w.n+len(entries) > w.e.Limits.TxnEntries) {
		if err := w.Commit(); err != nil {
			return err
		}
	}
	// Each transaction starts at the newest commit. There is no other writer, so there are no
	// conflicts.
	if w.txn == nil {
		w.txn = w.e.db.NewTransactionAt(w.e.LastCommitTS, true)
	}
	for _, e := range entries {
		var err error
		if e.Value == nil {
			err = w.txn.Delete(e.Key)
		} else {
			err = w.txn.Set(e.Key, e.Value)
		}
		if err != nil {
			return fmt.Errorf("add to transaction: %w", err)
		}
		// Only local records are cached, not hints, chunks or metadata.
		if e.Key[0] == codec.RecordKeyspace.Prefix {
			w.cacheUpdates = append(w.cacheUpdates, Entry{Key: e.Key, Value: e.Cached, Digest: e.Digest, Stub: e.Stub, IsTombstone: e.IsTombstone})
		}
	}
	w.size += size
	w.n += len(entries)
	return nil
}

// Commit makes the current transaction durable and then visible, in these steps:
//
//	Probe.Commit        the entries are in the log, but perhaps only in the page cache
//	wals.Sync           the log is on disk
//	Config.Publish      readers see the commit
//
// In any other order, a reader could see a value that a power failure then loses.
//
// Commit does nothing if no entry was added. It first waits for disk space (see
// awaitSpaceToCommit).
func (w *Batch) Commit() error {
	if w.txn == nil {
		return nil
	}
	txn, size, cacheUpdates := w.txn, w.size, w.cacheUpdates
	w.txn, w.size, w.n, w.cacheUpdates = nil, 0, 0, nil
	if err := w.e.awaitSpaceToCommit(); err != nil {
		return err
	}
	if err := cmp.Or(w.e.StartError(), w.e.audit.ConfirmRead()); err != nil { // The entries may depend on any earlier read.
		return err
	}
	if err := txn.Set(anchorKey, nil); err != nil {
		return fmt.Errorf("add to transaction: %w", err)
	}
	size += int64(len(anchorKey) + lsm.EntryOverheadBytes)
	at := w.e.LastCommitTS + 1
	began := time.Now()
	if err := w.e.addData(size, func() error { return w.e.Probe.Commit(txn, at) }); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	w.e.LastCommitTS = at
	logs := w.e.wals.Switches()
	if err := w.e.wals.Sync(); err != nil {
		return err
	}
	if w.SyncBeforeVisible {
		if err := w.e.SyncAll(); err != nil {
			return err
		}
	}
	w.e.CommitNanos.Add(int64(time.Since(began)))
	if w.e.wals.Switches() != logs { // A new log means that a memtable is being flushed to level 0.
		w.e.checkLevel0()
	}
	w.e.Publish(cacheUpdates, at, w.e.makeVisible)
	w.e.Transactions.Add(1)
	w.e.limitMemTable(size)
	return nil
}

// SyncAll syncs all commits so far. It does nothing with Durability Fsync, which syncs each commit.
func (e *Engine) SyncAll() error {
	if e.Fsync {
		return nil
	}
	if !disk.OwnSync {
		if err := e.db.Sync(); err != nil {
			return fmt.Errorf("sync the logs: %w", err)
		}
	}
	return e.wals.SyncAll()
}
