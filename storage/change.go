package storage

import "cartwheel/vclock"

// Change says what a batch did to one own record. Observer.Committed gets the changes in the order of
// batches. A Scan with Began reads a snapshot at a known place in that order, so the snapshot plus
// the later changes is the present state, and whoever sums up digests (antientropy does) needs no
// lock against writers.
//
// After a failed batch no further change comes, as the store has failed. Whether the changes of that
// batch are there is known after the next start only.
type Change struct {
	Key Key
	// Old and New are the digests ([vclock.Object.Digest]) of the object before and after the
	// batch; 0 is a missing object.
	Old, New uint64
	// Lost means that the record was corrupt before: Old is 0, and the former digest is not known.
	Lost bool
}

// digest returns the digest of o, 0 if it is missing.
func digest(o vclock.Object) uint64 {
	if o.Missing() {
		return 0
	}
	return o.Digest()
}

// reportChanges tells Observer.Committed which records a durable batch has changed. Every write waits
// for this, so it allocates nothing; the old record is at hand, as the batch keeps what it read.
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
			Old: digest(r.before.record.Object), New: r.digest,
		}
		if c.Old != c.New || c.Lost { // else the batch made and dropped the record, or left it as it was
			s.observers.notifyCommitted(c, r.before.record.Object, r.record.Object)
		}
	}
}

// countWrittenHints counts the hints that a durable batch has changed. The committer calls it,
// since it adds what open batches take to what is counted: no change may be in both sums.
func (s *Store) countWrittenHints(b *batch) {
	for _, r := range b.dirty {
		if r.key.Hint != "" {
			s.countWrittenHint(r)
		}
	}
}

// countWrittenHint counts the change of one hint.
func (s *Store) countWrittenHint(r *batchRecord) {
	// A new hint counts 1, a dropped one -1. A hint that was replaced, or made and dropped in one
	// batch, counts 0.
	var count int64
	if r.before.size == 0 && r.before.err == nil {
		count++
	}
	if r.record.Object.Missing() {
		count--
	}
	if bytes := r.charge - storedCharge(r.key, r.before); count != 0 || bytes != 0 {
		s.hints.add(r.key.Hint, count, bytes)
	}
}
