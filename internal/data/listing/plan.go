package listing

import (
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// A group is a set of partitions that one member is asked about.
type group struct {
	member     int
	joint      bool     // other members are asked about the same partitions
	partitions []uint16 // ascending
}

// A coverage says which members are asked about the partitions of a list, and which of them have
// failed.
type coverage struct {
	covers   [][]cover // by partition, then n_val: a list of buckets has several, and all must be met
	standing []Standing
	asked    map[uint16][]int // by partition: members that were asked and have not failed
	failed   map[uint16][]int // by partition: members that could not answer
	lost     []int            // members that gave no answer: asked again only if there are not enough others
}

// plan chooses for each partition, given in ascending order, the owners that are still to be asked,
// and notes them as asked. Where one copy is enough, it chooses the owner with the least to do, so
// that all members work at once. missing are the partitions without enough owners. There is one
// group per member and kind, and each partition is in a group once.
func (c *coverage) plan(v *cluster.View, partitions []uint16) (groups []group, missing []uint16) {
	load := make([]int, len(v.Ring.Members()))
	single, joint := make([][]uint16, len(load)), make([][]uint16, len(load))
	for _, p := range partitions {
		to := single
		chosen := slices.Clone(c.asked[p])
		for i := range c.covers[p] {
			at := &c.covers[p][i]
			able := c.able(v, p, at)
			if at.joint {
				to = joint
			}
			switch {
			case !at.metBy(able, c.standing):
				missing = append(missing, p)
			case at.joint:
				chosen = append(chosen, able...)
			case !slices.ContainsFunc(able, func(m int) bool { return slices.Contains(chosen, m) }):
				byLoad := func(a, b int) int { return rank(v, load, a) - rank(v, load, b) }
				chosen = append(chosen, slices.MinFunc(able, byLoad))
			}
		}
		for _, m := range chosen {
			if !slices.Contains(c.asked[p], m) {
				c.asked[p] = append(c.asked[p], m)
				to[m] = append(to[m], p)
				load[m]++
			}
		}
	}
	for m := range load {
		for i, list := range [][]uint16{single[m], joint[m]} {
			if len(list) > 0 {
				groups = append(groups, group{m, i == 1, list})
			}
		}
	}
	return groups, slices.Compact(missing)
}

// able returns the members of a cover that can still answer. If there are enough of them, it leaves
// out those that gave no answer about other partitions. The slice is shared.
func (c *coverage) able(v *cluster.View, p uint16, at *cover) []int {
	if len(c.failed) == 0 {
		return at.members // survey has just chosen them
	}
	able := slices.DeleteFunc(slices.Clone(at.members), func(m int) bool {
		return slices.Contains(c.failed[p], m) || !v.Usable(m) && !slices.Contains(c.asked[p], m)
	})
	rest := slices.DeleteFunc(slices.Clone(able), func(m int) bool { return slices.Contains(c.lost, m) })
	if at.metBy(rest, c.standing) {
		return rest
	}
	return able
}

// rank orders members by how much they have to do. Of two with the same load, this node comes
// first, as it is not asked over the network.
func rank(v *cluster.View, load []int, member int) int {
	if member == v.Self {
		return 2*load[member] - 1
	}
	return 2 * load[member]
}

// noteFailure notes that a member could not answer for partitions.
func (c *coverage) noteFailure(member int, partitions []uint16) {
	for _, p := range partitions {
		c.asked[p] = slices.DeleteFunc(c.asked[p], func(m int) bool { return m == member })
		c.failed[p] = append(c.failed[p], member)
	}
}

// joint reports whether several copies of a partition are to be merged.
func (c *coverage) joint(p uint16) bool {
	return slices.ContainsFunc(c.covers[p], func(at cover) bool { return at.joint })
}

// owners returns the owners of a partition that reads ask, nearest first, as indices of members: while owners change,
// others have some of the keys too. Shared, read-only.
func owners(r *ring.Ring, n int, partition uint16) []int {
	list := r.Preference(partition)
	return list[:min(len(list), r.EffectiveN(n))]
}

// explain says, for people, why owners of these partitions are not asked.
func (c *coverage) explain(v *cluster.View, n int, partitions []uint16) (why []string) {
	needed := 0
	for m, member := range v.Ring.Members() {
		notOwned := func(p uint16) bool { return !slices.Contains(owners(v.Ring, n, p), m) }
		owned := slices.DeleteFunc(slices.Clone(partitions), notOwned)
		s := &c.standing[m]
		doubtful := func(p uint16) bool { return s.sum(n, p) == Doubtful }
		switch {
		case len(owned) == 0:
		case s.Away || !v.Usable(m):
			why = append(why, fmt.Sprintf("member %s is down", member.Name))
		case s.Silent:
			why = append(why, fmt.Sprintf("member %s is unresponsive", member.Name))
		case s.unreadHints != nil:
			why = append(why, fmt.Sprintf("the hints for member %s could not be read (%v)", member.Name, s.unreadHints))
		case slices.ContainsFunc(owned, doubtful):
			why = append(why, fmt.Sprintf("member %s is recovering, "+
				"and may lack acknowledged writes until anti-entropy has finished", member.Name))
		}
	}
	for _, p := range partitions {
		for _, at := range c.covers[p] {
			needed = max(needed, at.enough)
		}
	}
	if needed > 1 {
		why = append(why,
			fmt.Sprintf("a complete list needs %d owners of each partition", needed))
	}
	return why
}
