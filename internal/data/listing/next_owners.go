package listing

import (
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
)

// chooseNextOwners replaces chooseReadSets in a query with NextOwners. It finishes the partitions
// that have no unread next owners. It needs neither hints nor hashes, because the query only adds
// to an ordinary listing.
func (r *run) chooseNextOwners(v *cluster.View) {
	r.readSets = make([][]readSet, v.Ring.Partitions())
	for p := range r.readSets {
		owners := coverage.UnreadNextOwners(v.Ring, uint16(p), r.query.N, r.query.Zone)
		r.readSets[p] = []readSet{{Cover: coverage.Of(owners)}}
		if len(owners) == 0 {
			r.positions[p].done = true
		}
	}
}
