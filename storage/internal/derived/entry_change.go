package derived

import (
	"hash/maphash"
	"iter"
	"math"
	"slices"

	"cartwheel/storage/internal/lsm"
)

// Each index entry repeats the name of its record, so a record of 8 KB can have 4 MB of entries. A
// record that was stored before its index was declared can have gigabytes. Entries therefore come
// as a stream, and only a caller with a limit lists them.

// Entries is a stream of index entries, which can be read several times. nil has no entries.
type Entries = iter.Seq[IndexEntry]

// Bytes estimates the space of e or of its delete marker, which is also about its memory.
func (e IndexEntry) Bytes() int64 { return int64(1 + IDBytes + len(e.Key) + lsm.EntryOverheadBytes) }

// ListEntries returns the entries and their size. ok is false if they exceed maxBytes.
func ListEntries(entries Entries, maxBytes int64) (list []IndexEntry, bytes int64, ok bool) {
	if entries == nil {
		return nil, 0, true
	}
	return listEntries(entries, maxBytes)
}

// listEntries is a function of its own, because its loop allocates.
func listEntries(entries Entries, maxBytes int64) (list []IndexEntry, bytes int64, ok bool) {
	for e := range entries {
		if bytes += e.Bytes(); bytes > maxBytes {
			return nil, 0, false
		}
		list = append(list, e)
	}
	return list, bytes, true
}

// EntryChange is the difference between the entries of a record before and after a write. The zero
// value changes nothing.
type EntryChange struct {
	before, after  Entries      // nil once the difference is listed
	added, removed []IndexEntry // the listed difference
	addsAll        bool         // see AddAll
}

// NewEntryChange returns the change from one stream to the other, without reading either.
func NewEntryChange(before, after Entries) EntryChange {
	return EntryChange{before: before, after: after}
}

// AddAll makes the entries that both records have count as added. It must be called before List.
func (c *EntryChange) AddAll() { c.addsAll = true }

func (c *EntryChange) isListed() bool { return c.before == nil && c.after == nil }

// IsEmpty reports whether c is known to change nothing.
func (c *EntryChange) IsEmpty() bool { return c.isListed() && len(c.added)+len(c.removed) == 0 }

// List computes the difference now, unless the old and the new entries together exceed maxBytes.
// Added and Removed then need not read the streams, which they otherwise do twice each.
func (c *EntryChange) List(maxBytes int64) {
	if c.isListed() || c.addsAll {
		return
	}

	before, beforeBytes, ok := ListEntries(c.before, maxBytes)
	if !ok {
		return
	}
	after, _, ok := ListEntries(c.after, maxBytes-beforeBytes)
	if !ok {
		return
	}

	added, removed := diffEntries(before, after)
	*c = EntryChange{added: added, removed: removed}
}

// Added returns the entries that only the new record has. The result is never nil.
func (c *EntryChange) Added() Entries {
	switch {
	case c.isListed():
		return slices.Values(c.added)
	case c.addsAll:
		return subtract(c.after, nil, maxHashes)
	}
	return subtract(c.after, c.before, maxHashes)
}

// Removed returns the entries that only the old record has. The result is never nil.
func (c *EntryChange) Removed() Entries {
	if c.isListed() {
		return slices.Values(c.removed)
	}
	return subtract(c.before, c.after, maxHashes)
}

// Bytes estimates the space of the added entries and of the delete markers.
func (c *EntryChange) Bytes() (n int64) {
	for e := range c.Added() {
		n += e.Bytes()
	}
	for e := range c.Removed() {
		n += e.Bytes()
	}
	return n
}

// diffEntries returns the entries that are only in after, and those that are only in before. It reuses both slices.
func diffEntries(before, after []IndexEntry) (added, removed []IndexEntry) {
	if len(before) == 0 || len(after) == 0 {
		return after, before
	}
	isKept := make(map[IndexEntry]bool, len(before))
	for _, e := range before {
		isKept[e] = false
	}
	added, removed = after[:0], before[:0]
	for _, e := range after {
		if _, existed := isKept[e]; existed {
			isKept[e] = true
		} else {
			added = append(added, e)
		}
	}
	for _, e := range before {
		if !isKept[e] {
			removed = append(removed, e)
		}
	}
	return added, removed
}

// maxHashes limits the memory of subtract to about 16 MiB. A single index gives even the largest
// object hardly more entries.
const maxHashes = 2 << 20

// subtract returns the entries of from that excluded lacks. It compares 64-bit hashes, whose seed
// is random so that no client can choose a collision. If excluded has more than limit entries,
// subtract divides the hashes into parts of about that size, and reads both streams for each part.
func subtract(from, excluded Entries, limit int) Entries {
	return func(yield func(IndexEntry) bool) {
		if from == nil {
			return
		}
		if excluded == nil {
			from(yield)
			return
		}

		set := entrySet{seed: maphash.MakeSeed(), parts: 1}
		if total := set.fill(excluded, limit); total > limit {
			set.parts = uint64(total/limit + 1)
		}

		for ; set.part < set.parts; set.part++ {
			if set.parts > 1 {
				set.fill(excluded, math.MaxInt)
			}
			for e := range from {
				if set.lacks(e) && !yield(e) {
					return
				}
			}
		}
	}
}

// entrySet holds the hashes of those entries of a stream that fall into one of several parts.
type entrySet struct {
	seed        maphash.Seed
	part, parts uint64
	hashes      []uint64 // sorted
}

func (s *entrySet) hash(e IndexEntry) (hash uint64, isInPart bool) {
	hash = maphash.Comparable(s.seed, e)
	return hash, hash%s.parts == s.part
}

// fill replaces the set with at most limit hashes of its part, and returns how many there were.
func (s *entrySet) fill(entries Entries, limit int) (total int) {
	s.hashes = s.hashes[:0]
	for e := range entries {
		hash, isInPart := s.hash(e)
		if !isInPart {
			continue
		}
		if total++; total <= limit {
			s.hashes = append(s.hashes, hash)
		}
	}

	slices.Sort(s.hashes)
	return total
}

// lacks reports whether e belongs to the set's part, but is not in the set.
func (s *entrySet) lacks(e IndexEntry) bool {
	hash, isInPart := s.hash(e)
	if !isInPart {
		return false
	}
	_, isFound := slices.BinarySearch(s.hashes, hash)
	return !isFound
}
