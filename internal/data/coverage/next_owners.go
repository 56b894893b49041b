package coverage

import (
	"slices"

	"cartwheel/ring"
)

// UnreadNextOwners returns the next owners of a partition in a zone, if a membership change replaces
// all owners there and reads still use the current ones. Otherwise it returns nothing. The zone ""
// stands for all zones.
//
// Such owners can have a write that no read finds before the switch, and that needs no repair
// afterwards. If one owner stays, the write must still reach that owner.
func UnreadNextOwners(r *ring.Ring, partition uint16, nVal int, zone string) []int {
	if r.Stage() != ring.StageCopying {
		return nil
	}

	next := InZone(r, r.Also().Owners(partition, nVal), zone)
	stays := func(member int) bool { return !r.Gains(member, partition, nVal) }
	if slices.ContainsFunc(next, stays) {
		return nil
	}
	return next
}
