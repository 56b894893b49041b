package coverage

import (
	"maps"
	"slices"

	"cartwheel/ring"
)

// ByZone groups owners by their zones, and omits the owners without a zone. isNext selects the zones that the members will
// have after the membership change in progress.
func ByZone(r *ring.Ring, owners []int, isNext bool) map[string][]int {
	zones := map[string][]int{}
	for _, owner := range owners {
		if zone := MemberZone(r.Members()[owner], isNext); zone != "" {
			zones[zone] = append(zones[zone], owner)
		}
	}
	return zones
}

// OfZones is like Of for a bucket with local writes, which also needs half of the owners in each zone. A zone whose owners
// are all force-removed is exempt, because its data is gone, and the cluster has reported that loss.
func OfZones(r *ring.Ring, owners []int) Cover {
	c := Of(owners)
	zones := ByZone(r, owners, r.Stage() == ring.StageSwitching)
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		if slices.ContainsFunc(zones[name], func(m int) bool { return !r.Members()[m].Dead }) {
			c.zones = append(c.zones, zone{name, zones[name]})
		}
	}
	return c
}

// zone holds the owners of a partition in one zone.
type zone struct {
	name   string
	owners []int
}

// lacksZone reports whether too few of the zone's owners count to have its local writes.
func (c Cover) lacksZone(z zone) bool {
	counted := 0
	for _, m := range z.owners {
		if slices.Contains(c.counted, m) {
			counted++
		}
	}
	return counted < half(z.owners)
}

// SmallestZone returns the zone with the fewest owners of any partition, in either placement of a membership change.
// Only zones that have owners are considered. If there is no such zone, the name is empty.
func SmallestZone(r *ring.Ring, nVal int) (name string, owners int) {
	consider := func(zones map[string][]int) {
		for zone, members := range zones {
			if name == "" || len(members) < owners || len(members) == owners && zone < name {
				name, owners = zone, len(members)
			}
		}
	}
	for p := range r.Partitions() {
		consider(ByZone(r, r.ReadOwners(uint16(p), nVal), r.Stage() == ring.StageSwitching))
		if other := r.Also(); other != nil {
			consider(ByZone(r, other.Owners(uint16(p), nVal), r.Stage() == ring.StageCopying))
		}
	}
	return name, owners
}
