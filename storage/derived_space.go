package storage

import (
	"fmt"
	"slices"

	"cartwheel/vclock"
)

// This file applies the free-space reserve to the index entries of batches, and to background work on derived data.
// The single entries that hold states and counters are exempt, because the store needs them in order to free space.

// ErrPaused is the case of ErrNotWritten in which background work must wait for disk space. The store may still accept
// the writes of clients.
var ErrPaused = fmt.Errorf("%w: too little disk space for background work", ErrNotWritten)

// measureDiskOrFail is like measureDisk, but an error fails the store, and becomes ErrNotWritten.
func (s *Store) measureDiskOrFail() (diskState, error) {
	d, err := s.measureDisk()
	if err != nil {
		s.reportFailure(err)
		return d, ErrNotWritten
	}
	return d, nil
}

// entriesBytes estimates the size of derived entries or delete markers with the given keys.
func entriesBytes[K string | []byte](keys []K) (n int64) {
	for _, key := range keys {
		n += int64(len(key) + entryOverheadBytes)
	}
	return n
}

// maxIndexAmplification estimates how many times larger than a batch its index entries can be. Each entry repeats the name
// of its record, and a write can replace a thousand entries with a thousand others.
const maxIndexAmplification = 2000

// indexerToCount returns the latest indexer if the entries of one batch could exceed budget, and otherwise nil. Counting the
// entries parses each value once more, which a disk with enough space need not pay for.
func (s *Store) indexerToCount(budget int64) Indexer {
	if budget >= maxIndexAmplification*s.limits.txnBytes {
		return nil
	}
	s.derived.mu.Lock()
	defer s.derived.mu.Unlock()
	return s.derived.mu.indexer
}

// indexBytes estimates the index entries and their delete markers for changing the object of r to after. It returns 0 if
// the batch does not count them.
func (b *batch) indexBytes(r *batchRecord, after vclock.Object) (n int64) {
	if b.indexer == nil || r.key.Hint != "" {
		return 0
	}
	added, removed := diffEntries(b.indexer.Entries(r.key.Name, r.record.Object), b.indexer.Entries(r.key.Name, after))
	for _, e := range slices.Concat(added, removed) {
		n += int64(1 + idBytes + len(e.Key) + entryOverheadBytes)
	}
	return n
}

// admitBuild returns an error unless a build may add the index entries.
func (s *Store) admitBuild(keys []string) error {
	d, err := s.measureDiskOrFail()
	if err == nil && (d.spareBytes() < 0 || len(keys) > 0 && entriesBytes(keys) > d.buildBudget()) {
		return ErrPaused
	}
	return err
}

// admitDeletion returns an error unless the derived entries may be deleted now. A delete marker is as large as an index
// entry, so a deletion takes space until the next reclaim round. Close to the reserve, the two therefore take turns.
func (s *Store) admitDeletion(keys [][]byte) error {
	d, err := s.measureDiskOrFail()
	switch size := entriesBytes(keys); {
	case err != nil:
		return err
	case size > d.backgroundBudget() && Patched() && s.obsoleteBytes.Load() >= max(d.memTable, reserveFor(d.data, d.memTable)/16):
		s.isReclaimWanted.Store(true)
		return ErrPaused
	case size > d.budgetFor(classDelete):
		return ErrPaused
	}
	return nil
}
