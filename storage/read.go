package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// storedRecord is the result of reading one record at one snapshot. The zero value is a missing
// record.
//
// The readers differ as follows:
//
//	             uses the cache   a chunked record          a corrupt record
//	Get          yes              waits for the semaphore   is an error
//	committer    yes              is read immediately       counts as missing (see loadRecord)
//	Scan         no               is read immediately       is an Item with Err
//	Names.Live   no               usually only one chunk    is an error; iteration continues
//
// Scans bypass the cache, because they must detect corruption in the database.
type storedRecord struct {
	record vclock.Record
	size   int         // length of the record's encoding; 0 if the record is missing or corrupt
	sealed []byte      // database value of an unchunked record; record aliases it
	head   chunkHeader // set for a chunked record
	raw    []byte      // database value of a corrupt record; nil if it was unreadable
	err    error       // wraps ErrCorrupt if the record is corrupt; record is then zero
}

// readCached returns the record of k from the cache. On a miss, or if the cached value fails
// verification, the result's size is 0.
func (s *Store) readCached(k Key) storedRecord {
	if k.Hint != "" {
		return storedRecord{}
	}
	var buf [128]byte // large enough for most keys
	key := recordKeyspace.appendKey(buf[:0], k)
	value := s.cache.get(key)
	if value == nil {
		return storedRecord{}
	}
	_, body, err := unseal(key, value)
	if err != nil {
		return storedRecord{}
	}
	record, err := vclock.DecodeRecord(body)
	if err != nil {
		return storedRecord{}
	}
	return storedRecord{record: record, size: len(body)}
}

// readRecord reads the record of k at a snapshot. The result is a copy that belongs to the caller.
func readRecord(txn *badger.Txn, k Key) storedRecord { return readRecordLimited(txn, k, nil) }

// semaphore limits concurrency to its capacity. A nil semaphore imposes no limit.
type semaphore chan struct{}

// defaultLargeReads is the default of Config.LargeReads. Assembling a chunked record takes up to 16
// MiB. More concurrent reads would not finish sooner, and a waiting read takes no memory. The limit
// does not apply to the committer or to scans.
const defaultLargeReads = 8

// readChunks reads and concatenates the chunks that h describes while holding the semaphore t,
// which limits how many large records are assembled at once. A nil t sets no limit.
func (t semaphore) readChunks(txn *badger.Txn, k Key, h chunkHeader) ([]byte, error) {
	if t != nil {
		t <- struct{}{}
		defer func() { <-t }()
	}
	return readChunks(txn, k, h)
}

// readRecordLimited is like readRecord, but holds the semaphore t while it assembles a chunked
// record.
func readRecordLimited(txn *badger.Txn, k Key, t semaphore) (st storedRecord) {
	defer recoverRead(&st)
	item, err := txn.Get(recordKey(k))
	// Only this error means that there is no record. After any other error the record may exist,
	// and a write must not silently treat it as missing.
	if errors.Is(err, badger.ErrKeyNotFound) {
		return storedRecord{}
	}
	if err != nil {
		return storedRecord{err: fmt.Errorf("%w: %w", ErrCorrupt, err)}
	}
	return readItem(txn, k, item, t)
}

// recoverRead must be deferred by a read. It converts a panic into an ErrCorrupt in st. Badger
// panics on a corrupt block whose offsets point outside the block, and one corrupt record must not
// crash the process. Recovering is safe because the panic interrupts only a read.
func recoverRead(st *storedRecord) {
	if p := recover(); p != nil {
		*st = storedRecord{err: fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)}
	}
}

// readItem verifies and decodes the record in item, which was found under k's key. If the record is
// chunked, readItem reads the chunks while holding the semaphore t, which may be nil.
func readItem(txn *badger.Txn, k Key, item *badger.Item, t semaphore) (st storedRecord) {
	defer recoverRead(&st)
	value, err := item.ValueCopy(nil)
	if err != nil {
		return storedRecord{err: fmt.Errorf("%w: %w", ErrCorrupt, err)}
	}
	// Keep the raw bytes until the record has proved valid, because a write over a corrupt record
	// quarantines them.
	st.raw = value
	form, body, err := unseal(item.Key(), value)
	switch {
	case err != nil:
		st.err = err
		return st
	case form == formChunkHeader:
		if st.head, st.err = decodeChunkHeader(body); st.err != nil {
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
	// The record is valid, so the raw bytes are not needed.
	if st.raw, st.size = nil, len(body); form == formRecord {
		st.sealed = value
	}
	return st
}

// readChunks reads, verifies and concatenates the chunks that h describes, and returns the encoded
// record. The header and the chunks come from the same snapshot, so a missing chunk or a wrong
// length always means corruption, never a concurrent write.
func readChunks(txn *badger.Txn, k Key, h chunkHeader) ([]byte, error) {
	var buf bytes.Buffer // Do not preallocate h.length, which may be corrupt and arbitrarily large.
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
		// All chunks except the last have the length of the first. A header that claims a greater
		// total is corrupt.
		if i == 0 && h.length <= uint64(len(body))*uint64(h.count) {
			buf.Grow(int(h.length))
		}
		buf.Write(body)
	}
	b := buf.Bytes()
	if uint64(len(b)) != h.length || crc32.Checksum(b, castagnoli) != h.sum {
		return nil, fmt.Errorf("%w: %d bytes in %d chunks do not match the chunk header", ErrCorrupt, len(b), h.count)
	}
	return b, nil
}

// getCopy returns a copy of the value under a database key, or badger.ErrKeyNotFound.
func getCopy(txn *badger.Txn, key []byte) ([]byte, error) {
	item, err := txn.Get(key)
	if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}
