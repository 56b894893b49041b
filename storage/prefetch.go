package storage

import (
	"sync"
	"time"
)

// The committer reads each record before it changes it, one after the other. Where the tables are larger than the memory, a disk
// that takes 1 ms for a read would allow 1,000 writes a second. So after slow reads the committer has the kernel fetch the
// records of the waiting operations, all at once. It keeps nothing of them, and reads each one again in its turn.
const (
	// A read is slow if it takes longer than slowRead and slowPerByte for each byte.
	slowRead    = 150 * time.Microsecond
	slowPerByte = 2 * time.Nanosecond
	// prefetchAfter is how many reads in a row must be slow. One may only have lost its processor.
	prefetchAfter = 2
	// prefetchOps is how many operations are looked at. Later ones wait for the next slow reads.
	prefetchOps = 32
)

// slowReads counts the committer's latest reads of the database that were all slow.
type slowReads int

func (n *slowReads) note(took time.Duration, bytes int) {
	if *n++; took <= slowRead+slowPerByte*time.Duration(bytes) {
		*n = 0
	}
}

// prefetch brings the records of the first operations into the page cache, if the last reads were slow.
func (s *Store) prefetch(ops []*op) {
	if s.slowReads < prefetchAfter || len(ops) < 2 {
		return
	}
	s.slowReads = 0
	var reading sync.WaitGroup
	defer reading.Wait()
	for _, o := range ops[:min(len(ops), prefetchOps)] {
		if o.touched || o.kind == opMark || o.kind == opReapNumber {
			continue
		}
		o.touched = true // once, also if reads stay slow for another reason
		if key := recordKey(o.key); s.cache.get(key) == nil {
			reading.Go(func() { s.touch(o.key, key) })
		}
	}
}

// touch looks a record up, without its chunks. The read that follows meets the same errors, and reports them.
func (s *Store) touch(k Key, key []byte) {
	at, ok := s.snapshots.acquire()
	if !ok {
		return
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer txn.Discard()
	defer recoverRead(new(stored))
	s.hooks.lookup(k)
	_, _ = txn.Get(key)
}
