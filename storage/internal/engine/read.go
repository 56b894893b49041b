package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/guard"
)

// Snapshot reads the database as of one commit. It holds no resources: in managed mode, Badger does not track transactions,
// so they need not be discarded.
type Snapshot struct {
	e   *Engine
	txn *badger.Txn
}

// At returns the snapshot at a timestamp, which the caller must hold (see Snapshots.Acquire) unless it is the writer.
func (e *Engine) At(at uint64) Snapshot { return Snapshot{e, e.db.NewTransactionAt(at, false)} }

// Item is an entry that a read has found. Its key and value are valid until its iterator moves.
type Item struct{ item *badger.Item }

func (i Item) Key() []byte                         { return i.item.Key() }
func (i Item) Version() uint64                     { return i.item.Version() }
func (i Item) ValueSize() int64                    { return i.item.ValueSize() }
func (i Item) ValueCopy() ([]byte, error)          { return i.item.ValueCopy(nil) }
func (i Item) Value(read func([]byte) error) error { return i.item.Value(read) }

// Iterator visits keys in ascending order. Its moves panic at a corrupt or unreadable block (see RecoverRead).
type Iterator struct {
	e  *Engine
	it guard.Iterator
}

func (i *Iterator) Rewind() {
	defer i.e.endRead(i.e.beginRead())
	i.it.Rewind()
}

func (i *Iterator) Seek(key []byte) {
	defer i.e.endRead(i.e.beginRead())
	i.it.Seek(key)
}

func (i *Iterator) Next() {
	defer i.e.endRead(i.e.beginRead())
	i.it.Next()
}

func (i *Iterator) Valid() bool { return i.it.Valid() }
func (i *Iterator) Item() Item  { return Item{i.it.Item()} }

// narrower is a Badger iterator with the patch narrow-iterator.
type narrower interface{ Narrow(prefix []byte) }

// CanNarrow reports whether this build supports Iterator.Narrow.
func CanNarrow() bool {
	_, ok := any((*badger.Iterator)(nil)).(narrower)
	return ok
}

// Narrow replaces the iterator's prefix, and retains the slice. The new prefix must start with the
// original one, by which Badger has chosen the tables. The next move must be a Seek.
func (i *Iterator) Narrow(prefix []byte) { any(i.it.Iterator).(narrower).Narrow(prefix) }

// Close releases the iterator, which may be nil. It ignores a panic, which can only follow the panic of a move.
func (i *Iterator) Close() {
	defer RecoverRead(new(error))
	if i != nil {
		i.it.Close()
	}
}

// RecoverRead must be deferred by a read. It converts a panic into a PanicError in err. Badger
// panics on a corrupt block whose offsets point outside the block, and one corrupt record must not
// crash the process. Recovering is safe because the panic interrupts only a read.
func RecoverRead(err *error) {
	if p := recover(); p != nil {
		*err = PanicError(p)
	}
}

// LookUp finds the entry of a key, and does not let an unpatched Badger miss an entry silently. An error is ErrNotFound,
// or wraps ErrHalted, ErrUnreadable or ErrCorrupt.
func (v Snapshot) LookUp(key []byte) (item Item, err error) {
	defer func() { err = cmp.Or(v.e.audit.ConfirmRead(), err) }()
	defer RecoverRead(&err)
	item.item, err = v.get(key)
	return item, err
}

// get is like LookUp, but returns only ErrNotFound and ErrCorrupt. For all other errors it panics (see RecoverRead).
func (v Snapshot) get(key []byte) (*badger.Item, error) {
	defer v.e.endRead(v.e.beginRead())
	item, err := v.e.blocks.Load().Get(v.txn, key)

	switch {
	case err == nil, errors.Is(err, ErrNotFound), errors.Is(err, codec.ErrCorrupt):
		return item, err
	case isUnavailable(err):
		panic(v.e.noteFailedRead(err))
	}
	return nil, fmt.Errorf("%w: %w", codec.ErrCorrupt, err)
}

// NewIterator returns an iterator over the keys with prefix. Its error wraps ErrHalted or ErrUnreadable. The caller must
// recover from the iterator's panics.
func (v Snapshot) NewIterator(prefix []byte) (*Iterator, error) {
	if err := v.e.audit.ConfirmRead(); err != nil { // A halted Badger may panic, which would count as corruption.
		return nil, err
	}
	it, err := v.e.blocks.Load().NewIterator(v.txn, prefix)
	if err != nil {
		return nil, v.e.noteFailedRead(err)
	}
	return &Iterator{v.e, it}, nil
}

// GetCopy returns a copy of the value under a database key, or ErrNotFound. Unlike LookUp, it may panic (see RecoverRead).
func (v Snapshot) GetCopy(key []byte) ([]byte, error) {
	item, err := v.get(key)
	if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}

// ReadMetadata reads the named integer from the metadata keyspace. known is false if the entry is
// missing or corrupt. Corruption is also returned as an error.
func (v Snapshot) ReadMetadata(name string) (n uint64, known bool, err error) {
	defer RecoverRead(&err)
	key := codec.MetadataKey(name)
	value, err := v.GetCopy(key)
	if errors.Is(err, ErrNotFound) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	n, err = codec.DecodeMetadata(key, value)
	return n, err == nil, err
}

