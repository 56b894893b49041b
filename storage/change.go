package storage

import "cartwheel/vclock"

// Change describes what a batch did to one local record. Observer.Committed receives the changes in
// batch order. A Scan with Began reads a snapshot at a known position in that order, so the
// snapshot plus the later changes equals the current state. Anti-entropy can therefore maintain its
// Merkle trees without locking out writers.
//
// A failed batch fails the store, so no further changes are reported. Whether that batch was
// written is known only after the next start.
type Change struct {
	Key Key
	// Old and New are the digests ([vclock.Object.Digest]) of the object before and after the
	// batch. A missing object has the digest 0.
	Old, New uint64
	// Lost means that the old record was corrupt. Its digest is then unknown, and Old is 0.
	Lost bool
}

// objectDigest returns the digest of o, or 0 if o is missing.
func objectDigest(o vclock.Object) uint64 {
	if o.Missing() {
		return 0
	}
	return o.Digest()
}

// reportChanges calls Observer.Committed for each local record that the durable batch b has
// changed. Every write waits for this function, so it allocates nothing, and takes the old records
// from the batch instead of reading them again.
func (s *Store) reportChanges(b *batch) {
	if !s.observers.wantCommits() {
		return
	}
	for _, r := range b.dirty {
		if r.key.Hint != "" {
			continue
		}
		c := Change{
			Key: r.key, Lost: r.before.err != nil,
			Old: r.encoded.oldDigest, New: r.digest,
		}
		if c.Old != c.New || c.Lost { // Otherwise the batch created and dropped the record, or left it unchanged.
			s.observers.notifyCommitted(c, r.before.record.Object, r.record.Object)
		}
	}
}

// countWrittenHints adds the hint changes of the durable batch b to s.hints. It must run on the
// committer, which adds the hints of unfinished batches to those totals when it admits a hint. On
// another goroutine, a change could be counted twice.
func (s *Store) countWrittenHints(b *batch) {
	for _, r := range b.dirty {
		if r.key.Hint != "" {
			s.countWrittenHint(r)
		}
	}
}

// countWrittenHint updates the number and size of the hints for one owner in s.hints, after a batch
// has created, replaced or dropped the hint r.
func (s *Store) countWrittenHint(r *batchRecord) {
	// A new hint counts as 1 and a dropped hint as -1. A hint that was replaced, or created and
	// dropped in one batch, counts as 0.
	var count int64
	if r.before.size == 0 && r.before.err == nil {
		count++
	}
	if r.record.Object.Missing() {
		count--
	}
	if bytes := r.hintBytes - storedHintSpace(r.key, r.before); count != 0 || bytes != 0 {
		s.hints.add(r.key, count, bytes)
	}
}
