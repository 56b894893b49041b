package dataloss

import (
	"maps"
	"slices"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// localWrites describes the writes to the buckets with one n_val that a single zone acknowledges.
type localWrites struct {
	buckets   []props.Properties
	isDefault bool // the properties or the cluster's N ask for such writes, and not just single requests
}

// assessLocalWrites returns a finding if the affected members could have formed a local quorum. It considers the next placement too
// if N is starting to count per zone.
func (a *assessment) assessLocalWrites(buckets []props.Properties) finding {
	found := a.assessPlacement(buckets, a.previousN, false)
	if next, _ := a.ring.NextReplication(); found.severity == None && next.PerZone && !a.previousN.PerZone && a.ring.Also() != nil {
		return a.assessPlacement(buckets, next, true)
	}
	return found
}

// assessPlacement is assessLocalWrites for the previous or the next placement, whose N is n. Any request can ask for a local
// quorum, so a removal considers all ordinary buckets.
func (a *assessment) assessPlacement(buckets []props.Properties, n ring.Replication, isNext bool) finding {
	byNVal := map[int]localWrites{}
	for _, b := range buckets {
		if b.PerZone = n.PerZone; b.HasLocalWrites() || len(a.removing) > 0 && !b.Consistent {
			known := byNVal[b.NVal]
			byNVal[b.NVal] = localWrites{append(known.buckets, b), known.isDefault || b.HasLocalWrites()}
		}
	}
	for _, nVal := range slices.Sorted(maps.Keys(byNVal)) {
		q := writeQuorum{nVal: nVal, replicas: n.Count(nVal, a.ring.DefaultNVal()), isNext: isNext, perZone: n.PerZone}
		if found := a.assessZones(q, byNVal[nVal]); len(found) > 0 {
			return found[slices.Min(slices.Collect(maps.Keys(found)))]
		}
	}
	return finding{}
}

// weakestQuorum returns the lowest numbers of nodes and of owners that acknowledge a write in a zone with that many replicas.
func (w localWrites) weakestQuorum(replicas int) (nodes, owners int) {
	nodes, owners = replicas/2+1, replicas/2+1
	for _, b := range w.buckets {
		switch {
		case b.PerZone: // Numeric quorums count within the zone.
			q := quorumOf(b, replicas)
			nodes, owners = min(nodes, q.nodes), min(owners, q.owners)
		case b.SloppyQuorum:
			owners = 0
		}
	}
	return nodes, owners
}

// nextOwners returns the owners of a partition after the membership change, which must be in progress.
func nextOwners(r *ring.Ring, p uint16, nVal int) []int {
	if r.Stage() == ring.StageCopying {
		return r.Also().Owners(p, nVal)
	}
	return r.ReadOwners(p, nVal)
}

// assessZones returns a finding for each zone whose local writes may be lost. q lacks the zone and its numbers of nodes.
func (a *assessment) assessZones(q writeQuorum, writes localWrites) map[string]finding {
	found, ownersOf := map[string]finding{}, previousOwners
	if q.isNext {
		ownersOf = nextOwners
	}
	for i := range a.ring.Partitions() {
		p := uint16(i)
		for zone, owners := range coverage.ByZone(a.ring, ownersOf(a.ring, p, q.nVal), q.isNext) {
			// Such a request is like one with w=1. To allow for it would forbid every removal in a cluster with zones.
			if len(owners) == 1 && !writes.isDefault {
				continue
			}
			q.zone = zone
			q.nodes, q.owners = writes.weakestQuorum(len(owners))
			if severity, names := a.assessPartition(p, owners, q); severity > None {
				res := found[zone]
				res.add(q, Possible, names) // The other zones have all but the recent writes.
				found[zone] = res
			}
		}
	}
	return found
}
