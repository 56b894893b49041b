package scan

import "cartwheel/internal/data/coverage"

// chooseUnreadOwners replaces chooseReadSets in a query with UnreadOwners. It finishes the partitions
// that have no unread owners. It needs neither hints nor hashes, because the query only adds
// to an ordinary list.
func (r *run) chooseUnreadOwners() {
	v := r.view
	r.readSets = make([][]readSet, v.Ring.Partitions())
	for p := range r.readSets {
		owners := coverage.UnreadOwners(v.Ring, uint16(p), r.N, r.Zone)
		r.readSets[p] = []readSet{{Cover: coverage.Of(owners)}}
		if len(owners) == 0 {
			r.positions[p].done = true
		}
	}
	r.open = r.unfinished()
}
