package coverage

import (
	"slices"

	"cartwheel/ring"
)

// UnreadOwners returns a partition's owners in the placement that serves no reads during a membership
// change. A write that all of them have needs no repair, and takes effect when the ring switches or
// is rolled back.
//
// It returns nothing if lists and reads find such a write anyway, because the two placements share
// most of the read owners. Only the members in the zone count, and the zone "" stands for all zones.
func UnreadOwners(r *ring.Ring, partition uint16, nVal int, zone string) []int {
	if r.Also() == nil {
		return nil
	}

	read := InZone(r, r.ReadOwners(partition, nVal), zone)
	unread := InZone(r, r.Also().Owners(partition, nVal), zone)
	shared := 0
	for _, member := range unread {
		if slices.Contains(read, member) {
			shared++
		}
	}

	if shared > len(read)/2 {
		return nil
	}
	return unread
}
