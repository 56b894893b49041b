package scan

import (
	"slices"

	"cartwheel/internal/cluster"
)

// An assignment is a set of partitions that a run reads from one member.
type assignment struct {
	member     int
	merge      bool     // whether the same partitions are also read from other members
	partitions []uint16 // ascending
}

// A coveragePlan tracks the members from which each partition of a run is read.
type coveragePlan struct {
	readSets     [][]readSet // by partition, then n_val; a read of several buckets must satisfy the sets of all n_vals
	assigned     [][]int     // by partition: members that were assigned and have not failed
	unresponsive []int       // members whose request failed; an equal replica on another member is preferred

	// prefersFewMembers makes the plan read equal replicas from as few members as possible. Otherwise all members work in parallel.
	prefersFewMembers bool
	turn              int // varies which other members a plan prefers
}

// assignOwners chooses the additional owners from which the partitions must be read, and records
// them as assigned. The partitions must be in ascending order.
//
// Each member gets at most two assignments, one for partitions that are merged and one for the
// others. With isMixed, it gets only one.
func (c *coveragePlan) assignOwners(v *cluster.View, partitions []uint16, isMixed bool) (assignments []assignment) {
	load := make([]int, len(v.Ring.Members()))
	single, merged := make([][]uint16, len(load)), make([][]uint16, len(load))
	byRank := func(a, b int) int { return c.rank(v, load, a) - c.rank(v, load, b) }

	for _, p := range partitions {
		to := single
		if isMixed || slices.ContainsFunc(c.readSets[p], func(set readSet) bool { return !set.isEqual }) {
			to = merged
		}

		assign := func(m int) {
			if !slices.Contains(c.assigned[p], m) {
				c.assigned[p] = append(c.assigned[p], m)
				to[m] = append(to[m], p)
				load[m]++
			}
		}

		for _, set := range c.readSets[p] {
			switch {
			case !set.isEqual:
				for _, m := range set.Readable {
					assign(m)
				}
			case len(set.Readable) > 0 && !slices.ContainsFunc(set.Readable, func(m int) bool { return slices.Contains(c.assigned[p], m) }):
				assign(slices.MinFunc(set.Readable, byRank))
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
	return assignments
}

// rank orders the owners of equal replicas by preference. This node wins a tie, because reading it
// needs no network.
func (c *coveragePlan) rank(v *cluster.View, load []int, member int) int {
	rank := 2 * load[member]
	if c.prefersFewMembers {
		rank = 2 * ((member + c.turn) % len(load))
	}

	switch {
	case slices.Contains(c.unresponsive, member):
		return rank + 4*maxPartitions
	case member == v.Self && c.prefersFewMembers:
		return -1
	case member == v.Self:
		return rank - 1
	}
	return rank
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
