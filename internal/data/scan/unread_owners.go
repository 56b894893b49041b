package scan

import (
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
)

// chooseUnreadOwners replaces chooseReadSets in a query with UnreadOwners. It finishes the partitions
// that have no unread owners. It needs neither hints nor hashes, because the query only adds
// to an ordinary listing.
func (r *run) chooseUnreadOwners(v *cluster.View) {
	r.readSets = make([][]readSet, v.Ring.Partitions())
	for p := range r.readSets {
		owners := coverage.UnreadOwners(v.Ring, uint16(p), r.query.N, r.query.Zone)
		r.readSets[p] = []readSet{{Cover: coverage.Of(owners)}}
		if len(owners) == 0 {
			r.positions[p].done = true
		}
	}
}
