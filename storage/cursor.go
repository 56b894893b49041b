package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// Cursor iterates over the local records, or over one owner's hints, at one snapshot. It reads only
// as much of a record as its caller asks for: the name, whether the object is live, or the object.
// It may be used only by the function that is passed to [Store.Range], on that function's goroutine.
type Cursor struct {
	s         *Store
	txn       engine.Snapshot
	it        *engine.Iterator
	now       time.Time // time against which expiry is checked
	hint      string    // owner whose hints are iterated, or "" for local records
	prefixLen int       // length of a database key before the name
	partition uint16
	key       []byte // database key of the current record, owned by it; nil at the end
	seekBuf   []byte
	err       error

	namePrefix string // see SetPrefix
	keyPrefix  []byte // the prefix of the open iterator, which retains this slice

	preloader Preloader
	isPreload bool // another iterator will repeat the moves, and report any corruption
}

// Range calls read with a cursor over the hints for the owner hint, or over the local records if hint
// is "". The snapshot contains every write that the store acknowledged before the call.
//
// Range returns read's error, or ErrClosed if Close has been called. While read runs, the database
// keeps every version that was replaced after the snapshot, so read should return within seconds.
// Close stops the cursor at its next step, and waits for read.
func (s *Store) Range(hint string, read func(*Cursor) error) error {
	if len(hint) > codec.MaxHintOwnerBytes {
		return fmt.Errorf("storage: the owner of a hint must have at most %d bytes, not %d", codec.MaxHintOwnerBytes, len(hint))
	}

	at, err := s.db.Snapshots.Acquire()
	if err != nil {
		return err
	}
	defer s.db.Snapshots.Release(at)
	n := &Cursor{s: s, txn: s.db.At(at), now: s.cfg.Now(), hint: hint, prefixLen: codec.KeyBytes(Key{Hint: hint})}
	n.preloader = s.NewPreloader()
	defer func() { n.it.Close() }()

	err = read(n)
	if err == nil && isUnavailable(n.err) {
		return n.err // The caller's result would silently lack intact records.
	}
	return err
}

// SetNow sets the time at which Live decides whether a value has expired. The default is the time of the snapshot.
func (n *Cursor) SetNow(now time.Time) { n.now = now }

// SetPrefix hides the records whose names lack the prefix. Call it before Seek. Without a prefix, a
// move may step over the delete markers of all later names in the partition.
func (n *Cursor) SetPrefix(prefix string) { n.namePrefix = prefix }

// Seek moves to the first record of the partition whose name is greater than or equal to name, and
// reports whether there is one. If there is none, Err distinguishes the end of the partition from
// an error.
func (n *Cursor) Seek(partition uint16, name string) bool {
	n.s.db.CountListSeek()
	n.partition = partition
	n.seekBuf = codec.RecordKeyspace.AppendPartitionPrefix(n.seekBuf[:0], n.hint, partition)
	n.seekBuf = append(n.seekBuf, n.namePrefix...)

	return n.advance(func() {
		if n.err = n.confineTo(n.seekBuf); n.err != nil {
			return
		}
		n.seekBuf = append(n.seekBuf[:n.prefixLen], max(name, n.namePrefix)...)
		n.it.Seek(n.seekBuf)
	})
}

// confineTo makes n.it an iterator over the database keys with the prefix.
//
// A seek in Badger steps over delete markers until it has found two live keys or has left the
// iterator's prefix. With one prefix for all partitions, every seek could therefore pass the
// markers of all later buckets and partitions.
func (n *Cursor) confineTo(prefix []byte) (err error) {
	if n.it != nil && bytes.Equal(prefix, n.keyPrefix) {
		return nil
	}

	n.keyPrefix = append(n.keyPrefix[:0], prefix...)
	if !engine.CanNarrow() {
		n.it.Close()
		n.it, err = n.txn.NewIterator(n.keyPrefix)
		return err
	}

	if n.it == nil {
		const partitionBytes = 2
		allPartitions := n.keyPrefix[:n.prefixLen-partitionBytes]
		if n.it, err = n.txn.NewIterator(allPartitions); err != nil {
			return err
		}
	}
	n.it.Narrow(n.keyPrefix)
	return nil
}

// Next moves to the next record of the partition, and reports whether there is one. It must not be
// called after Seek or Next has returned false.
func (n *Cursor) Next() bool { return n.advance(func() { n.it.Next() }) }

