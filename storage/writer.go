package storage

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// entry is one change of the database. A nil value deletes the key.
type entry struct {
	key, value []byte
	digest     uint64 // of a record's object, for the cache
	cold       bool   // the cache takes the digest, and forgets the record
}

// writer collects changes into Badger transactions and commits them in order. Only the batch writer
// uses it.
//
// Most batches are one transaction. A batch with large objects takes several, each with a sync of its
// own.
type writer struct {
	s    *Store
	txn  *badger.Txn
	size int64
	n    int
	own  []entry // the changes of own records, for the cache
}

// add puts entries into the present transaction, all of them into the same one. If they do not fit,
// it commits that transaction first and begins another.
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
	// Each transaction begins at the newest commit. Nobody else writes, so there are no conflicts.
	if w.txn == nil {
		w.txn = w.s.db.NewTransactionAt(w.s.last, true)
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
		// Hints, chunks and notes are of no use in the cache.
		if e.key[0] == recordKeyspace.prefix {
			if e.cold {
				e.value = nil
			}
			w.own = append(w.own, e)
		}
	}
	w.size += size
	w.n += len(entries)
	return nil
}

// commit makes every added entry durable and visible.
//
//	hooks.commit    the log has the entries, but perhaps only in the page cache
//	wals.Sync       the log is on the disk
//	cache.replace   readers see the commit
//
// In any other order a reader could see a value that a power cut then takes back.
func (w *writer) commit() error {
	if w.txn == nil {
		return nil
	}
	txn, size, own := w.txn, w.size, w.own
	w.txn, w.size, w.n, w.own = nil, 0, 0, nil
	defer txn.Discard()
	if err := w.s.awaitRoomToCommit(); err != nil {
		return err
	}
	// Counted before the commit: a commit that fails may have taken the space as well.
	w.s.unmeasured.Add(size)
	at, began := w.s.last+1, time.Now()
	if err := w.s.hooks.commit(txn, at); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	w.s.last = at
	logs := w.s.wals.Switches()
	if err := w.s.wals.Sync(); err != nil {
		return err
	}
	w.s.stats.commitTime.Add(int64(time.Since(began)))
	if w.s.wals.Switches() != logs { // a new log: the memtable of the old one is on its way to level 0
		w.s.checkLevel0()
	}
	// publish returns the oldest snapshot in use. Compactions may drop what no reader from there on
	// sees.
	w.s.cache.replace(own, at, func() { w.s.db.SetDiscardTs(w.s.snapshots.publish(at)) })
	w.s.stats.transactions.Add(1)
	return nil
}

// discard forgets the entries that were not committed.
func (w *writer) discard() {
	if w.txn != nil {
		w.txn.Discard()
		w.txn, w.size, w.n, w.own = nil, 0, 0, nil
	}
}

// writeRecord adds the changes that bring the database from r.before to r.record.
func (w *writer) writeRecord(r *batchRecord) error {
	// The count goes first: a crash between two transactions must not leave it too low.
	if err := w.countStale(staleBytes(r)); err != nil {
		return err
	}
	if r.record.Object.Missing() {
		return w.deleteRecord(r.key, r.before)
	}
	r.after = stored{record: r.record, size: recordSize(r.record)}
	r.digest = r.record.Object.Digest()
	return w.saveRecord(r)
}

// retire returns the changes that must be in the same transaction as the replacement of the record
// old. Corrupt bytes go to quarantine, so that no write destroys the only copy. Chunks of a large
// record become garbage: they are deleted after the batch, or at the next Open.
func (w *writer) retire(k Key, old stored) []entry {
	var changes []entry
	if old.err != nil && old.raw != nil {
		// Only the latest damaged bytes of a key are kept.
		changes = append(changes, entry{key: quarantineKeyspace.appendKey(nil, k), value: old.raw})
	}
	if old.err == nil && old.head.count > 0 {
		// Chunks of a corrupt record stay, as its head is in quarantine.
		g := garbage{key: k, head: old.head}
		changes = append(changes, g.entry())
		w.s.trash = append(w.s.trash, g)
	}
	return changes
}

// deleteRecord adds the deletion of the record old, if there is one.
func (w *writer) deleteRecord(k Key, old stored) error {
	if old.err == nil && old.size == 0 {
		return nil // the record was made and dropped in one batch
	}
	return w.add(append(w.retire(k, old), entry{key: recordKey(k)})...)
}

