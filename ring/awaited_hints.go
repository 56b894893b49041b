package ring

import "slices"

// AwaitsHintsFor reports whether a membership change leaves StageSwitching only when all hints for the member are delivered.
// That applies to joining members. It applies to all members if N rises, if its scope or a member's zone changes, or if a
// zone retires, because later reads then expect more copies, or look for hints in other places.
//
// Other changes must not wait, because a full member accepts its hints only after the change has freed space.
func (r *Ring) AwaitsHintsFor(member int) bool {
	m := r.doc.Members[member]
	if m.Dead {
		return false
	}

	before, after := r.doc.CurrentReplication(), r.doc.FinalReplication()
	changesQuorums := after.N > before.N || after.PerZone != before.PerZone

	changesZones := slices.ContainsFunc(r.doc.Members, func(m Member) bool {
		isMoving := m.Next != Place{} && m.Next.Zone != m.Zone
		return isMoving || r.isRetiringWithItsZone(m)
	})
	return m.Status == StatusJoining || changesQuorums || changesZones
}

// isRetiringWithItsZone reports whether a live member is leaving, and no member stays in its zone.
func (r *Ring) isRetiringWithItsZone(m Member) bool {
	staysInZone := func(other Member) bool {
		return other.Zone == m.Zone && !other.Dead && (other.Status == StatusMember || other.Status == StatusJoining)
	}
	return m.Status == StatusLeaving && !m.Dead && !slices.ContainsFunc(r.doc.Members, staysInZone)
}
