package antientropy

import (
	"slices"

	"cartwheel/ring"
)

// breaksZoneMajority reports whether a write that a majority of the owners in this node's zone has could end up on less
// than a majority of the zone's next owners, even if all new owners copy the partition. That can happen if an owner changes
// its zone, if the zone loses owners, or if quorums start or cease to count per zone. The ring must be in the copying stage.
func (p *placement) breaksZoneMajority(partition uint16, n int) bool {
	r := p.view.Ring
	members := r.Members()
	changesZone := func(m int) bool { return members[m].Next != ring.Place{} && members[m].Next.Zone != members[m].Zone }
	if r.Replication().PerZone != r.Also().Replication().PerZone || slices.ContainsFunc(r.Owners(partition, n), changesZone) {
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
	mayLack := func(owners []int) int { return (countInZone(owners) - 1) / 2 }
	return mayLack(r.ReadOwners(partition, n)) > mayLack(r.Also().Owners(partition, n))
}
