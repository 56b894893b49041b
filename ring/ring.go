package ring

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// A Ring maps keys to members under one version of the document. It is immutable and safe for
// concurrent use, and does not need to be closed.
//
// During a membership change there are two placements. [Ring.Preference] and [Ring.EffectiveN]
// describe the placement that reads use, and [Ring.Also] returns the other one. Writes go to the
// owners in both placements, which [Ring.Owners] returns.
//
//	stage       Preference       Also
//	none        current owners   nil
//	copying     current owners   next owners
//	switching   next owners      current owners
type Ring struct {
	doc            Document // canonical, so the members are sorted by UUID
	shift          int      // right shift from a hash to its partition
	readPlacement  *Placement
	otherPlacement *Placement // nil in StageNone
	index          map[string]int
}

// New computes the ring of d, and keeps no reference to d. If d is not valid, New returns the error
// of Validate.
//
// The cost is proportional to partitions times members: about 10 ms for 1024 partitions and 32
// members, and a second for the largest valid documents. It is up to twice as high during a
// membership change.
func New(d Document) (*Ring, error) {
	if err := d.Validate(); err != nil {
		return nil, fmt.Errorf("ring: document version %d: %w", d.Version, err)
	}
	d = d.canonicalCopy()
	pairs := pairsByDistance(d)
	r := &Ring{doc: d, shift: hashShift(d.Partitions), readPlacement: newPlacement(d, pairs), index: make(map[string]int, len(d.Members))}
	if d.Stage != StageNone {
		next := d.withChangeApplied()
		// Computing the pairs is most of the cost, so reuse them unless a weight may have changed.
		if slices.ContainsFunc(d.Members, func(m Member) bool { return m.Next != Place{} }) {
			pairs = pairsByDistance(next)
		}
		r.otherPlacement = newPlacement(next, pairs)
	}
	if d.Stage == StageSwitching {
		r.readPlacement, r.otherPlacement = r.otherPlacement, r.readPlacement
	}
	for i, m := range d.Members {
		r.index[m.UUID] = i
	}
	return r, nil
}

// Document returns a copy of the ring's document, in canonical order.
func (r *Ring) Document() Document { return r.doc.canonicalCopy() }

// Version returns the version of the document.
func (r *Ring) Version() uint64 { return r.doc.Version }

// Format returns the format number of the document. A version that supports only lower formats
// rejects the document.
func (r *Ring) Format() int { return r.doc.minFormat() }

// Settled reports whether no membership change is in progress or pending. A force-removed member
// counts as a pending change, because it will leave automatically.
func (r *Ring) Settled() bool {
	return r.doc.Stage == StageNone &&
		!slices.ContainsFunc(r.doc.Members, func(m Member) bool { return m.Status != StatusMember || m.Dead })
}

// Stage returns the stage of the membership change in progress, or StageNone.
func (r *Ring) Stage() Stage { return r.doc.Stage }

// Cluster returns the cluster's UUID.
func (r *Ring) Cluster() string { return r.doc.Cluster }

// Realm returns the UUID to which client contexts are bound; see [Hash].
func (r *Ring) Realm() string { return cmp.Or(r.doc.Realm, r.doc.Cluster) }

// N returns the cluster's default replication factor as configured, which may count per zone. See also
// [Ring.Replication] and [Ring.EffectiveN].
func (r *Ring) N() int { return r.Replication().N }

// Members returns all members, including joining ones, sorted by UUID. The other methods identify
// members by their index in this slice. The caller must not modify it.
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

// Index returns the index in Members of the member with the given UUID, or false if there is no
// such member.
func (r *Ring) Index(uuid string) (int, bool) {
	i, ok := r.index[uuid]
	return i, ok
}

// Partitions returns the number of partitions, Q.
func (r *Ring) Partitions() int { return r.doc.Partitions }

// Partition returns the partition of the key whose [Key.Name] is name.
func (r *Ring) Partition(name string) uint16 {
	return uint16(xxhash.Sum64String(name) >> r.shift)
}

// Also returns the second placement of a membership change, which receives writes but no reads. It
// returns nil in StageNone.
func (r *Ring) Also() *Placement { return r.otherPlacement }

// EffectiveN returns the actual number of replicas, in all zones together, in a bucket with n_val n. That is [Ring.Count], or
// less if there are too few members. An n of 0 or less selects the cluster's N.
func (r *Ring) EffectiveN(n int) int { return r.readPlacement.EffectiveN(n) }

// Preference returns the preference list of partition p as indices into Members, or nil if there is
// no such partition. It contains each member once: first the EffectiveN(0) owners, then the
// fallback nodes, and then the members that may not own partitions. The first EffectiveN(n) entries
// store the keys of a bucket with n_val n. The caller must not modify the slice.
func (r *Ring) Preference(p uint16) []int { return r.readPlacement.Preference(p) }

// Candidates returns the part of the preference list of partition p that has the owners and the fallback nodes. The partition
// must exist, and the caller must not modify the slice.
func (r *Ring) Candidates(p uint16) []int { return r.Preference(p)[:r.readPlacement.ownerCount] }

// ReadOwners returns the owners that serve the reads of partition p for buckets with n_val n, in
// preference order. The caller must not modify the slice.
func (r *Ring) ReadOwners(p uint16, n int) []int { return r.readPlacement.Owners(p, n) }

// Owners returns the owners of partition p for buckets with n_val n. During a membership change it
// returns the owners in both placements, starting with those that serve reads. The caller must not
// modify the slice.
func (r *Ring) Owners(p uint16, n int) []int {
	owners := r.readPlacement.Owners(p, n)
	if r.otherPlacement == nil {
		return owners
	}
	owners = slices.Clone(owners)
	for _, m := range r.otherPlacement.Owners(p, n) {
		if !slices.Contains(owners, m) {
			owners = append(owners, m)
		}
	}
	return owners
}

// Holders is like Owners, but omits force-removed members. The caller must not modify the slice.
func (r *Ring) Holders(p uint16, n int) []int {
	owners := r.Owners(p, n)
	dead := func(m int) bool { return r.doc.Members[m].Dead }
	if !slices.ContainsFunc(owners, dead) {
		return owners
	}
	return slices.DeleteFunc(slices.Clone(owners), dead)
}

// Gains reports whether the member must copy partition p for buckets with n_val n. That is the case
// in StageCopying for a next owner that is not a current owner.
func (r *Ring) Gains(member int, p uint16, n int) bool {
	return r.doc.Stage == StageCopying && r.otherPlacement.Owns(member, p, n) && !r.readPlacement.Owns(member, p, n)
}

// Owns reports whether the member is among Owners(p, n). It returns false if there is no such
// member or partition.
func (r *Ring) Owns(member int, p uint16, n int) bool {
	return r.readPlacement.Owns(member, p, n) || r.otherPlacement != nil && r.otherPlacement.Owns(member, p, n)
}

// Replicas returns how many partitions the member owns at the cluster's default N, in the placement
// that reads use. The sum over all members is Partitions() * EffectiveN(0).
func (r *Ring) Replicas(member int) int { return r.readPlacement.Replicas(member) }
