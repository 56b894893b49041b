package antientropy

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// Pair says how a partition stands with one other owner.
type Pair struct {
	Partition uint16
	Member    string // uuid
	// At is when both were last found or made equal, in Status.Verified. It is zero if they were
	// not since this node started, or since a member last came or went: then it is not known
	// whether one of them lacks a write. In Status.Dirty it is since when the partition is dirty.
	At time.Time
}

// Status is the state of a keeper at one moment. Its slices are the caller's, sorted by partition,
// then member.
type Status struct {
	Verified []Pair    // every partition with every other owner
	Dirty    []Pair    // marks of [Keeper.MarkDirty], also of partitions that this node does not own
	Oldest   time.Time // the earliest of Verified; zero if one is zero or there are none
	Never    int       // entries of Verified whose At is zero

	Unsure     int      // partitions whose reads are refused
	Rebuilding int      // partitions without trees, or with some that wait for a scan; owned or not
	Active     []string // members that this node is exchanging with, or handing marks to
	Serving    int      // exchanges of other members that this node serves
}

// Status returns the present state. It costs as much as there are partitions times owners.
func (k *Keeper) Status() Status {
	// Parts have locks of their own, so they are counted before mu is taken.
	p := k.currentPlan()
	s := Status{Unsure: k.countUnsure(p), Rebuilding: k.countRebuilding(p)}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.addVerifiedLocked(&s, p)
	for at, m := range k.mu.dirty {
		s.Dirty = append(s.Dirty, Pair{at.partition, at.member, m.since})
	}
	for member, peer := range k.mu.peers {
		if peer.active {
			s.Active = append(s.Active, member)
		}
	}
	s.Serving = len(k.mu.sessions)
	byPartition := func(a, b Pair) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Member, b.Member))
	}
	slices.SortFunc(s.Verified, byPartition)
	slices.SortFunc(s.Dirty, byPartition)
	slices.Sort(s.Active)
	return s
}

// countUnsure returns how many own partitions are unsure.
func (k *Keeper) countUnsure(p *plan) (n int) {
	for _, partition := range p.ownedOrNone() {
		if k.Unsure(partition) {
			n++
		}
	}
	return n
}

// countRebuilding returns how many partitions have no trees that can be trusted, or are to be scanned again: until then
// they may have strays that nobody knows of.
func (k *Keeper) countRebuilding(p *plan) (n int) {
	parts := k.parts.Load()
	if parts == nil && p != nil {
		// The ring is known, and Run has not looked at it yet.
		return p.view.Ring.Partitions()
	}
	if parts == nil {
		return 0
	}
	for i := range *parts {
		if counted := (*parts)[i].eachTree(func(*tree) {}); !counted {
			n++
		}
	}
	return n
}

// addVerifiedLocked fills Verified, Never and Oldest.
func (k *Keeper) addVerifiedLocked(s *Status, p *plan) {
	for _, partition := range p.ownedOrNone() {
		for _, member := range p.others(partition) {
			v := Pair{Partition: partition, Member: member}
			// An exchange from before a member came or went proves nothing any more. Then At stays
			// zero.
			if at := (replica{member, partition}); k.comparedLocked(at) {
				v.At = k.mu.verified[at].at
			}
			s.Verified = append(s.Verified, v)
			if v.At.IsZero() {
				s.Never++
			}
			if len(s.Verified) == 1 || v.At.Before(s.Oldest) {
				s.Oldest = v.At
			}
		}
	}
}

// Stats are counters since New.
type Stats struct {
	Exchanges     uint64 // begun by this node and answered
	Failed        uint64 // begun by this node and refused, or not answered
	RepairedHere  uint64 // objects merged into the own store
	RepairedThere uint64 // objects that peers have merged
	BytesIn       uint64 // of messages from peers, in exchanges that either side began
	BytesOut      uint64 // to peers; what the Sender sends counts by its size
	Served        uint64 // of BytesOut, the answers with objects
	Rebuilds      uint64 // partitions scanned
	Drift         uint64 // times that trees were found wrong
	Lost          uint64 // commits that replaced a corrupt record, each of which costs a scan
	Corrupt       uint64 // records newly found corrupt by scans
}

type counters struct {
	exchanges, failed, here, there, bytesIn, bytesOut, served, rebuilds, drift, lost, corrupt atomic.Uint64
}

// count counts an exchange by how its first message fared.
func (c *counters) count(err error) {
	if err != nil {
		c.failed.Add(1)
		return
	}
	c.exchanges.Add(1)
}

// Stats returns the counters.
func (k *Keeper) Stats() Stats {
	c := &k.stats
	return Stats{
		Exchanges: c.exchanges.Load(), Failed: c.failed.Load(),
		RepairedHere: c.here.Load(), RepairedThere: c.there.Load(),
		BytesIn: c.bytesIn.Load(), BytesOut: c.bytesOut.Load(), Served: c.served.Load(),
		Rebuilds: c.rebuilds.Load(), Drift: c.drift.Load(), Lost: c.lost.Load(), Corrupt: c.corrupt.Load(),
	}
}

// KeysPerPartition returns the mean number of keys in the partitions that this node owns, by its trees. Partitions that are
// unsure or being scanned are left out. It is 0 if all are.
func (k *Keeper) KeysPerPartition() float64 {
	p := k.currentPlan()
	var keys, counted int64
	for _, partition := range p.ownedOrNone() {
		// With one bucket of a high n_val a node owns a little of further partitions.
		part := k.part(partition)
		if part == nil || k.Unsure(partition) || !p.view.Ring.Owns(p.view.Self, partition, 0) {
			continue
		}
		if _, ready := part.state(); ready {
			keys, counted = keys+part.keys(), counted+1
		}
	}
	return float64(keys) / float64(max(1, counted))
}

// Keys returns the number of keys in the node's store, including tombstones and misplaced records. It reads the Merkle trees,
// not the store, so known is false until the trees of all partitions are built.
func (k *Keeper) Keys() (keys int64, known bool) {
	parts := k.parts.Load()
	if parts == nil {
		return 0, false
	}
	for i := range *parts {
		part := &(*parts)[i]
		if _, ready := part.state(); !ready {
			return 0, false
		}
		keys += part.keys()
	}
	return keys, true
}
