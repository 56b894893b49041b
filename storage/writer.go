package storage

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// entry is one write to the database. A nil value deletes the key.
type entry struct {
	key, value []byte
	// For a local record, the cache gets the digest of the object, and cached in place of the value.
	digest uint64
	cached []byte
}

// writer collects entries into Badger transactions and commits them in order. After Open, only the
// batch writer uses it.
//
// Most batches fit in one transaction. A batch with large objects needs several, and each has its
// own sync.
type writer struct {
	s            *Store
	txn          *badger.Txn
	size         int64
	n            int
	cacheUpdates []entry // the transaction's changes to local records
	// syncBeforeVisible makes each commit sync before readers see it, even with Durability OS.
	syncBeforeVisible bool
}

// add adds all of entries to the same transaction. If they do not fit in the current transaction,
// add first commits it and starts another.
func (w *writer) add(entries ...entry) error {
	var size int64
	for _, e := range entries {
		size += int64(len(e.key) + len(e.value) + entryOverheadBytes)
	}
	if w.n > 0 && (w.size+size > w.s.limits.txnBytes || w.n+len(entries) > w.s.limits.txnEntries) {
		if err := w.commit(); err != nil {
			return err
		}
	}
	// Each transaction starts at the newest commit. There is no other writer, so there are no
	// conflicts.
	if w.txn == nil {
		w.txn = w.s.db.NewTransactionAt(w.s.lastCommitTS, true)
	}
	for _, e := range entries {
		var err error
		if e.value == nil {
			err = w.txn.Delete(e.key)
		} else {
			err = w.txn.Set(e.key, e.value)
		}
		if err != nil {
			return fmt.Errorf("add to transaction: %w", err)
		}
		// Only local records are cached, not hints, chunks or metadata.
		if e.key[0] == recordKeyspace.prefix {
			w.cacheUpdates = append(w.cacheUpdates, entry{key: e.key, value: e.cached, digest: e.digest})
		}
	}
	w.size += size
	w.n += len(entries)
	return nil
}

// commit makes the current transaction durable and then visible, in these steps:
//
//	hooks.commit        the entries are in the log, but perhaps only in the page cache
//	wals.Sync           the log is on disk
//	cache.applyCommit   readers see the commit
//
// In any other order, a reader could see a value that a power failure then loses.
//
// commit does nothing if no entry was added. It first waits for disk space (see
// awaitSpaceToCommit).
func (w *writer) commit() error {
	if w.txn == nil {
		return nil
	}
	txn, size, cacheUpdates := w.txn, w.size, w.cacheUpdates
	w.txn, w.size, w.n, w.cacheUpdates = nil, 0, 0, nil
	defer txn.Discard()
	if err := w.s.awaitSpaceToCommit(); err != nil {
		return err
	}
	if err := w.s.audit.ConfirmRead(); err != nil { // The entries may depend on any earlier read.
		return err
	}
	if err := txn.Set(anchorKey, nil); err != nil {
		return fmt.Errorf("add to transaction: %w", err)
	}
	size += int64(len(anchorKey) + entryOverheadBytes)
	// Count the bytes before the commit, because a failed commit may also have used the space.
	w.s.dataBytes.Add(size)
	at := w.s.lastCommitTS + 1
	began := time.Now()
	if err := w.s.hooks.commit(txn, at); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	w.s.lastCommitTS = at
	logs := w.s.wals.Switches()
	if err := w.s.wals.Sync(); err != nil {
		return err
	}
	if w.syncBeforeVisible {
		if err := w.s.syncAll(); err != nil {
			return err
		}
	}
	w.s.stats.commitTime.Add(int64(time.Since(began)))
	if w.s.wals.Switches() != logs { // A new log means that a memtable is being flushed to level 0.
		w.s.checkLevel0()
	}
	// publish returns the oldest snapshot in use. Compactions may drop the versions that no reader
	// at or after that snapshot can see.
	w.s.cache.applyCommit(cacheUpdates, at, func() { w.s.allowDiscard(w.s.snapshots.publish(at)) })
	w.s.stats.transactions.Add(1)
	return nil
}

// discard drops the entries that have not been committed.
func (w *writer) discard() {
	if w.txn != nil {
		w.txn.Discard()
		w.txn, w.size, w.n, w.cacheUpdates = nil, 0, 0, nil
	}
}

// writeRecord adds the entries that replace or delete the stored record r.before. r must have been
// encoded (see Store.encodeRecords). If the record has to be split into chunks, writeRecord sets
// r.after.head. It adds the old record to the counter of obsolete bytes.
func (w *writer) writeRecord(r *batchRecord) error {
	// Write the counter first, so that a crash between two transactions cannot leave it too low.
	if err := w.addObsoleteBytes(bytesMadeObsolete(r)); err != nil {
		return err
	}
	isDeleted := r.record.Object.Missing()
	if isDeleted && r.before.err == nil && r.before.size == 0 {
		return nil // The record was created and dropped in the same batch.
	}
	var buf [3]entry
	entries := append(buf[:0], w.retireRecord(r.key, r.before)...)
	e := entry{key: r.encoded.key, value: r.encoded.value, digest: r.digest}
	if !r.cold {
		e.cached = r.encoded.cached
	}
	if e.value == nil && !isDeleted {
		h, err := w.saveChunks(r.key, r.record.Append(make([]byte, 0, r.after.size)))
		if err != nil {
			return err
		}
		r.after.head, e.value = h, seal(e.key, h.append(newValue(formChunkHeader, chunkHeaderBytes)))
		// A single transaction switches the record to the new chunks and marks the old chunks as
		// garbage.
		entries = append(entries, entry{key: garbageKey(r.key, h.generation)})
	}
	if growth := r.after.blob.size - r.before.blob.size; growth != 0 {
		entries = append(entries, w.s.countBlobBytes(growth))
	}
	if err := w.add(append(entries, e)...); err != nil {
		return err
	}
	// The file of a corrupt record is kept, because the reference to it is in quarantine.
	if r.before.blob.isSet() && r.before.err == nil {
		w.s.blobs.retire(r.before.blob.id, w.s.lastCommitTS+1) // This is the timestamp of the current transaction.
	}
	return nil
}

