package storage

import (
	"sync"
	"time"
)

// The committer reads each record before changing it, one at a time. If the tables do not fit in
// memory, a disk with a read latency of 1 ms would limit the store to 1,000 writes per second.
// After slow reads, the committer therefore looks up the records of the waiting operations
// concurrently, to load them into the page cache. It discards the results, and reads each record
// again when it applies the operation.
const (
	// A read is slow if it takes longer than slowRead plus slowPerByte for each byte.
	slowRead    = 150 * time.Microsecond
	slowPerByte = 2 * time.Nanosecond
	// prefetchAfter is how many consecutive reads must be slow. A single slow read may just have
	// been preempted.
	prefetchAfter = 2
	// prefetchOps is how many operations are prefetched at once. Later operations wait for the next
	// slow reads.
	prefetchOps = 32
)

// slowReads is the number of consecutive slow database reads that the committer has made.
type slowReads int

// recordRead increments n if a read of the given duration and size was slow, and resets n
// otherwise.
func (n *slowReads) recordRead(took time.Duration, bytes int) {
	if *n++; took <= slowRead+slowPerByte*time.Duration(bytes) {
		*n = 0
	}
}

// prefetch loads the records of the first prefetchOps operations into the page cache, if recent
// reads were slow. It reads the records concurrently and waits for all of them.
func (s *Store) prefetch(ops []*op) {
	if s.slowReads < prefetchAfter || len(ops) < 2 {
		return
	}
	s.slowReads = 0
	var reading sync.WaitGroup
	defer reading.Wait()
	for _, o := range ops[:min(len(ops), prefetchOps)] {
		if o.prefetched || o.kind == opSnapshot || o.kind == opReapEpoch || o.kind == opFloor {
			continue
		}
		o.prefetched = true // Prefetch only once, even if reads stay slow for another reason.
		if key := recordKey(o.key); s.cache.get(key) == nil {
			reading.Go(func() { s.prefetchRecord(o.key, key) })
		}
	}
}

// prefetchRecord looks up the database key of k's record in order to load its block into the page
// cache. It does not load chunks. It ignores errors, because the real read will meet and report
// them.
func (s *Store) prefetchRecord(k Key, key []byte) {
	at, ok := s.snapshots.acquire()
	if !ok {
		return
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer txn.Discard()
	defer recoverRead(new(storedRecord))
	s.hooks.lookup(k)
	_, _ = txn.Get(key)
}