// Name returns the name of the current record. The slice is never empty, and is valid until the
// next Seek or Next.
func (n *Cursor) Name() []byte { return n.key[n.prefixLen:] }

// keyOf returns the key of the record with this name in the current partition.
func (n *Cursor) keyOf(name string) Key { return Key{Partition: n.partition, Name: name, Hint: n.hint} }

// Err returns the error that stopped the iterator, or nil at the end of a partition. The error is
// ErrClosed, or wraps ErrUnreadable or ErrCorrupt. Corruption has already been counted and reported to the observers.
func (n *Cursor) Err() error { return n.err }

// advance calls step, which moves Badger's iterator, and reports whether the new position is a
// valid record of the current partition. It sets n.err if the store is closing or the position is
// corrupt.
func (n *Cursor) advance(step func()) bool {
	n.key = nil
	if n.err == nil && n.s.db.Snapshots.IsClosed() {
		n.err = ErrClosed
	}
	if n.err != nil {
		return false
	}
	if err := n.catchPanic(step); err != nil {
		return n.fail("", fmt.Errorf("the scan stopped: %w", err))
	}
	if n.it == nil || !n.it.Valid() {
		return false
	}
	key := n.it.Item().Key()
	if name := len(key) - n.prefixLen; name < 1 || name > codec.MaxNameBytes {
		return n.fail("", fmt.Errorf("%w: invalid key", ErrCorrupt))
	}
	n.key = key
	return true
}

// fail stops the iterator with err, reports the named record as corrupt, and returns false.
func (n *Cursor) fail(name string, err error) bool {
	n.key, n.err = nil, err
	if !n.isPreload {
		n.s.reportIfCorrupt(n.keyOf(name), storedRecord{err: err})
	}
	return false
}

// catchPanic calls step, and converts a panic into an error. Badger panics on
// some corrupt blocks (see engine.RecoverRead).
func (n *Cursor) catchPanic(step func()) (err error) {
	defer engine.RecoverRead(&err)
	step()
	return nil
}

// Live reports whether the current record's object is visible to readers, as defined by
// [vclock.Object.Lives]. lossy reports whether the bucket of a name is last-write-wins. It is
// called only for an object with several siblings, and may be nil.
//
// Of a large object, Live reads only the outline or the first chunk if that is enough. If an error wraps
// ErrCorrupt, the corruption has been counted and reported to the observers, and the iteration can
// continue. Any other error also ends the iteration, so that no caller skips an intact record.
func (n *Cursor) Live(lossy func(name []byte) bool) (live bool, err error) {
	if e := n.catchPanic(func() { live, err = n.isCurrentLive(lossy) }); e != nil {
		err = e
	}
	if err != nil {
		n.reportRecord(n.keyOf(string(n.Name())), storedRecord{err: err})
		return false, err
	}
	return live, nil
}

// reportRecord handles the error of the current record, if any, as Live describes.
func (n *Cursor) reportRecord(k Key, st storedRecord) {
	n.s.reportIfCorrupt(k, st)
	if isUnavailable(st.err) {
		n.err = st.err
	}
}

// isCurrentLive implements Live. It reads the value in place, so most records need no copy.
func (n *Cursor) isCurrentLive(lossy func([]byte) bool) (live bool, err error) {
	var large codec.ChunkHeader
	var withoutOutline blob.Ref
	// The iterator owns value, so no part of it may be retained after this function returns.
	verr := n.it.Item().Value(func(value []byte) error {
		form, body, err := codec.Unseal(n.key, value)
		switch {
		case err != nil:
			return err
		case form == codec.FormChunkHeader:
			large, err = codec.DecodeChunkHeader(body)
			return err
		case form == codec.FormBlobRef:
			var ref blob.Ref
			if ref, body, err = blob.DecodeRef(body); err != nil || len(body) == 0 {
				withoutOutline = ref
				return err
			}
		case form != codec.FormRecord:
			return fmt.Errorf("%w: expected a record, found entry type %d", ErrCorrupt, form)
		}
		live, err = n.isRecordLive(body, lossy)
		return err
	})
	if verr != nil && !errors.Is(verr, ErrCorrupt) {
		verr = fmt.Errorf("%w: %w", ErrCorrupt, verr)
	}
	if verr == nil && withoutOutline.IsSet() {
		_, record, err := n.s.blobs.Read(n.key, withoutOutline)
		if err != nil {
			return false, err
		}
		return n.isRecordLive(record, lossy)
	}
	if verr != nil || large.Count == 0 {
		return live, verr
	}
	return n.isChunkedRecordLive(n.keyOf(string(n.Name())), large, lossy)
}

