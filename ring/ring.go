package ring

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// A Ring answers where keys live under one document. It is immutable and safe
// for concurrent use; it holds no resource and needs no closing.
//
// While owners change there are two placements. [Ring.Preference] and [Ring.EffectiveN] tell the one that reads ask.
// Writes go to the owners in both: [Ring.Owners] has them all, and [Ring.Also] has the other placement.
//
//	stage       Preference          Also
//	none        present owners      nil
//	copying     present owners      next owners
//	switching   next owners         present owners
type Ring struct {
	doc   Document // canonical: members by uuid
	shift int      // of a hash, to its partition
	asked *Placement
	also  *Placement // nil unless owners change
	index map[string]int
}

// New computes the ring of d, which it does not keep. It returns the error of
// d.Validate if d is not valid. The cost grows with partitions times members:
// some 10 ms for 1024 times 32, a second for the largest documents that are valid; up to twice that while owners change.
func New(d Document) (*Ring, error) {
	if err := d.Validate(); err != nil {
		return nil, fmt.Errorf("ring: document version %d: %w", d.Version, err)
	}
	d = d.canonical()
	pairs := pairsByDistance(d)
	r := &Ring{doc: d, shift: hashShift(d.Partitions), asked: newPlacement(d, pairs), index: make(map[string]int, len(d.Members))}
	if d.Stage != StageNone {
		next := d.settled()
		// Most of the cost is in the pairs. Only other weights change them.
		if slices.ContainsFunc(d.Members, func(m Member) bool { return m.Next != Place{} }) {
			pairs = pairsByDistance(next)
		}
		r.also = newPlacement(next, pairs)
	}
	if d.Stage == StageSwitching {
		r.asked, r.also = r.also, r.asked
	}
	for i, m := range d.Members {
		r.index[m.UUID] = i
	}
	return r, nil
}

// Document returns the document that the ring was computed from, in canonical
// order. The copy is the caller's.
func (r *Ring) Document() Document { return r.doc.canonical() }

// Version returns the version of the document.
func (r *Ring) Version() uint64 { return r.doc.Version }

// Format returns the format of the document. A program that knows only lower ones refuses it.
func (r *Ring) Format() int { return r.doc.format() }

// Settled reports whether no change of the members is open, and none follows of itself: one that was given up goes soon.
func (r *Ring) Settled() bool {
	return r.doc.Stage == StageNone &&
		!slices.ContainsFunc(r.doc.Members, func(m Member) bool { return m.Status != StatusMember || m.Dead })
}

// Stage says how far a change of owners is.
func (r *Ring) Stage() Stage { return r.doc.Stage }

// Cluster returns the uuid of the cluster.
func (r *Ring) Cluster() string { return r.doc.Cluster }

// Realm returns the uuid that contexts of clients are bound to: see [Hash].
func (r *Ring) Realm() string { return cmp.Or(r.doc.Realm, r.doc.Cluster) }

// N returns the cluster's number of replicas as configured; see EffectiveN.
func (r *Ring) N() int { return r.doc.N }

// Members returns all members, also joining ones, sorted by uuid. Indices into
// this slice stand for members in all other methods. Shared, read-only.
func (r *Ring) Members() []Member { return r.doc.Members }

// Predecessor returns the force-removed member that m is replacing, or nil if m is not replacing a member.
func (r *Ring) Predecessor(m Member) *Member {
	if m.Dead || m.Status != StatusJoining || m.Tokens == "" {
		return nil
	}
	for i, old := range r.doc.Members {
		if old.Dead && old.Status != StatusJoining && old.tokenUUID() == m.Tokens {
			return &r.doc.Members[i]
		}
	}
	return nil
}

// Index returns the place in Members of the member with that uuid, and false if there is none.
func (r *Ring) Index(uuid string) (int, bool) {
	i, ok := r.index[uuid]
	return i, ok
}

// Partitions returns the number of partitions, Q.
func (r *Ring) Partitions() int { return r.doc.Partitions }

// Partition returns the partition, below Partitions, of the key with that Key.Name.
func (r *Ring) Partition(name string) uint16 {
	return uint16(xxhash.Sum64String(name) >> r.shift)
}

// Also returns the placement that writes need as well while owners change, nil if none do.
func (r *Ring) Also() *Placement { return r.also }

// EffectiveN returns how many replicas keys of a bucket with n_val n have: n, or
// the number of members that may own (member or leaving) if that is smaller. An
// n of 0 or less stands for N.
func (r *Ring) EffectiveN(n int) int { return r.asked.EffectiveN(n) }

// Preference returns the preference list of partition p: each member once, as an
// index into Members; first the EffectiveN(0) owners, then the others that may
// own, then those that may not. The first EffectiveN(n) entries hold the keys of a
// bucket with n_val n. Shared, read-only; nil if there is no partition p.
func (r *Ring) Preference(p uint16) []int { return r.asked.Preference(p) }

// Owners returns the members that have the keys of partition p in buckets with n_val n, those first that reads ask.
// While owners change these are the owners in both placements. Shared, read-only.
func (r *Ring) Owners(p uint16, n int) []int {
	owners := r.asked.Owners(p, n)
	if r.also == nil {
		return owners
	}
	owners = slices.Clone(owners)
	for _, m := range r.also.Owners(p, n) {
		if !slices.Contains(owners, m) {
			owners = append(owners, m)
		}
	}
	return owners
}

// Holders returns the owners that were not given up: those that can have the keys and keep them. Shared, read-only.
func (r *Ring) Holders(p uint16, n int) []int {
	owners := r.Owners(p, n)
	dead := func(m int) bool { return r.doc.Members[m].Dead }
	if !slices.ContainsFunc(owners, dead) {
		return owners
	}
	return slices.DeleteFunc(slices.Clone(owners), dead)
}

// Gains says whether the member gets keys of partition p in buckets with n_val n that it does not have yet, as owners
// change.
func (r *Ring) Gains(member int, p uint16, n int) bool {
	return r.doc.Stage == StageCopying && r.also.Owns(member, p, n) && !r.asked.Owns(member, p, n)
}

// Owns says whether the member is one of Owners(p, n). False if there is no such member or partition.
func (r *Ring) Owns(member int, p uint16, n int) bool {
	return r.asked.Owns(member, p, n) || r.also != nil && r.also.Owns(member, p, n)
}

// Replicas returns how many partitions the member owns in the placement that reads ask, counted at the cluster's
// N. All members together own Partitions() * EffectiveN(0).
func (r *Ring) Replicas(member int) int { return r.asked.Replicas(member) }
