package antientropy

import (
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// A treeID identifies a Merkle tree by its partition and by the n_val of its keys' buckets. All
// keys of a tree have the same owners.
type treeID struct {
	partition uint16
	n         int
}

// A placement describes which trees this node shares with each other member in one view. It is
// immutable.
//
// For example, n1, n2 and n3 own partition 7 for n_val 3, and n4 and n5 own it too for n_val 5. If
// buckets with both n_vals exist, n1 shares the trees (7, 3) and (7, 5) with n2, but only (7, 5)
// with n4.
//
// During a membership change, the current and the next owners all share a tree, so that the next
// owners receive its objects.
type placement struct {
	view   *cluster.View
	self   string
	widest [2]int // the n_vals with the most owners, in the placement that serves reads and in the other one
	owned  []uint16
	shared map[string][]treeID // the trees that each member also owns, in ascending order
	moving []uint16            // the partitions for which isMoving is true, in ascending order
	// skippable holds the moving partitions for which canSkipCopy is true, in ascending order.
	skippable []uint16
}

// newPlacement computes the placement for a view, or returns nil if this node is not a member of
// the ring. It reuses old, which may be nil, if the ring and the n_vals are unchanged.
func newPlacement(v *cluster.View, old *placement) *placement {
	if v == nil || v.Ring == nil || v.Self < 0 || len(v.Levels) == 0 {
		return nil
	}
	if old != nil && old.view.Ring == v.Ring && old.view.Self == v.Self && slices.Equal(old.view.Levels, v.Levels) {
		// Only the liveness of members has changed, so avoid the loop over all partitions.
		reused := *old
		reused.view = v
		return &reused
	}
	members := v.Ring.Members()
	p := &placement{
		view: v, self: members[v.Self].UUID, widest: widestNVals(v), shared: make(map[string][]treeID),
	}
	for i := range v.Ring.Partitions() {
		partition := uint16(i)
		if !slices.Contains(p.ownerIndices(partition), v.Self) {
			continue
		}
		p.owned = append(p.owned, partition)
		// For example, with the n_vals 3 and 5, the fourth owner shares only the tree for n_val 5.
		for _, n := range v.Levels {
			if !v.Ring.Owns(v.Self, partition, n) {
				continue
			}
			for _, m := range v.Ring.Holders(partition, n) {
				if m != v.Self {
					p.shared[members[m].UUID] = append(p.shared[members[m].UUID], treeID{partition, n})
				}
			}
		}
		if p.isMoving(partition) {
			p.moving = append(p.moving, partition)
			if p.canSkipCopy(partition) {
				p.skippable = append(p.skippable, partition)
			}
		}
	}
	return p
}

// widestNVals returns the value of placement.widest. The two n_vals differ only while the cluster's N changes.
func widestNVals(v *cluster.View) (widest [2]int) {
	replications := [2]ring.Replication{v.Ring.Replication(), v.Ring.Replication()}
	if other := v.Ring.Also(); other != nil {
		replications[1] = other.Replication()
	}
	for i, r := range replications {
		widest[i] = slices.MaxFunc(v.Levels, func(a, b int) int { return r.Count(a, v.Ring.DefaultNVal()) - r.Count(b, v.Ring.DefaultNVal()) })
	}
	return widest
}

// isMoving reports whether a membership change is copying the partition, and this node is a next
// owner for an n_val whose owners or their zones change.
func (p *placement) isMoving(partition uint16) bool {
	r := p.view.Ring
	return r.Stage() == ring.StageCopying && slices.ContainsFunc(p.view.Levels, func(n int) bool {
		next := r.Also().Owners(partition, n)
		// Owners returns the next owners together with those that are leaving.
		same := len(next) == r.EffectiveN(n) && len(next) == len(r.Owners(partition, n))
		return (!same || p.breaksZoneMajority(partition, n)) && slices.Contains(next, p.view.Self)
	})
}

// isNewOwner reports whether the member is becoming an owner of a partition of which it has no keys
// yet. A member that already owns the keys of some buckets does not count, so it keeps serving
// reads for them.
func (p *placement) isNewOwner(member int, partition uint16) bool {
	r := p.view.Ring
	return r.Gains(member, partition, p.widest[1]) && !slices.Contains(r.ReadOwners(partition, p.widest[0]), member)
}

// ownerIndices returns the member indices of a partition's owners for all n_vals. While N changes, two owners may have no
// n_val in common. The result then omits the owners that share no tree with this node, unless this node owns nothing.
func (p *placement) ownerIndices(partition uint16) []int {
	r := p.view.Ring
	if p.widest[0] == p.widest[1] {
		return r.Holders(partition, p.widest[0])
	}
	var all, sharing []int
	for _, n := range p.view.Levels {
		holders := r.Holders(partition, n)
		if all = append(all, holders...); slices.Contains(holders, p.view.Self) {
			sharing = append(sharing, holders...)
		}
	}
	if sharing == nil {
		sharing = all
	}
	slices.Sort(sharing)
	return slices.Compact(sharing)
}

// ownsPartition reports whether this node owns the partition for any n_val.
func (p *placement) ownsPartition(partition uint16) bool {
	return slices.Contains(p.ownerIndices(partition), p.view.Self)
}

// sharesTree reports whether both this node and the member with the given index own the keys of the
// tree.
func (p *placement) sharesTree(member int, id treeID) bool {
	r := p.view.Ring
	return slices.Contains(p.view.Levels, id.n) &&
		r.Owns(p.view.Self, id.partition, id.n) && slices.Contains(r.Holders(id.partition, id.n), member)
}

// otherOwners returns the UUIDs of a partition's owners, except for this node.
func (p *placement) otherOwners(partition uint16) []string {
	return slices.DeleteFunc(ownerUUIDs(p, partition), func(uuid string) bool { return uuid == p.self })
}

// isUp reports whether the UUID belongs to a member that is up.
func (p *placement) isUp(uuid string) bool {
	i, ok := p.view.Ring.Index(uuid)
	return ok && i < len(p.view.Alive) && p.view.Alive[i]
}
