package scan

import (
	"slices"
	"sync"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
)

// reportMissedWrites sets Query.MayMissWrites if any unfinished partition may miss writes. A run
// calls it whenever it has chosen owners, so that an owner that fails later counts too.
func (r *run) reportMissedWrites(v *cluster.View) {
	result := r.query.MayMissWrites
	if result != nil && !result.Load() && r.mayMissWrites(v) {
		result.Store(true)
	}
}

func (r *run) mayMissWrites(v *cluster.View) bool {
	reading := coverage.Reading{Ring: v.Ring, Zone: r.query.Zone, UnreadHints: r.membersWithUnreadHints()}
	buckets := sync.OnceValue(r.listedProperties)

	for p, sets := range r.readSets {
		for i, set := range sets {
			reading.Read = set.compared // One of several equal replicas stands for all of them.
			if !set.isEqual {
				set = r.usableOwners(v, uint16(p), set)
				reading.Read = set.Readable
			}

			readsAll := len(set.Problems) == 0 && len(reading.UnreadHints) == 0
			if readsAll || r.positions[p].done {
				continue
			}

			reading.Owners = v.Ring.ReadOwners(uint16(p), r.nVals[i])
			for _, bucket := range buckets() {
				if bucket.NVal == r.nVals[i] && reading.MayMissWrites(bucket) {
					return true
				}
			}
		}
	}
	return false
}

// membersWithUnreadHints returns the members in the listing's scope that may have hints which the run has not read.
func (r *run) membersWithUnreadHints() []int {
	var members []int
	for m, state := range r.states {
		if state.Down || state.Unresponsive || slices.Contains(r.hints.failed, m) {
			members = append(members, m)
		}
	}
	return coverage.InZone(r.view.Ring, members, r.query.Zone)
}

// listedProperties returns the distinct properties of the buckets that the listing covers.
func (r *run) listedProperties() []props.Properties {
	set := r.coordinator.cfg.Props()
	if r.query.Bucket == "" {
		return set.InType(r.query.Type)
	}
	return []props.Properties{set.Bucket(r.query.Type, r.query.Bucket)}
}
