package ring

import (
	"cmp"
	"slices"
)

// A Placement is an immutable assignment of partitions to members. It identifies members by their
// index in [Ring.Members].
type Placement struct {
	replication Replication
	defaultNVal int     // Document.N
	n           int     // number of owners of a partition at the cluster's N
	ownerCount  int     // number of members that may own partitions
	lists       [][]int // preference list of each partition
	replicas    []int   // number of partitions that each member owns
}

// newPlacement assigns the partitions of d to its members. d must be valid and canonical, and pairs
// must be the result of pairsByDistance.
func newPlacement(d Document, pairs []pair) *Placement {
	zones := zoneNumbers(d.Members)
	choose := chooseOwners
	if d.Replication.PerZone {
		choose = chooseOwnersByZone
	}
	owners := choose(d, zones, pairs)
	p := &Placement{
		replication: d.CurrentReplication(), defaultNVal: d.N, n: len(owners[0]),
		lists: preferenceLists(d, zones, pairs, owners), replicas: make([]int, len(d.Members)),
	}
	for _, m := range d.Members {
		if m.isOwner() {
			p.ownerCount++
		}
	}
	for _, os := range owners {
		for _, o := range os {
			p.replicas[o]++
		}
	}
	return p
}

// EffectiveN is [Ring.EffectiveN] for this placement.
func (p *Placement) EffectiveN(n int) int {
	if p.replication.PerZone {
		return p.n
	}
	return min(p.replication.Count(n, p.defaultNVal), p.ownerCount)
}

// Preference is [Ring.Preference] for this placement.
func (p *Placement) Preference(partition uint16) []int {
	if int(partition) >= len(p.lists) {
		return nil
	}
	return p.lists[partition]
}

// Owners returns the owners of a partition for buckets with n_val n, in the order of the preference
// list. The caller must not modify the slice.
func (p *Placement) Owners(partition uint16, n int) []int {
	list := p.Preference(partition)
	return list[:min(len(list), p.EffectiveN(n))]
}

// Owns reports whether the member is among Owners(partition, n).
func (p *Placement) Owns(member int, partition uint16, n int) bool {
	return slices.Contains(p.Owners(partition, n), member)
}

// Replicas returns how many partitions the member owns at the cluster's default N.
func (p *Placement) Replicas(member int) int { return p.replicas[member] }

// A preferenceEntry is a member with its sort keys in a preference list. group is 0 for owners, 1
// for other members that may own partitions, and 2 for the rest. round is the number of earlier
// entries in the same zone. Entries with equal keys stay in clockwise order.
type preferenceEntry struct {
	member, group, round int
}

// preferenceLists returns the preference list of each partition, given its owners. pairs must be
// sorted nearest first.
func preferenceLists(d Document, zones []int, pairs []pair, owners [][]uint16) [][]int {
	size := len(d.Members)
	clockwise := make([][]int, d.Partitions)
	all := make([]int, d.Partitions*size)
	for p := range clockwise {
		clockwise[p] = all[p*size : p*size : (p+1)*size]
	}
	for _, pr := range pairs {
		clockwise[pr.partition] = append(clockwise[pr.partition], int(pr.member))
	}
	entries := make([]preferenceEntry, size)
	inZone := make([]int, size) // there are at most as many zones as members
	for p, list := range clockwise {
		for i, m := range list {
			group := 1
			switch {
			case !d.Members[m].isOwner():
				group = 2
			case slices.Contains(owners[p], uint16(m)):
				group = 0
			}
			entries[i] = preferenceEntry{member: m, group: group}
		}
		slices.SortStableFunc(entries, func(a, b preferenceEntry) int { return cmp.Compare(a.group, b.group) })
		clear(inZone)
		for i := range entries {
			z := zones[entries[i].member]
			entries[i].round = inZone[z]
			inZone[z]++
		}
		slices.SortStableFunc(entries, func(a, b preferenceEntry) int {
			return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.round, b.round))
		})
		for i, e := range entries {
			list[i] = e.member
		}
	}
	return clockwise
}
