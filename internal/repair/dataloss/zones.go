package dataloss

import (
	"maps"
	"slices"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
)

// localWrites describes the writes to a bucket that a single zone acknowledges.
type localWrites struct {
	isSloppy  bool
	isDefault bool // the properties ask for such writes, and not just single requests
}

// assessLocalWrites returns a finding if the affected members could have formed a local quorum. Any request can ask for
// that quorum, so a removal considers all ordinary buckets.
func (a *assessment) assessLocalWrites(buckets []props.Properties) finding {
	byNVal := map[int]localWrites{} // the weakest writes
	for _, b := range buckets {
		if b.HasLocalWrites() || a.isRemoval && !b.Consistent {
			known := byNVal[b.NVal]
			byNVal[b.NVal] = localWrites{known.isSloppy || b.SloppyQuorum, known.isDefault || b.HasLocalWrites()}
		}
	}
	for _, nVal := range slices.Sorted(maps.Keys(byNVal)) {
		if found := a.assessZones(nVal, byNVal[nVal]); len(found) > 0 {
			return found[slices.Min(slices.Collect(maps.Keys(found)))]
		}
	}
	return finding{}
}

// assessZones returns a finding for each zone whose local writes may be lost.
func (a *assessment) assessZones(nVal int, writes localWrites) map[string]finding {
	found := map[string]finding{}
	for i := range a.ring.Partitions() {
		p := uint16(i)
		for zone, owners := range coverage.ByZone(a.ring, previousOwners(a.ring, p, nVal), false) {
			// Such a request is like one with w=1. To allow for it would forbid every removal in a cluster with zones.
			if len(owners) == 1 && !writes.isDefault {
				continue
			}
			q := writeQuorum{nVal: nVal, nodes: len(owners)/2 + 1, zone: zone}
			if !writes.isSloppy {
				q.owners = q.nodes
			}
			if severity, names := a.assessPartition(p, owners, q); severity > None {
				res := found[zone]
				res.add(q, Possible, names) // The other zones have all but the recent writes.
				found[zone] = res
			}
		}
	}
	return found
}