// Iterate calls visit for the entries whose keys start with prefix and are at least prefix+from, until visit returns
// false. The slices are valid only during the call. An error wraps ErrCorrupt, ErrUnreadable or ErrHalted.
func (v Snapshot) Iterate(prefix, from []byte, visit func(key, value []byte) bool) (err error) {
	visiting := false
	defer func() { // See RecoverRead. A panic of visit is a bug, and not corruption.
		if visiting {
			return
		}
		if p := recover(); p != nil {
			err = PanicError(p)
		}
	}()
	it, err := v.NewIterator(prefix)
	if err != nil {
		return err
	}
	defer it.Close()
	more := true
	for it.Seek(append(prefix[:len(prefix):len(prefix)], from...)); more && it.Valid(); {
		item := it.Item()
		if err := item.Value(func(value []byte) error {
			visiting = true
			more = visit(item.Key(), value)
			visiting = false
			return nil
		}); err != nil {
			return fmt.Errorf("%w: %w", codec.ErrCorrupt, err)
		}
		if more {
			it.Next()
		}
	}
	return nil
}

// View calls read with a snapshot of the newest commit. It returns read's error, or ErrClosed.
func (e *Engine) View(read func(Snapshot) error) error {
	at, err := e.Snapshots.Acquire()
	if err != nil {
		return err
	}
	defer e.Snapshots.Release(at)
	return read(e.At(at))
}

// HasLocalRecords reports whether the database contains any local record, or if corruption prevents the check.
func (v Snapshot) HasLocalRecords() (found bool) {
	err := v.Iterate(codec.RecordKeyspace.LocalPrefix(), nil, func(_, _ []byte) bool { found = true; return false })
	return found || err != nil
}

// Snapshots hands out read timestamps and tracks those in use, so that compactions keep the
// versions that readers may still need. Badger can do this itself, but then a reader waits for
// every commit in flight, so reads would hang on a hung disk.
//
//	commits    5    6    7    8        visible is 8, so new readers read at 8
//	readers    2         1             open is {5, 2}, {7, 1}
//
// In this example, compactions keep the versions that are visible at 5. When both of those readers
// have finished, compactions keep the versions that are visible at 7.
type Snapshots struct {
	mu      sync.Mutex
	idle    sync.Cond // signaled when the last reader finishes after Close
	visible uint64    // the newest committed timestamp
	// open counts the readers of each timestamp in use, oldest first. Since visible only increases,
	// a new reader always belongs at the end. The list is never longer than the number of readers.
	open   []readers
	closed bool
}

type readers struct {
	at uint64
	n  int
}

// NewSnapshots returns a registry without readers, in which visible is the timestamp of the newest
// visible commit.
func NewSnapshots(visible uint64) *Snapshots {
	s := &Snapshots{visible: visible}
	s.idle.L = &s.mu
	return s
}

// Acquire registers a reader at the newest visible timestamp and returns that timestamp. The caller
// must pass it to Release. The error is ErrClosed after Close.
func (s *Snapshots) Acquire() (at uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, ErrClosed
	}
	if n := len(s.open); n == 0 || s.open[n-1].at != s.visible {
		// The first reader after a commit starts a new entry.
		s.open = append(s.open, readers{at: s.visible})
	}
	s.open[len(s.open)-1].n++
	return s.visible, nil
}

// Visible returns the timestamp of the newest commit that readers see.
func (s *Snapshots) Visible() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.visible
}

// Release unregisters a reader that Acquire has registered at the timestamp at.
func (s *Snapshots) Release(at uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The entry exists, because Acquire has created it and it remains while it has readers.
	i, _ := slices.BinarySearchFunc(s.open, at, func(r readers, at uint64) int { return cmp.Compare(r.at, at) })
	if s.open[i].n--; s.open[i].n == 0 {
		s.open = slices.Delete(s.open, i, i+1)
	}
	if s.closed && len(s.open) == 0 {
		s.idle.Broadcast()
	}
}

// Publish makes the commit with timestamp at visible to new readers. It returns the oldest
// timestamp in use. Of the versions of a key at or before that timestamp, only the newest is still
// needed.
func (s *Snapshots) Publish(at uint64) (oldest uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.visible = at
	// The list is in commit order, so the oldest reader comes first.
	if len(s.open) > 0 {
		return s.open[0].at
	}
	return at
}

// TimestampRange returns the timestamp of the oldest reader and the newest visible timestamp. They
// are equal if there are no readers.
func (s *Snapshots) TimestampRange() (oldest, visible uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) > 0 {
		return s.open[0].at, s.visible
	}
	return s.visible, s.visible
}

// IsClosed reports whether Close has been called, in which case readers should stop.
func (s *Snapshots) IsClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// Close rejects new readers and waits for the current readers to finish.
func (s *Snapshots) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for len(s.open) > 0 {
		s.idle.Wait()
	}
}
