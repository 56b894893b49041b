package storage

import (
	"hash/maphash"
	"time"

	"cartwheel/vclock"
)

const (
	// recentWritesPerGeneration limits a generation to about 2.5 MiB.
	recentWritesPerGeneration = 48 << 10
	// retryWindow is how long after a write's first attempt another attempt is still expected.
	retryWindow = time.Minute
)

// recentWrites remembers writes that were replaced while another attempt of the same write may
// still be in flight. An object remembers only its latest 16 writes. A busy key can have more
// writes within the second that a forwarded put waits for an unresponsive owner.
//
// There are two generations. When the younger generation is full, it replaces the older one. An
// entry is a hash of the key, the request id and the content, so a different write with the same id
// is not mistaken for a retry. Only the committer uses recentWrites.
type recentWrites struct {
	seed           maphash.Seed
	limit          int
	younger, older map[uint64]vclock.Dot // the dot of each write
}

// newRecentWrites returns an empty set of recently replaced writes, which holds two generations of
// up to limit writes each.
func newRecentWrites(limit int) *recentWrites {
	return &recentWrites{seed: maphash.MakeSeed(), limit: limit, younger: map[uint64]vclock.Dot{}}
}

// recordReplaced remembers the siblings that are no longer in now, the current object of k. It
// skips a sibling that has no request id, or is more than retryWindow older than the object's
// latest write. It does nothing if the record was dropped.
func (r *recentWrites) recordReplaced(k Key, siblings []vclock.Sibling, now vclock.Object) {
	for i := range siblings {
		s := &siblings[i]
		if s.RequestID == (vclock.RequestID{}) || now.Missing() || now.HasRequest(s.RequestID) ||
			now.LatestTime().Wall().Sub(s.Time.Wall()) > retryWindow {
			continue
		}
		if len(r.younger) >= r.limit {
			r.older, r.younger = r.younger, make(map[uint64]vclock.Dot, r.limit)
		}
		r.younger[r.hashWrite(k, s)] = s.Dot
	}
}

// wasReplaced reports whether w is a remembered write and its dot is in the history of o, the
// current object of k. The dot is missing from that history if the record has since been corrupted
// or reaped.
func (r *recentWrites) wasReplaced(k Key, w *vclock.Write, o vclock.Object) bool {
	if w.RequestID == (vclock.RequestID{}) {
		return false
	}
	e := r.hashWrite(k, &vclock.Sibling{RequestID: w.RequestID, Deleted: w.Deleted, ContentType: w.ContentType, Meta: w.Meta, Value: w.Value})
	dot, ok := r.younger[e]
	if !ok {
		dot, ok = r.older[e]
	}
	return ok && o.Clock.Covers(dot)
}

// hashWrite returns a hash of the key and of the sibling's request id and content.
func (r *recentWrites) hashWrite(k Key, s *vclock.Sibling) uint64 {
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
