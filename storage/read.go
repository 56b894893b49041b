package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// storedRecord is the result of reading one record at one snapshot. The zero value is a missing
// record.
//
// The readers differ as follows:
//
//	             uses the cache   a very large record       a corrupt record
//	Get          yes              waits for the semaphore   is an error
//	committer    yes              is read immediately       counts as missing (see loadRecord)
//	Scan         no               is read immediately       is an Item with Err
//	Names.Live   no               is usually not read       is an error; iteration continues
//
// A record is very large if it does not fit in one database value. It is then in a blob file or split into chunks.
// Scans bypass the cache, because they must detect corruption in the database.
type storedRecord struct {
	record vclock.Record
	size   int         // length of the record's encoding; 0 if the record is missing or corrupt
	sealed []byte      // database value or blob file for the cache; record aliases it; nil for a very large record
	head   chunkHeader // set for a chunked record
	blob   blobRef     // set for a record in a blob file, even if that file is corrupt
	raw    []byte      // database value of a corrupt record; nil if it was unreadable
	err    error       // wraps ErrCorrupt, unless isUnavailable; record is then zero
}

// databaseBytes returns about how much of the record is in the database, where only a compaction can reclaim it.
func (st *storedRecord) databaseBytes() int {
	if st.blob.isSet() {
		return blobRefBytes
	}
	return st.size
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
	var ref blobRef
	form, body, err := unseal(key, value)
	if err == nil && form == formBlob {
		ref.size = int64(len(value))
		ref.id, _, body, err = splitBlob(body)
	}
	if err != nil {
		return storedRecord{}
	}
	record, err := vclock.DecodeRecord(body)
	if err != nil {
		return storedRecord{}
	}
	return storedRecord{record: record, size: len(body), blob: ref}
}

// readCommitted returns the newest committed record of k for a write, from the cache or else from the database. took is
// the duration of the database read, or 0 if there was none.
func (s *Store) readCommitted(k Key, large largeRead) (st storedRecord, took time.Duration) {
	if st = s.readCached(k); st.size > 0 {
		return st, 0
	}
	at, ok := s.snapshots.acquire()
	if !ok { // This cannot happen, because Close stops the committer first.
		return storedRecord{err: ErrClosed}, 0
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer txn.Discard()
	start := time.Now()
	s.hooks.lookup(k)
	st = s.readRecord(txn, k, large)
	return st, max(1, s.stats.recordLookup(start))
}

// largeRead says what a reader does with a very large record.
type largeRead uint8

const (
	readAll   largeRead = iota // reads the record immediately
	waitTurn                   // reads the record while holding Store.largeReadSem
	skipLarge                  // returns errSkipped
)

var errSkipped = errors.New("storage: the record is too large to prefetch")

// semaphore limits concurrency to its capacity.
type semaphore chan struct{}

// defaultLargeReads is the default of Config.LargeReads. Reading a very large record takes up to 16
// MiB. More concurrent reads would not finish sooner, and a waiting read takes no memory. The limit
// does not apply to the committer or to scans.
const defaultLargeReads = 8

// readLarge calls read, which reads a very large record, as large demands.
func (s *Store) readLarge(large largeRead, read func() ([]byte, error)) ([]byte, error) {
	switch large {
	case skipLarge:
		return nil, errSkipped
	case waitTurn:
		s.largeReadSem <- struct{}{}
		defer func() { <-s.largeReadSem }()
	}
	return read()
}

// readRecord reads the record of k at a snapshot. The result is a copy that belongs to the caller.
func (s *Store) readRecord(txn *badger.Txn, k Key, large largeRead) (st storedRecord) {
	item, err := s.lookUp(txn, recordKey(k))
	// Only this error means that there is no record. After any other error the record may exist,
	// and a write must not silently treat it as missing.
	if errors.Is(err, badger.ErrKeyNotFound) {
		return storedRecord{}
	}
	if err != nil {
		return storedRecord{err: err}
	}
	return s.readItem(txn, k, item, large)
}

// recoverRead must be deferred by a read. It converts a panic into an ErrCorrupt in st. Badger
// panics on a corrupt block whose offsets point outside the block, and one corrupt record must not
// crash the process. Recovering is safe because the panic interrupts only a read.
func recoverRead(st *storedRecord) {
	if p := recover(); p != nil {
		*st = storedRecord{err: fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)}
	}
}

// readItem verifies and decodes the record in item, which was found under k's key. It also reads the record's chunks or
// blob file.
func (s *Store) readItem(txn *badger.Txn, k Key, item *badger.Item, large largeRead) (st storedRecord) {
	defer recoverRead(&st)
	value, err := item.ValueCopy(nil)
	if err != nil {
		return storedRecord{err: fmt.Errorf("%w: %w", ErrCorrupt, err)}
	}
	// Keep the raw bytes until the record has proved valid, because a write over a corrupt record
	// quarantines them.
	st.raw = value
	var sealed []byte
	form, body, err := unseal(item.Key(), value)
	switch {
	case err != nil:
	case form == formRecord:
		sealed = value
	case form == formChunkHeader:
		if st.head, err = decodeChunkHeader(body); err == nil {
			body, err = s.readLarge(large, func() ([]byte, error) { return readChunks(txn, k, st.head) })
		}
	case form == formBlobRef:
		if st.blob, _, err = decodeBlobRef(body); err == nil {
			sealed, body, err = s.readBlobRecord(item.Key(), st.blob, large)
		}
	default:
		err = fmt.Errorf("%w: expected a record, found entry type %d", ErrCorrupt, form)
	}
	if st.err = err; err != nil {
		return st
	}
	if st.record, err = vclock.DecodeRecord(body); err != nil {
		st.record = vclock.Record{}
		st.err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		return st
	}
	// The record is valid, so the raw bytes are not needed.
	st.raw, st.size, st.sealed = nil, len(body), sealed
	return st
}

// readBlobRecord is like readBlob, but treats a very large file as large demands, and returns no content for such a file.
func (s *Store) readBlobRecord(key []byte, ref blobRef, large largeRead) (content, record []byte, err error) {
	if ref.size <= int64(s.limits.inline) {
		return s.readBlob(key, ref)
	}
	record, err = s.readLarge(large, func() ([]byte, error) {
		_, record, err := s.readBlob(key, ref)
		return record, err
	})
	return nil, record, err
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