// saveRecord adds the changes that replace r.before by r.after. If the record is stored in chunks, it sets
// r.after.head.
func (w *writer) saveRecord(r *batchRecord) error {
	k, n := r.key, r.after.size
	key := recordKey(k)
	var room [2]entry
	head := append(room[:0], w.retire(k, r.before)...)
	if n+sealBytes <= w.s.limits.inline {
		value := seal(key, r.record.Append(newValue(formRecord, n)))
		return w.add(append(head, entry{key, value, r.digest, r.cold})...)
	}
	h, err := w.saveChunks(k, r.record.Append(make([]byte, 0, n)))
	if err != nil {
		return err
	}
	r.after.head = h
	value := seal(key, h.append(newValue(formHead, headBytes)))
	// One transaction makes the new chunks the record, and the former chunks garbage.
	head = append(head, entry{key: garbageKey(k, h.generation)}, entry{key, value, r.digest, r.cold})
	return w.add(head...)
}

// saveChunks adds the chunks of a large record b and returns their head, which the caller adds
// after them. The chunks may take several transactions. Until the head is durable they are garbage,
// and the first transaction says so: after a crash in between the old object is intact, and the
// next Open deletes the chunks.
//
//	a crash after            leaves as record   and the next Open deletes
//	the garbage entry        the old one        that entry
//	some or all chunks       the old one        the new chunks
//	the head                 the new one        the old chunks
func (w *writer) saveChunks(k Key, b []byte) (head, error) {
	size := w.s.limits.inline - sealBytes
	h := head{
		// This timestamp is higher than that of every durable commit, also after a restart. So no other
		// generation of this key has the number.
		generation: w.s.last + 1,
		count:      chunkCount(len(b), w.s.limits.inline),
		length:     uint64(len(b)),
		sum:        crc32.Checksum(b, castagnoli),
	}
	if err := w.add(garbage{key: k, head: h}.entry()); err != nil {
		return head{}, err
	}
	for i := range h.count {
		part := b[:min(size, len(b))]
		b = b[len(part):]
		key := chunkKey(k, h.generation, i)
		if err := w.add(entry{key: key, value: seal(key, append(newValue(formChunk, len(part)), part...))}); err != nil {
			return head{}, err
		}
	}
	return h, nil
}

// chunkCount returns how many chunks a record of n bytes takes when a value has at most inline bytes.
func chunkCount(n, inline int) uint32 {
	size := inline - sealBytes
	return uint32((n + size - 1) / size)
}

// garbage is a generation of chunks that no head names.
type garbage struct {
	key  Key
	head head // only generation and count are set
}

func (g garbage) entry() entry {
	key := garbageKey(g.key, g.head.generation)
	return entry{key: key, value: newNote(key, uint64(g.head.count))}
}

// remove adds the deletion of the chunks, and after the last of them that of the garbage entry.
//
// This order matters where the deletion takes several transactions: after a crash between them the
// next Open finds the entry, and deletes the rest.
func (w *writer) remove(g garbage) error {
	for i := range g.head.count {
		if err := w.add(entry{key: chunkKey(g.key, g.head.generation, i)}); err != nil {
			return err
		}
	}
	return w.add(entry{key: garbageKey(g.key, g.head.generation)})
}

// findGarbage returns the chunks that a crash left behind. It only reads garbage entries: there is
// one for each large object that was being written.
func (s *Store) findGarbage(txn *badger.Txn) (found []garbage, err error) {
	for _, prefix := range [][]byte{garbageKeyspace.localPrefix(), garbageKeyspace.hintPrefix()} {
		some, err := s.garbageOf(txn, prefix)
		if err != nil {
			return nil, err
		}
		found = append(found, some...)
	}
	return found, nil
}

// garbageOf returns the garbage of own copies, or of hints.
func (s *Store) garbageOf(txn *badger.Txn, prefix []byte) (found []garbage, err error) {
	// See recoverRead. The store starts all the same: some chunks are never deleted.
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("could not find all the pieces of large objects that a crash left behind; their disk space is not reclaimed",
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
		// The entry has all that is needed to name the chunks: their key, generation and number.
		k, generation, ok := parseGarbageKey(key)
		n, err := decodeNote(key, value)
		if !ok || err != nil {
			continue // the entry is damaged: better keep the chunks than delete wrong ones
		}
		if st := readRecord(txn, k); st.head.generation == generation {
			continue // the head names these chunks, so they are in use
		}
		found = append(found, garbage{key: k, head: head{generation: generation, count: uint32(n)}})
	}
	return found, nil
}
