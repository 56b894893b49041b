package coverage

import (
	"slices"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// Reading describes what a range read has read of one partition. Members are indices in the ring.
type Reading struct {
	Ring           *ring.Ring
	Zone           string   // the zone of a local read, or ""
	Owners         []int    // the result of Ring.ReadOwners
	FormerOwners   []int    // the owners before the change, in StageSwitching only
	Read           []int    // the owners whose records are in the result
	Unreachable    []int    // the members that have not reported their hints
	UnreadHintsFor []string // the UUIDs of the current or former owners for which reported hints are unread
}

// Explain adds the reasons of MayMissWrites to the cover of the owners that were read.
func (r Reading) Explain(c Cover) Cover {
	c.Problems = slices.Clip(c.Problems)
	for _, m := range r.Unreachable {
		if !slices.Contains(r.Owners, m) {
			c.Problems = append(c.Problems, "member "+r.Ring.Members()[m].Name+" is unreachable, and may store hints")
		}
	}

	c.Problems = append(c.Problems, "the members and hints that cannot be read are enough for a write quorum of the bucket, so a write may exist only there")
	return c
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
	case r.lacksRetiringMember(bucket):
		return true
	case bucket.PerZone:
		// The writes of a joining or retiring zone count the other zones as a whole.
		return inAnyZone || r.hasZoneWithoutOwners() && r.hasUnreadQuorum(bucket, "")
	case inAnyZone && (bucket.HasLocalWrites() || bucket.WasPerZone):
		return true
	}
	return r.hasUnreadQuorum(bucket, "")
}

// hasUnreadQuorum reports whether the unread copies in a zone are enough for a write that counts
// only this zone. The zone "" stands for all zones.
func (r Reading) hasUnreadQuorum(bucket props.Properties, zone string) bool {
	members := r.Ring.Members()
	owners := InZone(r.Ring, r.Owners, zone)
	neededNodes, neededOwners := bucket.SmallestWriteQuorum(len(owners))

	// If the change raises the quorum, one node may store the hints for all further owners until the change ends.
	if len(r.FormerOwners) > 0 {
		formerNodes, _ := bucket.SmallestWriteQuorum(r.countFormerOwners(bucket))
		neededNodes = min(neededNodes, formerNodes)
	}

	// An owner in another zone may store a hint in place of the vote that it had before the change.
	voters := r.Owners
	if len(r.FormerOwners) > 0 {
		voters = slices.Clone(owners)
	}

	unread := slices.DeleteFunc(owners, func(m int) bool { return slices.Contains(r.Read, m) })
	if len(unread) < neededOwners {
		return false
	}

	if !HintsStayInZone(r.Ring) {
		zone = ""
	}

	// The hints for an owner fill only that owner's slot, however many members store them.
	hintedSlots, hasHints := 0, false
	for _, uuid := range r.UnreadHintsFor {
		m, isMember := r.Ring.Index(uuid)
		if isMember && zone != "" && ZoneOf(r.Ring, m) != zone {
			continue
		}

		hasHints = true
		if !isMember || !slices.Contains(unread, m) {
			hintedSlots++
		}
	}

	for _, m := range r.Unreachable {
		isInScope := zone == "" || ZoneOf(r.Ring, m) == zone
		isFallback := !slices.Contains(voters, m) && members[m].Status != ring.StatusJoining
		if isInScope && isFallback {
			unread = append(unread, m)
		}
	}

	// A write that only force-removed members had is gone, and the cluster has reported that loss.
	canReturn := hasHints || slices.ContainsFunc(unread, func(m int) bool { return !members[m].Dead })
	return canReturn && len(unread)+hintedSlots >= neededNodes
}

// countFormerOwners returns the lowest number of owners among which a write had its quorum before the change.
func (r Reading) countFormerOwners(bucket props.Properties) int {
	count := len(r.FormerOwners)

	if r.Ring.Also().Replication().PerZone || bucket.HasLocalWrites() {
		for _, owners := range ByZone(r.Ring, r.FormerOwners, false) {
			count = min(count, len(owners))
		}
	}
	return count
}

// lacksRetiringMember reports whether a member is unreachable whose zone has lost its owners. That member may still
// have hints, and with them the only copies of a local write that a list can find.
func (r Reading) lacksRetiringMember(bucket props.Properties) bool {
	if !bucket.SloppyQuorum || !bucket.HasLocalWrites() {
		return false
	}

	return slices.ContainsFunc(r.Unreachable, func(member int) bool {
		m := r.Ring.Members()[member]
		hasSwitched := m.Status == ring.StatusLeft || m.Status == ring.StatusLeaving && len(r.FormerOwners) > 0
		return hasSwitched && !m.Dead && len(InZone(r.Ring, r.Owners, m.Zone)) == 0
	})
}

// hasZoneWithoutOwners reports whether a whole zone has not joined yet, or has already retired.
func (r Reading) hasZoneWithoutOwners() bool {
	for i, m := range r.Ring.Members() {
		if m.Status != ring.StatusMember && len(InZone(r.Ring, r.Owners, ZoneOf(r.Ring, i))) == 0 {
			return true
		}
	}
	return false
}
