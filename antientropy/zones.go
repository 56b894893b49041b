package antientropy

import (
	"slices"

	"cartwheel/ring"
)

// breaksZoneMajority reports whether a majority of the next owners in this node's zone could lack a write that a majority
// of the zone's current owners has, even if all new owners copy the partition. That can happen if an owner changes its
// zone, or if the zone loses most of its owners. The ring must be in the copying stage.
func (p *placement) breaksZoneMajority(partition uint16, n int) bool {
	r := p.view.Ring
	members := r.Members()
	changesZone := func(m int) bool { return members[m].Next != ring.Place{} && members[m].Next.Zone != members[m].Zone }
	if slices.ContainsFunc(r.Owners(partition, n), changesZone) {
		return true
	}
	countInZone := func(owners []int) (count int) {
		for _, m := range owners {
			if zone := members[m].Zone; zone != "" && zone == members[p.view.Self].Zone {
				count++
			}
		}
		return count
	}
	mayLack := (countInZone(r.ReadOwners(partition, n)) - 1) / 2
	return mayLack > countInZone(r.Also().Owners(partition, n))/2
}
