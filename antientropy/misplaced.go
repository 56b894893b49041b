package antientropy

import "cartwheel/ring"

// Misplaced describes the records of one partition that this node stores but does not own,
// according to the ring and the n_vals of their buckets.
type Misplaced struct {
	Partition uint16
	Keys      int64
	Sum       uint64 // a hash of their names and digests, which changes when any record does
}

// MisplacedRecords returns the partitions that have misplaced records, in ascending order. It reads
// the trees instead of the store, and locks each partition in turn. complete is false while a
// partition is being scanned or is waiting for a scan, because that partition may have more
// misplaced records. A scrub does not count as a scan.
func (m *Manager) MisplacedRecords() (list []Misplaced, complete bool) {
	states, p := m.trees.allPartitions(), m.currentPlacement()
	if p == nil || len(states) != p.view.Ring.Partitions() {
		return nil, false
	}
	complete = true
	for i := range states {
		partition := uint16(i)
		var sum summary
		upToDate := states[i].forEachTree(func(t *tree) {
			// For example, a bucket's n_val has dropped from 5 to 3, and the fourth and fifth
			// owners still have its keys.
			if t.root.count > 0 && p.isMisplaced(treeID{partition, t.n}) {
				sum.xor ^= t.root.hash() // Combine the hashes of the trees for all n_vals.
				sum.count += t.root.count
			}
		})
		complete = complete && upToDate
		if sum.count > 0 {
			list = append(list, Misplaced{partition, sum.count, sum.hash()})
		}
	}
	return list, complete
}

// isMisplaced reports whether this node must transfer the keys of a tree to their owners.
//
// Keys whose owners have all been force-removed do not count until they get new owners, because the
// next membership change starts only when no misplaced records are left. They do count on a member
// that has left, which cannot wait for that change.
func (p *placement) isMisplaced(id treeID) bool {
	r, self := p.view.Ring, p.view.Self
	return !r.Owns(self, id.partition, id.n) && (len(r.Holders(id.partition, id.n)) > 0 || r.Members()[self].Status == ring.StatusLeft)
}
