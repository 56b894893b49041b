package storage

import (
	"bytes"
	"fmt"
)

// HasPrefix reports whether any partition has a local record whose name starts with prefix.
// Tombstones and corrupt records count. It costs one seek for each partition that has records. The
// error is ErrClosed, or wraps ErrCorrupt if corruption prevents the search.
func (s *Store) HasPrefix(prefix string) (found bool, err error) {
	at, ok := s.snapshots.acquire()
	if !ok {
		return false, ErrClosed
	}
	defer s.snapshots.release(at)
	defer func() { // See recoverRead. This runs after the deferred it.Close, which can also panic.
		if p := recover(); p != nil {
			found, err = false, fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)
		}
	}()
	txn := s.db.NewTransactionAt(at, false)
	defer txn.Discard()
	it, err := s.newIterator(txn, recordKeyspace.localPrefix())
	if err != nil {
		return false, err
	}
	defer it.Close()
	for partition := 0; partition <= 0xffff; partition++ {
		// Names with the prefix, such as the keys of a bucket, can be in any partition, so each
		// partition needs a seek.
		want := recordKeyspace.appendKey(nil, Key{Partition: uint16(partition), Name: prefix})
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
