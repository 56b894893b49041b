package storage

import (
	"bytes"
	"errors"
	"fmt"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// Scan describes a range of records to read at one snapshot.
type Scan struct {
	// Hint and Partition select the range. If Hint is empty, the range is the local records of the
	// partition. Otherwise it is the partition's hints for that owner. AllPartitions selects that
	// owner's hints in all partitions, and is not allowed for local records.
	Hint          string
	Partition     uint16
	AllPartitions bool
	// After, if not zero, makes the scan start after this key. The key must be in the range, but
	// need not exist.
	After Key
	// Began, if not nil, is called on the committer's goroutine when the snapshot is taken, between
	// two batches. The scan includes every change that Observer.Committed received before that
	// call, and none that it receives later. Began must not block. It may have been called even if
	// Scan returns an error.
	Began func()
	// Visit is called for each item in ascending order of partition and name, and returns false to
	// stop the scan. While a scan runs, the database keeps every version that was replaced after
	// the snapshot, which costs disk space and memory. Callers should therefore stop after a few
	// seconds, and continue in a new scan with After.
	Visit func(Item) bool
	// NeedsValues, if not nil, receives the outline of a record before its blob file is opened. If it
	// returns false, only the size of the file is checked, and Visit receives the outline. The few
	// records that have a blob file but no outline are always read.
	//
	// An outline has the object's clock, and the dot, time, expiry and Deleted flag of each sibling, so
	// it has the object's digest. It lacks values, metadata and request ids, and must never be stored or sent.
	NeedsValues func(name string, outline vclock.Object) bool
}

// Item is one record that a Scan found.
type Item struct {
	Key    Key // Name is empty if the key itself is corrupt.
	Object vclock.Object
	// Err wraps ErrCorrupt if the record is corrupt. Object is then zero, and the scan continues.
	Err error
}

// Scan calls r.Visit for each record in a range. It returns nil at the end of the range, or when
// Visit returns false. Corrupt records are counted and reported to the observers before Visit
// receives them.
//
// Scan returns ErrClosed if Close is called during the scan, so Close waits only for the current
// Visit. It returns an error that wraps ErrCorrupt or ErrUnreadable if the scan cannot continue.
//
// If r.Began is set, the scan waits in the write queue. It may then also return an error that wraps
// ErrFenced, and calling it from a callback of the store would deadlock. Without Began, Scan can
// also read a failed store.
func (s *Store) Scan(r Scan) error {
	if err := r.validate(); err != nil {
		return err
	}
	c := scanner{s: s, scan: r}
	var onSnapshot func(uint64)
	if r.Began != nil {
		// Ingested records can appear in an older snapshot, but not in an iterator that is already open.
		onSnapshot = func(at uint64) {
			c.open(at)
			r.Began()
		}
	}

	at, err := s.acquireSnapshot(onSnapshot)
	if err != nil {
		c.it.Close()
		return err
	}
	defer s.db.Snapshots.Release(at)

	if r.Began == nil {
		c.open(at)
	}
	defer c.it.Close()

	// Close waits for this reader, so a long scan must check for it.
	for !s.db.Snapshots.IsClosed() {
		k, st, ok := c.next()
		if !ok && st.err == nil {
			return nil
		}
		s.reportIfCorrupt(k, st)
		if !ok || isUnavailable(st.err) {
			return st.err
		}
		if !r.Visit(Item{Key: k, Object: st.record.Object, Err: st.err}) {
			return nil
		}
	}
	return ErrClosed
}

// validate returns an error if r does not describe a valid range.
func (r *Scan) validate() error {
	switch {
	case r.AllPartitions && r.Hint == "":
		return errors.New("storage: only hints can be scanned across all partitions")
	case len(r.Hint) > codec.MaxHintOwnerBytes:
		return fmt.Errorf("storage: the owner of a hint must have at most %d bytes, not %d", codec.MaxHintOwnerBytes, len(r.Hint))
	case r.After == (Key{}):
		return nil
	case r.After.Hint != r.Hint, !r.AllPartitions && r.After.Partition != r.Partition:
		return errors.New("storage: the start key of the scan is outside the range")
	}
	return nil
}

// keyPrefix returns the common prefix of the database keys in the range.
func (r *Scan) keyPrefix() []byte {
	if r.AllPartitions {
		return codec.RecordKeyspace.AppendOwnerPrefix(nil, r.Hint)
	}
	return codec.RecordKeyspace.AppendPartitionPrefix(nil, r.Hint, r.Partition)
}

// acquireSnapshot returns a snapshot timestamp, which the caller must release. If onSnapshot is not
// nil, acquireSnapshot waits until all previously queued writes are durable. The committer then
// takes the snapshot and calls onSnapshot before it applies further writes.
func (s *Store) acquireSnapshot(onSnapshot func(at uint64)) (uint64, error) {
	if onSnapshot == nil {
		return s.db.Snapshots.Acquire()
	}
	type snapshot struct {
		at  uint64
		err error
	}
	// The operation is queued behind all earlier writes. The committer takes the snapshot when
	// those writes are durable and have been reported to the observers.
	result := make(chan snapshot, 1)
	s.submit(&op{
		kind: opSnapshot, size: opOverheadBytes, onSnapshot: onSnapshot,
		doneSnapshot: func(at uint64, err error) { result <- snapshot{at, err} },
	})
	a := <-result
	return a.at, a.err
}

// scanner iterates over the records of a Scan's range.
type scanner struct {
	s    *Store
	txn  engine.Snapshot
	scan Scan
	it   *engine.Iterator

	openErr    error // why there is no iterator
	hasStarted bool
}

// open creates the iterator for a snapshot. It reads nothing from the disk.
func (c *scanner) open(at uint64) {
	defer engine.RecoverRead(&c.openErr)
	c.txn = c.s.db.At(at)
	c.it, c.openErr = c.txn.NewIterator(c.scan.keyPrefix())
}

// next returns the next record. ok is false at the end of the range. If corruption has stopped the
// iterator, ok is false and st.err is set, and next must not be called again.
func (c *scanner) next() (k Key, st storedRecord, ok bool) {
	k = Key{Partition: c.scan.Partition, Hint: c.scan.Hint}
	defer func() { // See engine.RecoverRead.
		if p := recover(); p != nil {
			err := fmt.Errorf("the scan stopped: %w", engine.PanicError(p))
			st, ok = storedRecord{err: err}, false
		}
	}()
	if c.openErr != nil {
		return k, storedRecord{err: c.openErr}, false
	}
	if !c.hasStarted {
		c.hasStarted = true
		if after := c.scan.After; after != (Key{}) {
			// Appending a zero byte gives the smallest key that is greater than after.
			c.it.Seek(append(codec.RecordKey(after), 0))
		} else {
			c.it.Rewind()
		}
	} else {
		c.it.Next()
	}
	if !c.it.Valid() {
		return k, storedRecord{}, false
	}
	key := c.it.Item().Key()
	// A corrupt key is reported as an unknown record of the partition, and the scan continues after
	// it.
	parsed, _, ok := codec.RecordKeyspace.ParseKey(key)
	if !ok {
		return k, storedRecord{err: fmt.Errorf("%w: invalid key", ErrCorrupt)}, true
	}
	if c.scan.NeedsValues != nil {
		if outline, ok := c.s.readOutline(c.it.Item()); ok && !c.scan.NeedsValues(parsed.Name, outline.Object) {
			return parsed, storedRecord{record: outline}, true
		}
	}
	return parsed, c.s.readItem(c.txn, parsed, c.it.Item(), readAll), true
}

// readOutline returns the outline in item. ok is false if there is none, or if item is corrupt, which readItem then reports.
func (s *Store) readOutline(item engine.Item) (outline vclock.Record, ok bool) {
	err := item.Value(func(value []byte) (err error) {
		outline, err = s.blobs.Dir.OutlineIn(item.Key(), value)
		return err
	})
	return outline, err == nil && !outline.Object.Missing()
}

// HasPrefix reports whether any partition has a local record whose name starts with prefix.
// Tombstones and corrupt records count. It costs one seek for each partition that has records. The
// error is ErrClosed, or wraps ErrCorrupt if corruption prevents the search.
func (s *Store) HasPrefix(prefix string) (found bool, err error) {
	at, err := s.db.Snapshots.Acquire()
	if err != nil {
		return false, err
	}
	defer s.db.Snapshots.Release(at)
	defer engine.RecoverRead(&err)
	it, err := s.db.At(at).NewIterator(codec.RecordKeyspace.LocalPrefix())
	if err != nil {
		return false, err
	}
	defer it.Close()
	for partition := 0; partition <= 0xffff; partition++ {
		// Names with the prefix, such as the keys of a bucket, can be in any partition, so each
		// partition needs a seek.
		want := codec.RecordKeyspace.AppendKey(nil, Key{Partition: uint16(partition), Name: prefix})
		it.Seek(want)
		if !it.Valid() {
			return false, nil
		}
		key := it.Item().Key()
		if bytes.HasPrefix(key, want) {
			return true, nil
		}
		// The seek has found a record without the prefix, in this partition or a later one. The
		// partitions in between are empty, so skip them.
		if p := int(key[1])<<8 | int(key[2]); p > partition {
			partition = p - 1
		}
	}
	return false, nil
}
