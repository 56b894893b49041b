package antientropy

import "cartwheel/ring"

// Stray says that this node has records of a partition that other nodes own, by the ring and the
// n_vals of their buckets.
type Stray struct {
	Partition uint16
	Keys      int64
	Sum       uint64 // of their names and digests; it changes when one of them does
}

// Strays returns the partitions with strays, ascending. It reads the trees, not the store, and
// takes a lock per partition. all is false while a partition is scanned or waits for its scan: then
// it may have further strays. A scrub does not count as a scan.
func (k *Keeper) Strays() (list []Stray, all bool) {
	parts, p := k.parts.Load(), k.currentPlan()
	if parts == nil || p == nil || len(*parts) != p.view.Ring.Partitions() {
		return nil, false
	}
	all = true
	for i := range *parts {
		partition := uint16(i)
		var sum cell
		counted := (*parts)[i].eachTree(func(t *tree) {
			// Example: a bucket had n=5 and has n=3 now. The fourth and fifth owner still have its
			// keys.
			if t.root.count > 0 && p.isStray(pair{partition, t.n}) {
				sum.xor ^= t.root.hash() // keys of another n count as others
				sum.count += t.root.count
			}
		})
		all = all && counted
		if sum.count > 0 {
			list = append(list, Stray{partition, sum.count, sum.hash()})
		}
	}
	return list, all
}

// isStray reports whether this node is to hand over what it has of a pair. What only members own that were given up stays
// here until others own it: the next change begins when no strays are left. A member that has left cannot wait for that.
func (p *plan) isStray(q pair) bool {
	r, self := p.view.Ring, p.view.Self
	return !r.Owns(self, q.partition, q.n) && (len(r.Holders(q.partition, q.n)) > 0 || r.Members()[self].Status == ring.StatusLeft)
}
