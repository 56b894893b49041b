package coverage

import (
	"slices"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// MissedWritesWarning accompanies a result for which [Reading.MayMissWrites] is true. The commands recognize it by its text,
// also from nodes of another release, so the text must not change.
const MissedWritesWarning = "The members that could not be read are enough for a write quorum, so this request can miss writes and deletes " +
	`that only they have; repeat it when "cartwheel status" shows a healthy cluster.`

// Reading describes what a scan has read of one partition. Members are indices in the ring.
type Reading struct {
	Ring        *ring.Ring
	Zone        string // the zone of a local scan, or ""
	Owners      []int  // the result of Ring.ReadOwners
	Read        []int  // the owners whose records are in the result
	UnreadHints []int  // the members that have not reported their hints, or have failed to send them
}

// MayMissWrites reports whether the members that were not read could have acknowledged a write among
// themselves, under the bucket's own quorums. A request with a lower quorum has accepted that risk.
func (r Reading) MayMissWrites(bucket props.Properties) bool {
	switch {
	case bucket.Consistent: // Its writes are on a majority of the owners, which every cover overlaps.
		return false
	case r.Zone != "":
		return r.hasUnreadQuorum(bucket, r.Zone)
	}

	inAnyZone, inEveryZone := false, true
	for _, owner := range r.Owners {
		if r.hasUnreadQuorum(bucket, ZoneOf(r.Ring, owner)) {
			inAnyZone = true
		} else {
			inEveryZone = false
		}
	}

	switch {
	case bucket.W == props.EachMajority && bucket.EffectiveRW() == props.EachMajority:
		return inEveryZone
	case bucket.PerZone:
		return inAnyZone
	case inAnyZone && (bucket.HasLocalWrites() || bucket.WasPerZone):
		return true
	}
	return r.hasUnreadQuorum(bucket, "")
}

// hasUnreadQuorum reports whether the unread members of a zone are enough for a write that counts
// only this zone. The zone "" stands for all zones.
func (r Reading) hasUnreadQuorum(bucket props.Properties, zone string) bool {
	members := r.Ring.Members()
	owners := InZone(r.Ring, r.Owners, zone)
	neededNodes, neededOwners := bucket.SmallestWriteQuorum(len(owners))

	unread := slices.DeleteFunc(owners, func(m int) bool { return slices.Contains(r.Read, m) })
	if len(unread) < neededOwners {
		return false
	}

	for _, m := range InZone(r.Ring, r.UnreadHints, zone) {
		isFallback := !slices.Contains(r.Owners, m) && members[m].Status != ring.StatusJoining
		if isFallback {
			unread = append(unread, m)
		}
	}

	// A write that only force-removed members had is gone, and the cluster has reported that loss.
	canReturn := slices.ContainsFunc(unread, func(m int) bool { return !members[m].Dead })
	return canReturn && len(unread) >= neededNodes
}
