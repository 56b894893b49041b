package storage

import (
	"hash/maphash"
	"math/bits"
	"sync"

	"cartwheel/vclock"
)

// replacedPerGeneration bounds the memory of a generation: some megabytes, with 48 bytes per entry.
const replacedPerGeneration = 32 << 10

// replaced remembers writes with a lasting request id whose value was replaced here, whichever node
// minted them. The object itself remembers its latest writes (vclock), but for a busy key not long
// enough.
//
// There are two generations. When the younger one is full it becomes the older one, whose entries
// are forgotten. An id counts together with its key: if a client used one id for two keys, the
// second write must not be taken for a retry. Readers may ask while the committer adds.
//
// Example: a client writes "a" with id 7 and gets no answer. Another client reads "a" and replaces
// it by "b". Now the first client tries again. Without this memory its retry would bring "a" back,
// beside "b".
type replaced struct {
	seed  maphash.Seed
	limit int

	mu                     sync.Mutex
	younger, older         map[replacedID]vclock.Dot // the dot of the write
	youngerKeys, olderKeys map[uint64]bool           // the keys of these
}

type replacedID struct {
	id  vclock.RequestID
	key uint64
}

func newReplaced(limit int) *replaced {
	return &replaced{seed: maphash.MakeSeed(), limit: limit, younger: map[replacedID]vclock.Dot{}, youngerKeys: map[uint64]bool{}}
}

// entry hashes the key, so that an entry is small.
func (r *replaced) entry(k Key, id vclock.RequestID) replacedID {
	h := maphash.String(r.seed, k.Name) ^ uint64(k.Partition)
	if k.Hint != "" {
		h ^= bits.RotateLeft64(maphash.String(r.seed, k.Hint), 1) // a name may equal an owner
	}
	return replacedID{id: id, key: h}
}

// note remembers the siblings that are no longer part of now and have a lasting id.
func (r *replaced) note(k Key, siblings []vclock.Sibling, now vclock.Object) {
	if now.Missing() {
		return // a dropped record lives on at its owners, and they remember its writes
	}
	for i := range siblings {
		if s := &siblings[i]; s.RequestID.IsLasting() && !now.HasRequest(s.RequestID) {
			r.add(r.entry(k, s.RequestID), s.Dot)
		}
	}
}

func (r *replaced) add(e replacedID, dot vclock.Dot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.younger) >= r.limit {
		r.older, r.younger = r.younger, make(map[replacedID]vclock.Dot, r.limit)
		r.olderKeys, r.youngerKeys = r.youngerKeys, map[uint64]bool{}
	}
	r.younger[e], r.youngerKeys[e.key] = dot, true
}

// covers reports whether a write is remembered and is part of o's history. A remembered write may
// be missing there when the record was corrupt or a commit failed. Such a write is lost, and must
// not be acknowledged as done.
func (r *replaced) covers(k Key, id vclock.RequestID, o vclock.Object) bool {
	if !id.IsLasting() {
		return false
	}
	e := r.entry(k, id)
	r.mu.Lock()
	defer r.mu.Unlock()
	dot, ok := r.younger[e]
	if !ok {
		dot, ok = r.older[e]
	}
	// The clock has the dot of every write that the object has ever taken in.
	return ok && o.Clock.Covers(dot)
}

// Did reports whether a write is part of o, the object that was read under k: its value is a
// sibling, or was replaced since. The object itself knows its latest writes. Of writes with a
// lasting id the store remembers the latest 32 to 64 thousand that were replaced since it was
// opened. Did does not block.
func (s *Store) Did(k Key, id vclock.RequestID, o vclock.Object) bool {
	return o.HasRequest(id) || o.Replaced(id) || s.replaced.covers(k, id, o)
}

// Remembers reports whether the store remembers any replaced write of k with a lasting id. That is of use only as long as
// the record is there. Remembers does not block.
func (s *Store) Remembers(k Key) bool {
	r := s.replaced
	key := r.entry(k, vclock.RequestID{}).key
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.youngerKeys[key] || r.olderKeys[key]
}
