package storage

import (
	"hash/maphash"
	"time"

	"cartwheel/vclock"
)

const (
	// recentPerGeneration bounds the memory of a generation: about 2.5 MiB.
	recentPerGeneration = 48 << 10
	// underWayAtMost is for how long another try of a write is expected, after the first one was minted.
	underWayAtMost = time.Minute
)

// recent remembers writes that were replaced here while another try of them may still be under way. The object knows its latest
// 16 writes only, and a busy key has more within the second that a forward waits for a silent owner.
//
// There are two generations. When the younger one is full it becomes the older one, whose entries are forgotten. An entry is a hash
// of key, request id and content, so another write under the same id is not taken for a retry. Only the committer uses it.
type recent struct {
	seed           maphash.Seed
	limit          int
	younger, older map[uint64]vclock.Dot // the dot of the write
}

func newRecent(limit int) *recent {
	return &recent{seed: maphash.MakeSeed(), limit: limit, younger: map[uint64]vclock.Dot{}}
}

// note remembers the young siblings that are no longer part of now.
func (r *recent) note(k Key, siblings []vclock.Sibling, now vclock.Object) {
	for i := range siblings {
		s := &siblings[i]
		if s.RequestID == (vclock.RequestID{}) || now.Missing() || now.HasRequest(s.RequestID) ||
			now.LatestTime().Wall().Sub(s.Time.Wall()) > underWayAtMost {
			continue
		}
		if len(r.younger) >= r.limit {
			r.older, r.younger = r.younger, make(map[uint64]vclock.Dot, r.limit)
		}
		r.younger[r.entry(k, s)] = s.Dot
	}
}

// has reports whether the write was replaced in o, the object of k. A record that was corrupt or reaped since has another history.
func (r *recent) has(k Key, w *vclock.Write, o vclock.Object) bool {
	if w.RequestID == (vclock.RequestID{}) {
		return false
	}
	e := r.entry(k, &vclock.Sibling{RequestID: w.RequestID, Deleted: w.Deleted, ContentType: w.ContentType, Meta: w.Meta, Value: w.Value})
	dot, ok := r.younger[e]
	if !ok {
		dot, ok = r.older[e]
	}
	return ok && o.Clock.Covers(dot)
}

func (r *recent) entry(k Key, s *vclock.Sibling) uint64 {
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
