package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// Names walks over the names of the node's own records at one snapshot, and can tell which objects
// live. Only the function that [Store.Names] calls may use it, on its goroutine.
type Names struct {
	s         *Store
	txn       *badger.Txn
	it        *badger.Iterator
	now       time.Time // by which values have expired
	hint      string    // the owner whose hints are walked, or "" for the node's own records
	header    int       // length of a database key before the name
	partition uint16
	key       []byte // of the present record, owned by the iterator; nil at the end
	seek      []byte // buffer for Seek
	err       error
}

// Names opens a walk, calls read and returns its error, or ErrClosed when Close had begun. As long
// as read runs, the database keeps every version that was replaced since the snapshot, so read
// should take no more than seconds. Close waits for read, and ends the walk at its next step.
//
// With settled the snapshot has all writes that were given to the store before this call. Then
// Names waits in the queue of writes, and a callback of the store must not call it. If the store
// takes no writes, it is read as it is.
func (s *Store) Names(settled bool, read func(*Names) error) error { return s.names("", settled, read) }

// HintNames is like [Store.Names], but walks over the hints that are stored for one owner. The
// snapshot contains every hint that the store acknowledged before the call and has not dropped.
func (s *Store) HintNames(owner string, read func(*Names) error) error {
	if owner == "" || len(owner) > maxHintBytes {
		return fmt.Errorf("storage: the owner of a hint must have 1 to %d bytes, not %d", maxHintBytes, len(owner))
	}
	return s.names(owner, false, read)
}

func (s *Store) names(hint string, settled bool, read func(*Names) error) error {
	var began func()
	if settled {
		began = func() {}
	}
	at, err := s.snapshotFor(began)
	if errors.Is(err, ErrFenced) {
		// The store takes no writes, so there is none to wait for.
		at, err = s.snapshotFor(nil)
	}
	if err != nil {
		return err
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer discard(txn)
	n := &Names{s: s, txn: txn, now: s.cfg.Now(), hint: hint, header: keyBytes(Key{Hint: hint})}
	defer n.close()
	return read(n)
}

// Seek goes to the first record of a partition whose name is not below name, and reports whether
// there is one. If not, Err says whether damage is the reason.
func (n *Names) Seek(partition uint16, name string) bool {
	if n.hint != "" && partition != n.partition {
		// Hints get an iterator for each partition. With a shared iterator, every seek in an empty
		// partition would step over the deletion markers of all delivered hints that follow it.
		n.close()
		n.it = nil
	}
	n.partition = partition
	n.seek = append(recordKeyspace.appendPartitionPrefix(n.seek[:0], n.hint, partition), name...)
	return n.move(func() {
		if n.it == nil {
			prefix := recordKeyspace.localPrefix()
			if n.hint != "" {
				prefix = recordKeyspace.appendPartitionPrefix(nil, n.hint, partition)
			}
			// Without prefetching; see cursor.
			n.it = n.txn.NewIterator(badger.IteratorOptions{Prefix: prefix})
		}
		n.it.Seek(n.seek)
	})
}

// Next goes to the next record of the partition; see Seek. It must not be called after Seek or Next
// returned false.
func (n *Names) Next() bool { return n.move(func() { n.it.Next() }) }

// Name returns the name of the present record, valid until the next step. It is not empty.
func (n *Names) Name() []byte { return n.key[n.header:] }

// keyOf returns the key of the record with this name in the current partition.
func (n *Names) keyOf(name string) Key { return Key{Partition: n.partition, Name: name, Hint: n.hint} }

// Err returns why the walk cannot go on: ErrClosed, or an error that wraps ErrCorrupt. It is nil at
// the end of a partition. Damage was counted and given to Observer.RecordCorrupt.
func (n *Names) Err() error { return n.err }

// move makes one step of the iterator and checks where it has come to.
func (n *Names) move(step func()) bool {
	n.key = nil
	if n.err == nil && n.s.snapshots.closing() {
		n.err = ErrClosed
	}
	if n.err != nil {
		return false
	}
	if err := n.guard(step); err != nil {
		return n.fail("", fmt.Errorf("the scan stopped at a corrupt block: %w", err))
	}
	if n.it == nil || !n.it.Valid() {
		return false
	}
	key := n.it.Item().Key()
	if len(key) < n.header {
		return n.fail("", fmt.Errorf("%w: invalid key %q", ErrCorrupt, key))
	}
	if binary.BigEndian.Uint16(key[n.header-2:]) != n.partition {
		// The walk has come to the next partition.
		return false
	}
	if name := len(key) - n.header; name < 1 || name > maxNameBytes {
		return n.fail("", fmt.Errorf("%w: invalid key %q", ErrCorrupt, key))
	}
	n.key = key
	return true
}

// fail ends the walk with an error.
func (n *Names) fail(name string, err error) bool {
	n.key, n.err = nil, err
	n.s.noteDamage(n.keyOf(name), stored{err: err})
	return false
}

// guard runs one step of Badger's iterator, and returns a panic on a damaged block as an error; see
// recoverRead.
func (n *Names) guard(step func()) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)
		}
	}()
	step()
	return nil
}

