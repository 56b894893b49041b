package storage

import (
	"errors"
	"fmt"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// Scan names a range of records to read at one snapshot.
type Scan struct {
	// Hint and Partition name the range: the node's own records of a partition (Hint ""), or the
	// hints of one partition for an owner. With AllPartitions, all hints for the owner, by
	// partition; own records have no such scan.
	Hint          string
	Partition     uint16
	AllPartitions bool
	// After, if not zero, is a key of the range after which the scan begins, be it there or not.
	After Key
	// Began, if not nil, is called on the committer's goroutine at the snapshot, between two
	// batches. The scan has every change that Observer.Committed got before, and none that it gets
	// later. Began must not block. It may have been called even if Scan returns an error.
	Began func()
	// Visit gets the items by partition and name, ascending, and returns false to end the scan.
	// While a scan runs, the database keeps every version that was replaced since the snapshot,
	// which costs disk space and memory. So callers end a scan after some seconds, and go on with
	// After in another one.
	Visit func(Item) bool
}

// Item is one record that a Scan found.
type Item struct {
	Key    Key // without Name if not even that can be read
	Object vclock.Object
	// Err wraps ErrCorrupt if the record is damaged; then Object is zero. The scan goes on.
	Err error
}

// Scan reads a range and blocks until it has read all of it or Visit ended it; both return nil.
// Corrupt records are counted and given to Observer.RecordCorrupt before Visit gets them.
//
// Scan returns ErrClosed when Close begins meanwhile; Close waits only for the Visit under way. It
// returns an error that wraps ErrCorrupt when damage keeps the scan from going on.
//
// With Began the scan waits in the queue of writes: it may also return ErrFenced (wrapped),
// and a callback of the store must not call it, as it would wait for itself. Without Began
// it reads a failed store, too.
func (s *Store) Scan(r Scan) error {
	if err := r.check(); err != nil {
		return err
	}
	at, err := s.snapshotFor(r.Began)
	if err != nil {
		return err
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer discard(txn)
	c := cursor{txn: txn, scan: r}
	defer c.close()
	// Close waits for this reader, so a long scan has to notice it.
	for !s.snapshots.closing() {
		k, st, ok := c.next()
		if !ok && st.err == nil {
			return nil
		}
		s.noteDamage(k, st)
		if !ok {
			return st.err
		}
		if !r.Visit(Item{Key: k, Object: st.record.Object, Err: st.err}) {
			return nil
		}
	}
	return ErrClosed
}

// check refuses ranges that do not exist.
func (r *Scan) check() error {
	switch {
	case r.AllPartitions && r.Hint == "":
		return errors.New("storage: only hints can be scanned across all partitions")
	case len(r.Hint) > maxHintBytes:
		return fmt.Errorf("storage: the owner of a hint must have at most %d bytes, not %d", maxHintBytes, len(r.Hint))
	case r.After == (Key{}):
		return nil
	case r.After.Hint != r.Hint, !r.AllPartitions && r.After.Partition != r.Partition:
		return errors.New("storage: the start key of the scan is outside the range")
	}
	return nil
}

// prefix returns the common beginning of the database keys of the range.
func (r *Scan) prefix() []byte {
	if r.AllPartitions {
		return recordKeyspace.appendOwnerPrefix(nil, r.Hint)
	}
	return recordKeyspace.appendPartitionPrefix(nil, r.Hint, r.Partition)
}

// snapshotFor returns a timestamp to read at, which the caller releases. With began the committer
// takes the snapshot.
func (s *Store) snapshotFor(began func()) (uint64, error) {
	if began == nil {
		at, ok := s.snapshots.acquire()
		if !ok {
			return 0, ErrClosed
		}
		return at, nil
	}
	type snapshot struct {
		at  uint64
		err error
	}
	// The mark stands in the queue behind all writes that came before. The committer takes the
	// snapshot when these are durable and reported.
	answer := make(chan snapshot, 1)
	s.submit(&op{
		kind: opMark, size: opOverheadBytes, began: began,
		doneMark: func(at uint64, err error) { answer <- snapshot{at, err} },
	})
	a := <-answer
	return a.at, a.err
}

// beginScan takes the snapshot of a scan with Began. Only the committer calls it, when every visible
// change was reported.
func (s *Store) beginScan(o *op) error {
	if err := s.queue.reason(); err != nil {
		return err
	}
	// There is no batch under way. So the snapshot has exactly the changes that Observer.Committed was
	// told of.
	at, ok := s.snapshots.acquire()
	if !ok { // never: Close ends the committer first
		o.err = ErrClosed
		return nil
	}
	o.at = at
	o.began()
	return nil
}

// cursor walks over the records of a range. Badger must not prefetch: it would decode blocks on
// goroutines of its own, where a panic on a damaged block ends the process.
type cursor struct {
	txn  *badger.Txn
	scan Scan
	it   *badger.Iterator
}

// next returns the next record. ok is false at the end of the range. If damage stopped the
// iterator, ok is false and st has the error; next must not be called again.
func (c *cursor) next() (k Key, st stored, ok bool) {
	k = Key{Partition: c.scan.Partition, Hint: c.scan.Hint}
	defer func() { // see recoverRead
		if p := recover(); p != nil {
			err := fmt.Errorf("%w: the scan stopped at a corrupt block: badger panicked: %v", ErrCorrupt, p)
			st, ok = stored{err: err}, false
		}
	}()
	if c.it == nil {
		c.it = c.txn.NewIterator(badger.IteratorOptions{Prefix: c.scan.prefix()})
		if after := c.scan.After; after != (Key{}) {
			// The key with a zero byte behind it is the very next possible key.
			c.it.Seek(append(recordKey(after), 0))
		} else {
			c.it.Rewind()
		}
	} else {
		c.it.Next()
	}
	if !c.it.Valid() {
		return k, stored{}, false
	}
	key := c.it.Item().Key()
	// A damaged key is told as damage of the partition, and the scan goes on behind it.
	parsed, _, ok := recordKeyspace.parseKey(key)
	if !ok {
		return k, stored{err: fmt.Errorf("%w: invalid key %q", ErrCorrupt, key)}, true
	}
	return parsed, readItem(c.txn, parsed, c.it.Item(), nil), true
}

// discard ends a transaction that had iterators. Badger panics if one of them was not closed. That
// happens when an iterator panicked on a damaged table while it was made or closed; then there is
// nothing left to close.
func discard(txn *badger.Txn) {
	defer func() {
		_ = recover() // the damage was reported already
	}()
	txn.Discard()
}

func (c *cursor) close() {
	defer func() {
		_ = recover() // see discard
	}()
	if c.it != nil {
		c.it.Close()
	}
}
