package scan

import (
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
)

// An assignment is a set of partitions that the listing reads from one member.
type assignment struct {
	member     int
	merge      bool     // whether the same partitions are also read from other members
	partitions []uint16 // ascending
}

// A coveragePlan tracks the members from which each partition of a listing is read.
type coveragePlan struct {
	readSets     [][]readSet      // by partition, then n_val; a listing of buckets must satisfy the sets of all n_vals
	assigned     map[uint16][]int // by partition: members that were assigned and have not failed
	unresponsive []int            // members whose request failed; used again only if there are too few others
}

// assignOwners chooses the additional owners from which the partitions must be read, and records
// them as assigned. The partitions must be in ascending order. If one replica is enough, it chooses
// the least loaded owner, so that all members work in parallel.
//
// Each member gets at most two assignments, one for partitions that are merged and one for the
// others. gaps holds the partitions that have too few owners.
func (c *coveragePlan) assignOwners(v *cluster.View, partitions []uint16) (assignments []assignment, gaps coverage.Gaps) {
	gaps = coverage.Gaps{}
	load := make([]int, len(v.Ring.Members()))
	single, merged := make([][]uint16, len(load)), make([][]uint16, len(load))
	for _, p := range partitions {
		to := single
		chosen := slices.Clone(c.assigned[p])
		for _, set := range c.readSets[p] {
			set = c.usableOwners(v, p, set)
			if !set.isEnough() {
				gaps[p] = set.Cover
			}
			switch {
			case !set.isEqual:
				to = merged
				chosen = append(chosen, set.Readable...)
			case set.isEnough() && !slices.ContainsFunc(set.Readable, func(m int) bool { return slices.Contains(chosen, m) }):
				byLoad := func(a, b int) int { return loadRank(v, load, a) - loadRank(v, load, b) }
				chosen = append(chosen, slices.MinFunc(set.Readable, byLoad))
			}
		}
		for _, m := range chosen {
			if !slices.Contains(c.assigned[p], m) {
				c.assigned[p] = append(c.assigned[p], m)
				to[m] = append(to[m], p)
				load[m]++
			}
		}
	}
	for m := range load {
		for i, list := range [][]uint16{single[m], merged[m]} {
			if len(list) > 0 {
				assignments = append(assignments, assignment{m, i == 1, list})
			}
		}
	}
	return assignments, gaps
}

// usableOwners returns a read set of partition p without the members that have gone down. If enough
// others remain, it also omits the members that were unresponsive for other partitions.
func (c *coveragePlan) usableOwners(v *cluster.View, p uint16, set readSet) readSet {
	for _, m := range set.Readable {
		if !v.Usable(m) && !slices.Contains(c.assigned[p], m) {
			set.Cover = set.Without(m, "member "+v.Ring.Members()[m].Name+" is down")
		}
	}
	responsive := set
	for _, m := range c.unresponsive {
		responsive.Cover = responsive.Without(m, "")
	}
	if responsive.isEnough() {
		return responsive
	}
	return set
}

// loadRank returns a sort key that orders members by their number of assigned partitions. This node
// wins a tie, because reading it needs no network.
func loadRank(v *cluster.View, load []int, member int) int {
	if member == v.Self {
		return 2*load[member] - 1
	}
	return 2 * load[member]
}

// recordFailure records the failure that an event reports, so that its partitions are assigned to
// other owners.
func (c *coveragePlan) recordFailure(e event) {
	if e.unresponsive && !slices.Contains(c.unresponsive, e.owner) {
		c.unresponsive = append(c.unresponsive, e.owner)
	}
	for _, p := range e.failed {
		c.assigned[p] = slices.DeleteFunc(c.assigned[p], func(m int) bool { return m == e.owner })
		for i, set := range c.readSets[p] {
			c.readSets[p][i].Cover = set.Without(e.owner, e.reason)
		}
	}
}
