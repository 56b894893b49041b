package ring

import "slices"

// AwaitsHintsFor reports whether a membership change leaves StageSwitching only when all hints for the member are delivered.
// That applies to joining members. It applies to all members if N rises, or if its scope or a member's zone changes, and to
// those that stay if a zone retires. Later reads then expect more copies, or look for hints in other places.
//
// Other changes must not wait, because a full member accepts its hints only after the change has freed space.
func (r *Ring) AwaitsHintsFor(member int) bool {
	m := r.doc.Members[member]
	if m.Dead {
		return false
	}

	before, after := r.doc.CurrentReplication(), r.doc.FinalReplication()
	changesQuorums := after.N > before.N || after.PerZone != before.PerZone

	isMoving := func(m Member) bool { return m.Next != Place{} && m.Next.Zone != m.Zone }
	takesOverFromZone := m.Status != StatusLeaving && slices.ContainsFunc(r.doc.Members, r.isRetiringWithItsZone)

	return m.Status == StatusJoining || changesQuorums || slices.ContainsFunc(r.doc.Members, isMoving) || takesOverFromZone
}

// isRetiringWithItsZone reports whether a live member is leaving, and no member stays in its zone. With a total N, the leave of
// a zone's only member is an ordinary leave.
func (r *Ring) isRetiringWithItsZone(m Member) bool {
	if m.Status != StatusLeaving || m.Dead {
		return false
	}

	hasNeighbours := false
	for _, other := range r.doc.Members {
		if other.Zone != m.Zone || other.UUID == m.UUID {
			continue
		}
		if other.Status != StatusLeaving && !other.Dead {
			return false
		}
		hasNeighbours = true
	}
	return hasNeighbours || r.doc.CurrentReplication().PerZone
}
