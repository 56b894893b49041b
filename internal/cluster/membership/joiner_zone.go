package membership

import (
	"fmt"
	"slices"

	"cartwheel/ring"
)

// zoneRisk returns why j would weaken the quorums that count zones if it joined, or "". The ring divides the replicas of a key
// among all zones, and treats a member without a zone as a zone of its own.
func (j joiner) zoneRisk(doc *ring.Document) string {
	zone := j.asMember(doc).Zone
	switch old := j.replacedMember(doc); {
	case old != nil && (old.Zone == zone || old.Next != ring.Place{} && old.Next.Zone == zone):
		return ""
	case old != nil:
		return fmt.Sprintf("it would take the place of a member of the zone %q, but is in the zone %q", old.Zone, zone)
	case slices.ContainsFunc(doc.Members, func(m ring.Member) bool { return staysIn(m, zone) }):
		return ""
	case doc.FinalReplication().PerZone && zone == "":
		return "it has no zone, but N counts per zone"
	case doc.FinalReplication().PerZone:
		return fmt.Sprintf("no member is in its zone %q, so it would hold that zone's only replicas", zone)
	case zone == "":
		return "it has no zone, so it would take replicas from the zones"
	}
	return fmt.Sprintf("no member is in its zone %q, so it would take replicas from the other zones", zone)
}

// staysIn reports whether m is a member of the zone after the change in progress.
func staysIn(m ring.Member, zone string) bool {
	if m.Next != (ring.Place{}) {
		m.Zone = m.Next.Zone
	}
	return m.Zone == zone && !m.Dead && (m.Status == ring.StatusMember || m.Status == ring.StatusJoining)
}
