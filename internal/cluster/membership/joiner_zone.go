package membership

import (
	"cmp"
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

// withoutPartialZones removes from c the nodes that would bring back a zone without live members, but are too few for its
// replicas. zoneRisk does not stop such nodes if they replace members of that zone. waitReason is "" if c is unchanged.
func withoutPartialZones(doc ring.Document, c ring.Change) (complete ring.Change, waitReason string) {
	n, size, live, joining := doc.FinalReplication().N, map[string]int{}, map[string]int{}, map[string]int{}
	for _, m := range doc.Members {
		if size[m.Zone]++; !m.Dead && !slices.Contains(c.Dead, m.UUID) {
			live[m.Zone]++
		}
	}
	for _, m := range c.Join {
		joining[m.Zone]++
	}
	for _, m := range c.Join {
		if need := min(n, cmp.Or(size[m.Zone], n)); m.Zone != "" && live[m.Zone] == 0 && joining[m.Zone] < need {
			waitReason = fmt.Sprintf("zone %q has no live member, so node %s waits until %d nodes can join that zone together", m.Zone, m.Name, need)
			continue
		}
		if complete.Join = append(complete.Join, m); m.Tokens != "" {
			complete.Dead = append(complete.Dead, m.Tokens)
		}
	}
	return complete, waitReason
}

// staysIn reports whether m is a member of the zone after the change in progress.
func staysIn(m ring.Member, zone string) bool {
	if m.Next != (ring.Place{}) {
		m.Zone = m.Next.Zone
	}
	return m.Zone == zone && !m.Dead && (m.Status == ring.StatusMember || m.Status == ring.StatusJoining)
}
