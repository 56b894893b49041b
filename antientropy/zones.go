package antientropy

import (
	"cmp"
	"slices"

	"cartwheel/ring"
)

// breaksZoneMajority reports whether a write that a majority of the owners in this node's zone has could end up on less
// than a majority of the zone's next owners, even if all new owners copy the partition. That can happen if an owner changes
// its zone, if the zone loses owners, or if quorums start or cease to count per zone. The ring must be in the copying stage.
func (p *placement) breaksZoneMajority(partition uint16, n int) bool {
	r := p.view.Ring
	members := r.Members()
	changesZone := func(m int) bool { return members[m].Next != ring.Place{} && members[m].Next.Zone != members[m].Zone }
	if r.Replication().PerZone != r.Also().Replication().PerZone || slices.ContainsFunc(r.Owners(partition, n), changesZone) {
		return true
	}
	countInZone := func(owners []int) (count int) {
		for _, m := range owners {
			if zone := members[m].Zone; zone != "" && zone == members[p.view.Self].Zone {
				count++
			}
		}
		return count
	}
	mayLack := func(owners []int) int { return (countInZone(owners) - 1) / 2 }
	return mayLack(r.ReadOwners(partition, n)) > mayLack(r.Also().Owners(partition, n))
}

// maxNeighbourFailures is the number of consecutive failed sessions after which a replica stops waiting for an owner in its
// zone. The backoffs between those sessions add up to between 11 and 15 seconds.
const maxNeighbourFailures = 5

// zoneOf returns the zone that a member has, or is moving to.
func (p *placement) zoneOf(member int) string {
	m := &p.view.Ring.Members()[member]
	return cmp.Or(m.Next.Zone, m.Zone)
}

// isInOtherZone reports whether this node has a zone, and the member with the given UUID is outside it.
func (p *placement) isInOtherZone(uuid string) bool {
	zone := p.zoneOf(p.view.Self)
	member, isMember := p.view.Ring.Index(uuid)
	return isMember && zone != "" && p.zoneOf(member) != zone
}

// nearerSources returns the UUIDs of the owners that can supply a partition more cheaply than peer: those in this node's zone
// that are up and are not new owners. There are none if peer is in that zone too.
func (p *placement) nearerSources(peer string, partition uint16) (uuids []string) {
	members := p.view.Ring.Members()
	if !p.isInOtherZone(peer) {
		return nil
	}
	zone := p.zoneOf(p.view.Self)
	for _, m := range p.ownerIndices(partition) {
		if m != p.view.Self && p.zoneOf(m) == zone && p.isUp(members[m].UUID) && !p.isNewOwner(m, partition) {
			uuids = append(uuids, members[m].UUID)
		}
	}
	return uuids
}

// waitsForOwnZoneLocked reports whether the repair with a replica in another zone must wait, because this node is rebuilding
// the partition and can still fetch it from its own zone.
//
// This only orders sessions that the rebuild needs anyway. Sessions within a zone never wait, so the waits cannot form a cycle.
func (sc *scheduler) waitsForOwnZoneLocked(p *placement, key replicaID) bool {
	gains := func(n int) bool { return p.view.Ring.Gains(p.view.Self, key.partition, n) }
	if !sc.recovery.recovering.has(key.partition) && !slices.ContainsFunc(p.view.Levels, gains) {
		return false
	}
	return slices.ContainsFunc(p.nearerSources(key.member, key.partition), func(uuid string) bool {
		return sc.isAwaitedLocked(replicaID{uuid, key.partition}) && sc.peerStateLocked(uuid).failures < maxNeighbourFailures
	})
}

// waitsForOwnZone is waitsForOwnZoneLocked for callers that do not hold stateMu.
func (sc *scheduler) waitsForOwnZone(p *placement, key replicaID) bool {
	sc.stateMu.Lock()
	defer sc.stateMu.Unlock()
	return sc.waitsForOwnZoneLocked(p, key)
}