// retireRecord returns the cleanup entries that must be in the same transaction as the replacement
// or deletion of the record old. Corrupt bytes are quarantined, so that a write never destroys the
// only copy. The chunks of a large record are marked as garbage, and are deleted after the batch or
// at the next Open. retireRecord appends those chunks to Store.pendingGarbage.
func (w *writer) retireRecord(k Key, old storedRecord) []entry {
	var changes []entry
	if old.err != nil && old.raw != nil {
		// Only the most recent corrupt value of a key is kept.
		changes = append(changes, entry{key: quarantineKeyspace.appendKey(nil, k), value: old.raw})
	}
	if old.err == nil && old.head.count > 0 {
		// The chunks of a corrupt record are kept, because its header is in quarantine.
		g := garbage{key: k, head: old.head}
		changes = append(changes, g.markerEntry())
		w.s.pendingGarbage = append(w.s.pendingGarbage, g)
	}
	return changes
}

// saveChunks adds the chunks of the large encoded record b, and returns their header, which the
// caller must add afterwards. The chunks may take several transactions. The first transaction marks
// them as garbage until the header is durable. After a crash in between, the old object is
// therefore intact, and the next Open deletes the chunks.
//
//	crash after          current record   the next Open deletes
//	the garbage marker   old              that marker
//	some or all chunks   old              the new chunks
//	the header           new              the old chunks
func (w *writer) saveChunks(k Key, b []byte) (chunkHeader, error) {
	size := w.s.limits.inline - sealBytes
	h := chunkHeader{
		// This timestamp is higher than that of every durable commit, even after a restart, so no
		// other generation of this key has the same number.
		generation: w.s.lastCommitTS + 1,
		count:      chunkCount(len(b), w.s.limits.inline),
		length:     uint64(len(b)),
		sum:        crc32.Checksum(b, castagnoli),
	}
	if err := w.add(garbage{key: k, head: h}.markerEntry()); err != nil {
		return chunkHeader{}, err
	}
	for i := range h.count {
		part := b[:min(size, len(b))]
		b = b[len(part):]
		key := chunkKey(k, h.generation, i)
		if err := w.add(entry{key: key, value: seal(key, append(newValue(formChunk, len(part)), part...))}); err != nil {
			return chunkHeader{}, err
		}
	}
	return h, nil
}

// chunkCount returns how many chunks a record of n bytes needs if each sealed value has at most
// inline bytes.
func chunkCount(n, inline int) uint32 {
	size := inline - sealBytes
	return uint32((n + size - 1) / size)
}

// garbage is a generation of chunks that no chunk header refers to.
type garbage struct {
	key  Key
	head chunkHeader // only generation and count are set
}

// markerEntry returns the database entry that marks g's chunks as garbage. Its value is the number
// of chunks.
func (g garbage) markerEntry() entry {
	key := garbageKey(g.key, g.head.generation)
	return entry{key: key, value: encodeMetadata(key, uint64(g.head.count))}
}

// deleteChunks adds the deletion of g's chunks, followed by the deletion of their garbage marker.
//
// The order matters if the deletion takes several transactions. After a crash between them, the
// next Open still finds the marker and deletes the remaining chunks.
func (w *writer) deleteChunks(g garbage) error {
	for i := range g.head.count {
		if err := w.add(entry{key: chunkKey(g.key, g.head.generation, i)}); err != nil {
			return err
		}
	}
	return w.add(entry{key: garbageKey(g.key, g.head.generation)})
}

// findGarbage returns the unreferenced chunks that a crash has left behind. It scans only the
// garbage markers, of which there is one for each large object that was being written.
func (s *Store) findGarbage(txn *badger.Txn) (found []garbage, err error) {
	for _, prefix := range [][]byte{garbageKeyspace.localPrefix(), garbageKeyspace.hintPrefix()} {
		some, err := s.findGarbageUnder(txn, prefix)
		if err != nil {
			return nil, err
		}
		found = append(found, some...)
	}
	return found, nil
}

// findGarbageUnder is like findGarbage, but reads only the markers with the given key prefix.
func (s *Store) findGarbageUnder(txn *badger.Txn, prefix []byte) (found []garbage, err error) {
	// Badger can panic on a corrupt block (see recoverRead). The store starts anyway, and some
	// chunks are never deleted.
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("could not finish deleting the unused chunks of large objects that a crash left behind; the remaining chunks still take up disk space",
				"err", fmt.Sprint(p))
		}
	}()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: prefix})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		key := it.Item().KeyCopy(nil)
		value, err := it.Item().ValueCopy(nil)
		if err != nil {
			return nil, fmt.Errorf("read garbage entry: %w", err)
		}
		// The marker identifies all the chunks by their key, generation and count.
		k, generation, ok := parseGarbageKey(key)
		n, err := decodeMetadata(key, value)
		if !ok || err != nil {
			continue // The marker is corrupt. Keeping the chunks is safer than deleting the wrong ones.
		}
		if st := s.readRecord(txn, k, skipLarge); st.head.generation == generation {
			continue // The record's header refers to these chunks, so they are in use.
		}
		found = append(found, garbage{key: k, head: chunkHeader{generation: generation, count: uint32(n)}})
	}
	return found, nil
}
