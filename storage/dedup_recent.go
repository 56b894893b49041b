package storage

import (
	"hash/maphash"
	"sync"
	"time"

	"cartwheel/vclock"
)

const (
	// recentWritesPerGeneration limits a generation to about 3.5 MiB.
	recentWritesPerGeneration = 48 << 10
	// retryWindow is how long after a write's first attempt another attempt is still expected.
	retryWindow = time.Minute
)

// recentWrites remembers writes that were replaced while another attempt of the same write may
// still be in flight. An object remembers only its latest 16 writes. A busy key can have more
// writes within the second that a forwarded put waits for an unresponsive owner. Puts
// consult this memory to recognize a retry, and merges consult it to recognize a late copy.
//
// There are two generations. When the younger generation is full, it replaces the older one. It is
// safe for readers to query recentWrites while the committer adds to it.
type recentWrites struct {
	seed  maphash.Seed
	limit int

	mu             sync.Mutex
	younger, older map[uint64]recentWrite // by hashRequest

	// These are the latest times of the writes in the generations, and of those that have been dropped.
	youngerUntil, olderUntil, droppedUntil vclock.Time
}

type recentWrite struct {
	dot     vclock.Dot
	time    vclock.Time // of the sibling, or 0 without a proof that a write has replaced it
	content uint64      // from hashWrite, so that a different write with the same id is not mistaken for a retry
}

// newRecentWrites returns an empty set of recently replaced writes, which holds two generations of
// up to limit writes each.
func newRecentWrites(limit int) *recentWrites {
	return &recentWrites{seed: maphash.MakeSeed(), limit: limit, younger: map[uint64]recentWrite{}}
}

// recordReplaced remembers the siblings that are no longer in now, the current object of k.
//
// A sibling also vanishes if its dot has been used twice after a rollback. Only its request marker
// therefore proves that some write has replaced it.
func (r *recentWrites) recordReplaced(k Key, siblings []vclock.Sibling, now vclock.Object) {
	for i := range siblings {
		if s := &siblings[i]; hasJustVanished(s, now) {
			r.record(k, s, now, now.Replaced(s.RequestID))
		}
	}
}

// recordReplacedBy adds the proof for the siblings that a put with this context has replaced. A
// retry has its marker from the start, so a busy key may drop that marker together with the value.
func (r *recentWrites) recordReplacedBy(context vclock.Clock, k Key, siblings []vclock.Sibling, now vclock.Object) {
	for i := range siblings {
		s := &siblings[i]
		lacksMarker := hasJustVanished(s, now) && !now.Replaced(s.RequestID)
		if lacksMarker && context.Replaces(s) {
			r.record(k, s, now, true)
		}
	}
}

// hasJustVanished reports whether the object now lacks a write of which another attempt may exist.
func hasJustVanished(s *vclock.Sibling, now vclock.Object) bool {
	if s.RequestID == (vclock.RequestID{}) || now.Missing() || now.HasRequest(s.RequestID) {
		return false
	}

	// Freeing adds no later time to the object, but shows that the expiry has passed.
	vanishedAt := now.LatestTime().Wall()
	if s.Expiry > vanishedAt.UnixMilli() && hasFreed(now, s.RequestID) {
		vanishedAt = time.UnixMilli(s.Expiry)
	}

	// A partition can hold back the first attempt of a retry for any length of time. Many values that
	// expire together must not displace the writes of busy keys.
	isRecent := vanishedAt.Sub(s.Time.Wall()) <= retryWindow
	mayBeRetriedLate := now.WasRetried(s.RequestID) || s.RequestID.IsLasting() && !hasFreed(now, s.RequestID)
	return isRecent || mayBeRetriedLate
}

func (r *recentWrites) record(k Key, s *vclock.Sibling, now vclock.Object, isProven bool) {
	w := recentWrite{dot: s.Dot, content: r.hashWrite(k, s)}
	if isProven {
		w.time = s.Time
	} else if known, ok := r.recall(k, s.RequestID, now); ok && known.content == w.content {
		w = known // A stale replica or a late copy must not erase the proof.
	}
	r.add(r.hashRequest(k, s.RequestID), w, s.Time)
}

// withoutLateCopies returns merged, the result of merging other into the object before of k, without
// the second copies of writes that before has replaced.
func (r *recentWrites) withoutLateCopies(k Key, before, other, merged vclock.Object) vclock.Object {
	return before.WithoutLateCopies(other, merged, func(s vclock.Sibling) vclock.Time {
		known, ok := r.recall(k, s.RequestID, before)
		if !ok || known.content != r.hashWrite(k, &s) {
			return 0
		}
		return known.time
	})
}

// add remembers a write, and first rotates the generations if the younger one is full.
func (r *recentWrites) add(request uint64, w recentWrite, storedAt vclock.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if len(r.younger) >= r.limit {
		r.older = r.younger
		r.younger = make(map[uint64]recentWrite, r.limit)
		r.droppedUntil = r.olderUntil
		r.olderUntil = r.youngerUntil
	}
	r.younger[request] = w
	r.youngerUntil = max(r.youngerUntil, storedAt)
}

// forgottenUntil returns the time of the latest write that has been dropped, in Unix milliseconds.
func (r *recentWrites) forgottenUntil() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()

	return r.droppedUntil.Wall().UnixMilli()
}

// recall returns the remembered write with this id, if its dot is in the history of o, the current
// object of k. The dot is missing from that history if the record has since been corrupted or reaped.
func (r *recentWrites) recall(k Key, id vclock.RequestID, o vclock.Object) (recentWrite, bool) {
	if id == (vclock.RequestID{}) {
		return recentWrite{}, false
	}
	request := r.hashRequest(k, id)

	r.mu.Lock()
	defer r.mu.Unlock()

	w, ok := r.younger[request]
	if !ok {
		w, ok = r.older[request]
	}
	return w, ok && o.Clock.Covers(w.dot)
}

// knows reports whether recall finds a write with this id.
func (r *recentWrites) knows(k Key, id vclock.RequestID, o vclock.Object) bool {
	_, isKnown := r.recall(k, id, o)
	return isKnown
}

// wasReplaced reports whether recall finds a write with both the id and the content of w.
func (r *recentWrites) wasReplaced(k Key, w *vclock.Write, o vclock.Object) bool {
	remembered, ok := r.recall(k, w.RequestID, o)
	if !ok {
		return false
	}

	s := vclock.Sibling{RequestID: w.RequestID, Deleted: w.Deleted, ContentType: w.ContentType, Meta: w.Meta, Value: w.Value}
	return remembered.content == r.hashWrite(k, &s)
}

func (r *recentWrites) hashRequest(k Key, id vclock.RequestID) uint64 {
	type request struct {
		key Key
		id  vclock.RequestID
	}
	return maphash.Comparable(r.seed, request{k, id})
}

// hashWrite returns a hash of the key and of the sibling's request id and content.
func (r *recentWrites) hashWrite(k Key, s *vclock.Sibling) uint64 {
	if hash, ok := s.StubHash(); ok {
		return hash
	}
	type write struct {
		key         Key
		id          vclock.RequestID
		deleted     bool
		contentType string
		value, meta uint64
	}
	w := write{key: k, id: s.RequestID, deleted: s.Deleted, contentType: s.ContentType, value: maphash.Bytes(r.seed, s.Value)}
	for _, pair := range s.Meta {
		w.meta = 31*w.meta + maphash.Comparable(r.seed, pair)
	}
	return maphash.Comparable(r.seed, w)
}
