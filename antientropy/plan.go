package antientropy

import (
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// A pair stands for one tree: a partition, and the n_val of its keys' buckets. Replicas of a pair
// have the same keys.
type pair struct {
	partition uint16
	n         int
}

// A plan says which partitions this node shares with whom, by one view. It is immutable.
//
// Example: owners of partition 7 are n1, n2 and n3 with n=3, and n4 and n5 as well with n=5.
// Buckets of both kinds exist. Then n1 shares with n2 the pairs (7, 3) and (7, 5), and with n4 only
// (7, 5).
//
// While owners change, the present and the next ones share a pair, so that the next ones get what there is.
type plan struct {
	view   *cluster.View
	self   string
	top    int // the highest n_val in use
	owned  []uint16
	shared map[string][]pair // by member: the pairs that both own, ascending
	moving []uint16          // ascending; see moves
	// retained are the moving partitions for which mayStayBehind holds, ascending.
	retained []uint16
}

// newPlan returns nil if the node is no member of the ring. old, if not nil, is used again when
// ring and n_vals are the same: a plan depends on nothing else.
func newPlan(v *cluster.View, old *plan) *plan {
	// Without a place in the ring this node shares nothing.
	if v == nil || v.Ring == nil || v.Self < 0 || len(v.Levels) == 0 {
		return nil
	}
	if old != nil && old.view.Ring == v.Ring && old.view.Self == v.Self && slices.Equal(old.view.Levels, v.Levels) {
		// Only who is alive has changed. To look through all partitions again would cost far more.
		reused := *old
		reused.view = v
		return &reused
	}
	members := v.Ring.Members()
	p := &plan{
		view: v, self: members[v.Self].UUID, top: slices.Max(v.Levels), shared: make(map[string][]pair),
	}
	for i := range v.Ring.Partitions() {
		partition := uint16(i)
		if !slices.Contains(p.owners(partition), v.Self) {
			continue
		}
		// Members that own the partition as well are the ones to compare with, per n_val.
		p.owned = append(p.owned, partition)
		// Example: with buckets of n=3 and n=5, this node as the fourth owner has a pair for n=5
		// only.
		for _, n := range v.Levels {
			if !v.Ring.Owns(v.Self, partition, n) {
				continue
			}
			for _, m := range v.Ring.Holders(partition, n) {
				if m != v.Self {
					p.shared[members[m].UUID] = append(p.shared[members[m].UUID], pair{partition, n})
				}
			}
		}
		if p.moves(partition) {
			p.moving = append(p.moving, partition)
			if p.mayStayBehind(partition) {
				p.retained = append(p.retained, partition)
			}
		}
	}
	return p
}

// moves says whether this node is a next owner of the partition, and its owners change at any level.
func (p *plan) moves(partition uint16) bool {
	r := p.view.Ring
	return r.Stage() == ring.StageCopying && slices.ContainsFunc(p.view.Levels, func(n int) bool {
		next := r.Also().Owners(partition, n)
		// All owners are the next ones and those that go.
		same := len(next) == r.EffectiveN(n) && len(next) == len(r.Owners(partition, n))
		return !same && slices.Contains(next, p.view.Self)
	})
}

// gains says whether the member gets a partition of which it has nothing yet. Who has the keys of some buckets, and gets
// those of others, goes on to answer for the first.
func (p *plan) gains(member int, partition uint16) bool {
	return p.view.Ring.Gains(member, partition, p.top)
}

// owners returns the owners of a partition at the highest n_val, as indices of members: among them are those at lower
// n_vals.
func (p *plan) owners(partition uint16) []int { return p.view.Ring.Holders(partition, p.top) }

// owns says whether this node is an owner of the partition at any level.
func (p *plan) owns(partition uint16) bool {
	return slices.Contains(p.owners(partition), p.view.Self)
}

// shares says whether both this node and the member of that index own the pair.
func (p *plan) shares(member int, q pair) bool {
	r := p.view.Ring
	return slices.Contains(p.view.Levels, q.n) &&
		r.Owns(p.view.Self, q.partition, q.n) && slices.Contains(r.Holders(q.partition, q.n), member)
}

// others returns the uuids of the other owners of a partition.
func (p *plan) others(partition uint16) []string {
	var uuids []string
	for _, m := range p.owners(partition) {
		if m != p.view.Self {
			uuids = append(uuids, p.view.Ring.Members()[m].UUID)
		}
	}
	return uuids
}

// alive says whether the member is a live one.
func (p *plan) alive(uuid string) bool {
	i, ok := p.view.Ring.Index(uuid)
	return ok && i < len(p.view.Alive) && p.view.Alive[i]
}
