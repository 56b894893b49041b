package ring

import "slices"

// AwaitsHintsFor reports whether a membership change leaves StageSwitching only when all hints for the member are delivered.
// That applies to joining members. It applies to all members if N rises, or if its scope or a member's zone changes,
// because later reads then expect more copies, or look for hints in other places.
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
	return m.Status == StatusJoining || changesQuorums || slices.ContainsFunc(r.doc.Members, isMoving)
}
