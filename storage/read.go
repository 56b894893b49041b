package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// stored is what the database has under one key at one snapshot. The zero stored is a missing
// record.
//
// Who reads records, and how:
//
//	             looks into the cache   a large record     a damaged record
//	Get          yes                    waits for a turn   is an error
//	committer    yes                    at once            counts as missing, see loadRecord
//	Scan         no                     at once            is an Item with Err
//	Names.Live   no                     mostly one chunk   is an error, and the walk can go on
//
// Scans leave the cache alone, as they are to find what the disk does to records.
type stored struct {
	record vclock.Record
	size   int    // length of the record's encoding; 0 if the record is missing or corrupt
	sealed []byte // the database value that holds the whole record, which aliases it
	head   head   // of a record in chunks
	raw    []byte // the database value of a corrupt record, nil if it could not be read
	err    error  // wraps ErrCorrupt if the record is corrupt; then record is zero
}

// readCached returns the record of k if the cache has it. Otherwise, or if the cached value is
// damaged, the size of the result is 0.
func (s *Store) readCached(k Key) stored {
	if k.Hint != "" {
		return stored{}
	}
	var buf [128]byte // most keys fit
	key := recordKeyspace.appendKey(buf[:0], k)
	value := s.cache.get(key)
	if value == nil {
		return stored{}
	}
	_, body, err := unseal(key, value)
	if err != nil {
		return stored{}
	}
	record, err := vclock.DecodeRecord(body)
	if err != nil {
		return stored{}
	}
	return stored{record: record, size: len(body)}
}

// readRecord reads the record of k at a snapshot. The result is a copy that belongs to the caller.
func readRecord(txn *badger.Txn, k Key) stored { return readInTurn(txn, k, nil) }

// turns bounds how many large records are put together at once. Each takes up to 16 MiB; more at
// once would not be finished earlier, and a record that waits takes no memory. A nil turns has no
// bound.
type turns chan struct{}

// largeReads is the default of Config.LargeReads. The committer and scans need no turn.
const largeReads = 8

// readChunks waits for a turn and calls readChunks.
func (t turns) readChunks(txn *badger.Txn, k Key, h head) ([]byte, error) {
	if t != nil {
		t <- struct{}{}
		defer func() { <-t }()
	}
	return readChunks(txn, k, h)
}

// readInTurn is readRecord, but a large record waits for its turn.
func readInTurn(txn *badger.Txn, k Key, t turns) (st stored) {
	defer recoverRead(&st)
	item, err := txn.Get(recordKey(k))
	// Only this error means that there is no record. After any other one the record may exist, and
	// a write must not take it for missing without a word.
	if errors.Is(err, badger.ErrKeyNotFound) {
		return stored{}
	}
	if err != nil {
		return stored{err: fmt.Errorf("%w: %w", ErrCorrupt, err)}
	}
	return readItem(txn, k, item, t)
}

// recoverRead is deferred by reads. Badger panics on some damaged blocks, where its index points
// outside of them. One damaged record must not end the process, so the panic becomes ErrCorrupt.
// This is safe as only reads are under way.
func recoverRead(st *stored) {
	if p := recover(); p != nil {
		*st = stored{err: fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)}
	}
}

// readItem is readRecord for an item that was found under the key of k.
func readItem(txn *badger.Txn, k Key, item *badger.Item, t turns) (st stored) {
	defer recoverRead(&st)
	value, err := item.ValueCopy(nil)
	if err != nil {
		return stored{err: fmt.Errorf("%w: %w", ErrCorrupt, err)}
	}
	// Kept until the record is known to be sound: a write over a corrupt record puts raw in
	// quarantine.
	st.raw = value
	form, body, err := unseal(item.Key(), value)
	switch {
	case err != nil:
		st.err = err
		return st
	case form == formHead:
		if st.head, st.err = decodeHead(body); st.err != nil {
			return st
		}
		if body, st.err = t.readChunks(txn, k, st.head); st.err != nil {
			return st
		}
	case form != formRecord:
		st.err = fmt.Errorf("%w: expected a record, found entry type %d", ErrCorrupt, form)
		return st
	}
	if st.record, err = vclock.DecodeRecord(body); err != nil {
		st.record = vclock.Record{}
		st.err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		return st
	}
	// The record is sound, so nobody needs its raw bytes.
	if st.raw, st.size = nil, len(body); form == formRecord {
		st.sealed = value
	}
	return st
}

// readChunks puts a record together from its chunks. Head and chunks come from one snapshot, so a
// missing chunk or a wrong length is damage and never a write under way.
func readChunks(txn *badger.Txn, k Key, h head) ([]byte, error) {
	var whole bytes.Buffer // grows with the chunks: h.length may be damaged, and ask for any memory
	for i := range h.count {
		key := chunkKey(k, h.generation, i)
		value, err := getCopy(txn, key)
		if err != nil {
			return nil, fmt.Errorf("%w: chunk %d of %d: %w", ErrCorrupt, i, h.count, err)
		}
		form, body, err := unseal(key, value)
		if err != nil {
			return nil, fmt.Errorf("chunk %d of %d: %w", i, h.count, err)
		}
		if form != formChunk {
			return nil, fmt.Errorf("%w: chunk %d of %d has the wrong entry type %d", ErrCorrupt, i, h.count, form)
		}
		// All chunks but the last have the length of the first one. A head that claims more is
		// damaged.
		if i == 0 && h.length <= uint64(len(body))*uint64(h.count) {
			whole.Grow(int(h.length))
		}
		whole.Write(body)
	}
	b := whole.Bytes()
	if uint64(len(b)) != h.length || crc32.Checksum(b, castagnoli) != h.sum {
		return nil, fmt.Errorf("%w: %d bytes in %d chunks do not match the chunk header", ErrCorrupt, len(b), h.count)
	}
	return b, nil
}

func getCopy(txn *badger.Txn, key []byte) ([]byte, error) {
	item, err := txn.Get(key)
	if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}