// isRecordLive is like Live, but for the encoded record in body. If body is only a prefix of the
// record, an error may just mean that the prefix is too short.
func (n *Cursor) isRecordLive(body []byte, lossy func([]byte) bool) (bool, error) {
	live, err := vclock.RecordLives(body, n.now, func() bool { return lossy != nil && lossy(n.Name()) })
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return live, nil
}

// isChunkedRecordLive is like Live, but for a chunked record. Tombstones are small, so the first
// chunk is usually enough. The whole record is read if it has several siblings in a last-write-wins
// bucket, and for objects that another program has written.
func (n *Cursor) isChunkedRecordLive(k Key, h codec.ChunkHeader, lossy func([]byte) bool) (bool, error) {
	key := codec.ChunkKey(k, h.Generation, 0)
	value, err := n.txn.GetCopy(key)
	if err != nil {
		return false, fmt.Errorf("%w: chunk 0 of %d: %w", ErrCorrupt, h.Count, err)
	}
	form, body, err := codec.Unseal(key, value)
	if err != nil || form != codec.FormChunk {
		return false, fmt.Errorf("%w: chunk 0 of %d is unreadable", ErrCorrupt, h.Count)
	}
	// An error here only means that the first chunk was not enough.
	if live, err := n.isRecordLive(body, lossy); err == nil && live {
		return true, nil
	}
	whole, err := readChunks(n.txn, k, h)
	if err != nil {
		return false, err
	}
	return n.isRecordLive(whole, lossy)
}

// Object reads and returns the current record's object. It handles corruption as Live does.
func (n *Cursor) Object() (vclock.Object, error) {
	k := n.keyOf(string(n.Name()))
	st := n.s.readItem(n.txn, k, n.it.Item(), readAll)
	n.reportRecord(k, st)
	return st.record.Object, st.err
}

// AppendObject appends the encoding of what Object returns. A small record is not decoded for that.
func (n *Cursor) AppendObject(dst []byte) ([]byte, error) {
	var encoded []byte
	_ = n.catchPanic(func() { // Object reports any error.
		_ = n.it.Item().Value(func(value []byte) error {
			if form, body, err := codec.Unseal(n.key, value); err == nil && form == codec.FormRecord {
				encoded = objectIn(body)
				dst = append(dst, encoded...)
			}
			return nil
		})
	})
	if len(encoded) > 0 {
		return dst, nil
	}

	o, err := n.Object()
	if err != nil {
		return dst, err
	}
	return o.Append(dst), nil
}

// objectIn returns the part of an encoded record that follows the run and the epoch of its actor, or nil.
func objectIn(record []byte) []byte {
	r := wire.Read(record, ErrCorrupt)
	r.Uint64()
	r.Uint(math.MaxUint64)

	if r.Err() != nil {
		return nil
	}
	return r.Rest()
}

// Bytes returns the size of the current record including its chunks or blob file, which is about what Object
// reads. Live may read less.
func (n *Cursor) Bytes() int64 {
	size := n.it.Item().ValueSize()
	if size == codec.SealBytes+codec.ChunkHeaderBytes {
		value, _ := n.it.Item().ValueCopy() // Ignore corruption here, because Live and Object report it.
		size += int64(codec.ChunkHeaderIn(n.key, value).Length)
	}
	return int64(len(n.key)) + size + n.blobRef().Size
}

// blobRef returns the blob reference of the current record, which is zero if the record has none or is corrupt.
func (n *Cursor) blobRef() (ref blob.Ref) {
	if !n.s.blobs.InUse.Load() {
		return blob.Ref{}
	}
	defer engine.RecoverRead(new(error)) // Ignore corruption here, because Live and Object report it.
	_ = n.it.Item().Value(func(value []byte) (err error) {
		if len(value) >= codec.SealBytes && value[codec.SealBytes-1] == codec.FormBlobRef {
			ref, err = blob.RefIn(n.key, value)
		}
		return err
	})
	return ref
}
