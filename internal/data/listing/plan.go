package listing

import (
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
)

// An assignment is a set of partitions that the listing reads from one member.
type assignment struct {
	member     int
	merge      bool     // whether the same partitions are also read from other members
	partitions []uint16 // ascending
}

// A coveragePlan tracks the members from which each partition of a listing is read, and the members
// that have failed.
type coveragePlan struct {
	readSets     [][]readSet // by partition, then n_val; a listing of buckets must satisfy the sets of all n_vals
	states       []ReplicaState
	assigned     map[uint16][]int // by partition: members that were assigned and have not failed
	failed       map[uint16][]int // by partition: members that failed or refused
	unresponsive []int            // members whose request failed; used again only if there are too few others
}

// assignOwners chooses the additional owners from which the partitions must be read, and records
// them as assigned. The partitions must be in ascending order. If one replica is enough, it chooses
// the least loaded owner, so that all members work in parallel.
//
// Each member gets at most two assignments, one for partitions that are merged and one for the
// others. missing lists the partitions that have too few owners.
func (c *coveragePlan) assignOwners(v *cluster.View, partitions []uint16) (assignments []assignment, missing []uint16) {
	load := make([]int, len(v.Ring.Members()))
	single, merged := make([][]uint16, len(load)), make([][]uint16, len(load))
	for _, p := range partitions {
		to := single
		chosen := slices.Clone(c.assigned[p])
		for i := range c.readSets[p] {
			set := &c.readSets[p][i]
			candidates := c.usableOwners(v, p, set)
			if set.merge {
				to = merged
			}
			switch {
			case !set.isSatisfiedBy(candidates, c.states):
				missing = append(missing, p)
			case set.merge:
				chosen = append(chosen, candidates...)
			case !slices.ContainsFunc(candidates, func(m int) bool { return slices.Contains(chosen, m) }):
				byLoad := func(a, b int) int { return loadRank(v, load, a) - loadRank(v, load, b) }
				chosen = append(chosen, slices.MinFunc(candidates, byLoad))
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
	return assignments, slices.Compact(missing)
}

// usableOwners returns the members of a read set that can still serve partition p. If enough others
// remain, it omits members that were unresponsive for other partitions. The caller must not modify
// the result.
func (c *coveragePlan) usableOwners(v *cluster.View, p uint16, set *readSet) []int {
	if len(c.failed) == 0 {
		return set.members // chooseReadSets has just found them usable.
	}
	usable := slices.DeleteFunc(slices.Clone(set.members), func(m int) bool {
		return slices.Contains(c.failed[p], m) || !v.Usable(m) && !slices.Contains(c.assigned[p], m)
	})
	responsive := slices.DeleteFunc(slices.Clone(usable), func(m int) bool { return slices.Contains(c.unresponsive, m) })
	if set.isSatisfiedBy(responsive, c.states) {
		return responsive
	}
	return usable
}

// loadRank returns a sort key that orders members by their number of assigned partitions. This node
// wins a tie, because reading it needs no network.
func loadRank(v *cluster.View, load []int, member int) int {
	if member == v.Self {
		return 2*load[member] - 1
	}
	return 2 * load[member]
}

// markFailed records that a member could not list the given partitions.
func (c *coveragePlan) markFailed(member int, partitions []uint16) {
	for _, p := range partitions {
		c.assigned[p] = slices.DeleteFunc(c.assigned[p], func(m int) bool { return m == member })
		c.failed[p] = append(c.failed[p], member)
	}
}

// needsMerge reports whether several replicas of a partition must be merged.
func (c *coveragePlan) needsMerge(p uint16) bool {
	return slices.ContainsFunc(c.readSets[p], func(set readSet) bool { return set.merge })
}

// explainMissing explains, for the user, why owners of the given partitions cannot be read.
func (c *coveragePlan) explainMissing(v *cluster.View, n int, partitions []uint16) (reasons []string) {
	needed := 0
	for m, member := range v.Ring.Members() {
		notOwned := func(p uint16) bool { return !slices.Contains(v.Ring.ReadOwners(p, n), m) }
		owned := slices.DeleteFunc(slices.Clone(partitions), notOwned)
		s := &c.states[m]
		recovering := func(p uint16) bool { return s.rootHash(n, p) == HashRecovering }
		switch {
		case len(owned) == 0:
		case s.Down || !v.Usable(m):
			reasons = append(reasons, fmt.Sprintf("member %s is down", member.Name))
		case s.Unresponsive:
			reasons = append(reasons, fmt.Sprintf("member %s is unresponsive", member.Name))
		case s.hintsErr != nil:
			reasons = append(reasons, fmt.Sprintf("the hints for member %s could not be read (%v)", member.Name, s.hintsErr))
		case slices.ContainsFunc(owned, recovering):
			reasons = append(reasons, fmt.Sprintf("member %s is recovering, "+
				"and may lack acknowledged writes until anti-entropy has finished", member.Name))
		}
	}
	for _, p := range partitions {
		for _, set := range c.readSets[p] {
			needed = max(needed, set.required)
		}
	}
	if needed > 1 {
		reasons = append(reasons,
			fmt.Sprintf("a complete list needs %d owners of each partition", needed))
	}
	return reasons
}
