package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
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
//	Cursor.Live   no               is usually not read       is an error; iteration continues
//
// A record is very large if it does not fit in one database value. It is then in a blob file or split into chunks.
// Scans bypass the cache, because they must detect corruption in the database.
type storedRecord struct {
	record vclock.Record
	size   int               // length of the record's encoding; 0 if the record is missing or corrupt
	sealed []byte            // database value or blob file for the cache; record aliases it; nil for a very large record
	head   codec.ChunkHeader // set for a chunked record
	blob   blob.Ref          // set for a record in a blob file, even if that file is corrupt
	raw    []byte            // database value of a corrupt record; nil if it was unreadable
	err    error             // wraps ErrCorrupt, unless isUnavailable; record is then zero
}

// databaseBytes returns about how much of the record is in the database, where only a compaction can reclaim it.
func (st *storedRecord) databaseBytes() int {
	if st.blob.IsSet() {
		return blob.RefBytes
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
	key := codec.RecordKeyspace.AppendKey(buf[:0], k)
	value := s.cache.get(key)
	if value == nil {
		return storedRecord{}
	}
	var ref blob.Ref
	form, body, err := codec.Unseal(key, value)
	if err == nil && form == codec.FormBlob {
		ref.Size = int64(len(value))
		ref.ID, _, body, err = blob.Split(body)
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

// readCommitted returns the newest committed record for the write o, from the cache or else from the database. The object is
// a stub if that suffices for o.
func (s *Store) readCommitted(o *op, large largeRead) (st storedRecord) {
	if st = s.readCached(o.key); st.size > 0 {
		return st
	}
	if st = s.readStubFor(o); st.size > 0 {
		return st
	}
	at, err := s.db.Snapshots.Acquire()
	if err != nil { // This cannot happen, because Close stops the committer first.
		return storedRecord{err: err}
	}
	defer s.db.Snapshots.Release(at)
	start := time.Now()
	s.hooks.lookup(o.key)
	st = s.readRecord(s.db.At(at), o.key, large)
	s.stats.recordLookup(start, st.size)
	return st
}

// largeRead says what a reader does with a very large record.
type largeRead uint8

const (
	readAll   largeRead = iota // reads the record immediately
	waitTurn                   // reads the record while holding Store.largeReadSem
	skipLarge                  // returns errSkipped
)

var errSkipped = errors.New("storage: the record is too large for a concurrent read")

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
func (s *Store) readRecord(txn engine.Snapshot, k Key, large largeRead) (st storedRecord) {
	item, err := txn.LookUp(codec.RecordKey(k))
	// Only this error means that there is no record. After any other error the record may exist,
	// and a write must not silently treat it as missing.
	if errors.Is(err, engine.ErrNotFound) {
		return storedRecord{}
	}
	if err != nil {
		return storedRecord{err: err}
	}
	return s.readItem(txn, k, item, large)
}

// readItem verifies and decodes the record in item, which was found under k's key. It also reads the record's chunks or
// blob file.
func (s *Store) readItem(txn engine.Snapshot, k Key, item engine.Item, large largeRead) (st storedRecord) {
	defer func() {
		if p := recover(); p != nil { // See engine.RecoverRead.
			st = storedRecord{err: engine.PanicError(p)}
		}
	}()
	value, err := item.ValueCopy()
	if err != nil {
		return storedRecord{err: fmt.Errorf("%w: %w", ErrCorrupt, err)}
	}
	// Keep the raw bytes until the record has proved valid, because a write over a corrupt record
	// quarantines them.
	st.raw = value
	var sealed []byte
	form, body, err := codec.Unseal(item.Key(), value)
	switch {
	case err != nil:
	case form == codec.FormRecord:
		sealed = value
	case form == codec.FormChunkHeader:
		if st.head, err = codec.DecodeChunkHeader(body); err == nil {
			body, err = s.readLarge(large, func() ([]byte, error) { return readChunks(txn, k, st.head) })
		}
	case form == codec.FormBlobRef:
		if st.blob, _, err = blob.DecodeRef(body); err == nil {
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

// readBlobRecord is like blob.Files.Read, but treats a very large file as large demands, and returns no content for such a file.
func (s *Store) readBlobRecord(key []byte, ref blob.Ref, large largeRead) (content, record []byte, err error) {
	if ref.Size <= int64(s.db.Limits.Inline) {
		return s.blobs.Read(key, ref)
	}
	record, err = s.readLarge(large, func() ([]byte, error) {
		_, record, err := s.blobs.Read(key, ref)
		return record, err
	})
	return nil, record, err
}

// readChunks reads, verifies and concatenates the chunks that h describes, and returns the encoded
// record. The header and the chunks come from the same snapshot, so a missing chunk or a wrong
// length always means corruption, never a concurrent write.
func readChunks(txn engine.Snapshot, k Key, h codec.ChunkHeader) ([]byte, error) {
	var buf bytes.Buffer // Do not preallocate h.Length, which may be corrupt and arbitrarily large.
	for i := range h.Count {
		key := codec.ChunkKey(k, h.Generation, i)
		value, err := txn.GetCopy(key)
		if err != nil {
			return nil, fmt.Errorf("%w: chunk %d of %d: %w", ErrCorrupt, i, h.Count, err)
		}
		form, body, err := codec.Unseal(key, value)
		if err != nil {
			return nil, fmt.Errorf("chunk %d of %d: %w", i, h.Count, err)
		}
		if form != codec.FormChunk {
			return nil, fmt.Errorf("%w: chunk %d of %d has the wrong entry type %d", ErrCorrupt, i, h.Count, form)
		}
		// All chunks except the last have the length of the first. A header that claims a greater
		// total is corrupt.
		if i == 0 && h.Length <= uint64(len(body))*uint64(h.Count) {
			buf.Grow(int(h.Length))
		}
		buf.Write(body)
	}
	b := buf.Bytes()
	if uint64(len(b)) != h.Length || crc32.Checksum(b, codec.Castagnoli) != h.Sum {
		return nil, fmt.Errorf("%w: %d bytes in %d chunks do not match the chunk header", ErrCorrupt, len(b), h.Count)
	}
	return b, nil
}

// isUnavailable reports whether a read has failed although its record may be intact. Treating the record as corrupt
// would let a write replace it. All such errors except ErrUnreadable fail the store.
func isUnavailable(err error) bool {
	return errors.Is(err, ErrUnreadable) || errors.Is(err, blob.ErrInaccessible) || errors.Is(err, engine.ErrHalted)
}