// Live reports whether readers see the object of the present record: see [vclock.Object.Lives].
// lossy reports whether the last write wins in the bucket of a name. lossy is called only for an object with
// several siblings, and may be nil.
//
// Live reads no more than the first chunk of a large object, if that is enough. The error wraps
// ErrCorrupt. The damage was counted and given to Observer.RecordCorrupt, and the walk can go on.
func (n *Names) Live(lossy func(name []byte) bool) (live bool, err error) {
	if e := n.guard(func() { live, err = n.live(lossy) }); e != nil {
		err = e
	}
	if err != nil {
		n.s.noteDamage(n.keyOf(string(n.Name())), stored{err: err})
		return false, err
	}
	return live, nil
}

// live reads the record's value in place: most records are decided without a copy.
func (n *Names) live(lossy func([]byte) bool) (live bool, err error) {
	var large head
	// The iterator owns value, so nothing of it may be kept after this function.
	verr := n.it.Item().Value(func(value []byte) error {
		form, body, err := unseal(n.key, value)
		switch {
		case err != nil:
			return err
		case form == formHead:
			large, err = decodeHead(body)
			return err
		case form != formRecord:
			return fmt.Errorf("%w: expected a record, found entry type %d", ErrCorrupt, form)
		}
		live, err = n.liveIn(body, lossy)
		return err
	})
	if verr != nil && !errors.Is(verr, ErrCorrupt) {
		verr = fmt.Errorf("%w: %w", ErrCorrupt, verr)
	}
	if verr != nil || large.count == 0 {
		return live, verr
	}
	return n.liveChunks(n.keyOf(string(n.Name())), large, lossy)
}

// liveIn is Live for an encoded record. If body is only the beginning of a record, an error may
// mean that it is too short to tell.
func (n *Names) liveIn(body []byte, lossy func([]byte) bool) (bool, error) {
	live, err := vclock.RecordLives(body, n.now, func() bool { return lossy != nil && lossy(n.Name()) })
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return live, nil
}

// liveChunks is Live for a record in chunks. Tombstones are small, so the first chunk is enough in
// most cases. The whole record is read when it has several siblings of which the last wins, and for
// objects of other programs.
func (n *Names) liveChunks(k Key, h head, lossy func([]byte) bool) (bool, error) {
	key := chunkKey(k, h.generation, 0)
	value, err := getCopy(n.txn, key)
	if err != nil {
		return false, fmt.Errorf("%w: chunk 0 of %d: %w", ErrCorrupt, h.count, err)
	}
	form, body, err := unseal(key, value)
	if err != nil || form != formChunk {
		return false, fmt.Errorf("%w: chunk 0 of %d is unreadable", ErrCorrupt, h.count)
	}
	// An error here says only that the first chunk was not enough.
	if live, err := n.liveIn(body, lossy); err == nil && live {
		return true, nil
	}
	whole, err := readChunks(n.txn, k, h)
	if err != nil {
		return false, err
	}
	return n.liveIn(whole, lossy)
}

// Object returns the object of the present record, to compare it with other copies. Errors are as
// those of Live.
func (n *Names) Object() (vclock.Object, error) {
	k := n.keyOf(string(n.Name()))
	st := readItem(n.txn, k, n.it.Item(), nil)
	n.s.noteDamage(k, st)
	return st.record.Object, st.err
}

// Bytes returns the size of the present record with its chunks, which is about what Object reads. Live may read less.
func (n *Names) Bytes() int64 {
	size := n.it.Item().ValueSize()
	if size == sealBytes+headBytes {
		// Damage is left to Live and Object, which tell of it.
		_ = n.it.Item().Value(func(value []byte) error {
			if form, body, err := unseal(n.key, value); err == nil && form == formHead {
				h, _ := decodeHead(body)
				size += int64(h.length)
			}
			return nil
		})
	}
	return int64(len(n.key)) + size
}

func (n *Names) close() {
	_ = n.guard(func() { // see discard
		if n.it != nil {
			n.it.Close()
		}
	})
}
