package antientropy

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// Pair is the state of a partition with respect to one other owner.
type Pair struct {
	Partition uint16
	Member    string // the other owner's UUID
	// In Status.Verified, At is when the two replicas were last found or made equal. It is zero if
	// that has not happened since this node started, or since a member last went down or came up,
	// so that either replica may lack a write. In Status.Dirty, At is when the partition became
	// dirty.
	At time.Time
}

// Status is a snapshot of a Manager's state. The caller may keep the slices, which are sorted by
// partition and then by member.
type Status struct {
	Verified []Pair    // one entry per owned partition and other owner
	Dirty    []Pair    // the marks of [Manager.MarkDirty], including those yet to be forwarded
	Oldest   time.Time // the earliest At in Verified, which may be zero
	Never    int       // number of entries in Verified whose At is zero

	Unsure     int      // number of owned partitions that are recovering
	Rebuilding int      // partitions, owned or not, that have no trees or await a scan
	Active     []string // members with which this node is running a session or forwarding marks
	Serving    int      // number of sessions that this node is serving
}

// Status returns the current state. Its cost is proportional to the number of partitions times the
// number of owners.
func (m *Manager) Status() Status {
	// Partitions have their own locks, so count them before locking stateMu.
	p := m.currentPlacement()
	s := Status{Unsure: m.recovery.countRecovering(p), Rebuilding: m.trees.countRebuilding(p)}
	m.ledger.fillVerified(&s, p)
	s.Dirty = m.ledger.dirtyPairs()

	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	for member, peer := range m.scheduler.peers {
		if peer.active {
			s.Active = append(s.Active, member)
		}
	}
	m.inbound.mu.Lock()
	s.Serving = len(m.inbound.sessions)
	m.inbound.mu.Unlock()
	byPartition := func(a, b Pair) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Member, b.Member))
	}
	slices.SortFunc(s.Verified, byPartition)
	slices.SortFunc(s.Dirty, byPartition)
	slices.Sort(s.Active)
	return s
}

// ComparedSince returns the latest time since which every owned partition has been found or made equal with each other
// owner, in sessions that started at or after that time. It returns the zero time if some pair has never been.
func (m *Manager) ComparedSince() time.Time {
	p, since := m.currentPlacement(), time.Now()
	for _, partition := range p.ownedPartitions() {
		for _, member := range p.otherOwners(partition) {
			if at := m.ledger.verificationOf(replicaID{member, partition}).startedAt; at.Before(since) {
				since = at
			}
		}
	}
	return since
}

// countRebuilding returns the number of partitions that have no valid trees or are waiting for a
// rescan. Such partitions may hold misplaced records that have not been counted yet.
func (ts *treeSet) countRebuilding(p *placement) (n int) {
	states := ts.allPartitions()
	if states == nil && p != nil {
		// The ring is known, but Run has not created the partitions yet.
		return p.view.Ring.Partitions()
	}
	for i := range states {
		if upToDate := states[i].forEachTree(func(*tree) {}); !upToDate {
			n++
		}
	}
	return n
}

// fillVerified lists in s.Verified when each owned partition was last verified with each
// other owner. It counts the unverified pairs in s.Never, and sets s.Oldest to the earliest time,
// which is zero if any pair is unverified.
func (l *ledger) fillVerified(s *Status, p *placement) {
	for _, partition := range p.ownedPartitions() {
		for _, member := range p.otherOwners(partition) {
			v := Pair{Partition: partition, Member: member}
			// A session from before the last liveness change no longer proves anything, so At stays
			// zero.
			if key := (replicaID{member, partition}); l.isVerified(key) {
				v.At = l.verificationOf(key).at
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

// Stats holds the counters of a Manager since it was created.
type Stats struct {
	Exchanges     uint64 // sessions that this node started and the peer accepted
	Failed        uint64 // sessions that this node started and the peer refused or did not respond to
	RepairedHere  uint64 // objects merged into the local store
	RepairedThere uint64 // objects that peers have merged
	BytesIn       uint64 // bytes received, in sessions that either node started
	BytesOut      uint64 // bytes sent, including the estimated size of objects given to Config.Sender
	Served        uint64 // the part of BytesOut that was responses with objects
	Rebuilds      uint64 // completed partition scans
	Drift         uint64 // times that trees turned out to be wrong
	Lost          uint64 // commits that replaced a corrupt record and thereby caused a scan
	Corrupt       uint64 // corrupt records that scans have newly found
	Scanned       uint64 // records that sessions have scanned to find differing keys
}

type counters struct {
	sessions, failed, repairedLocal, repairedRemote, bytesIn, bytesOut, served, rebuilds, drift, lost, corrupt, scanned atomic.Uint64
}

// countSession counts a session as accepted or failed, given the error of its first request.
func (c *counters) countSession(err error) {
	if err != nil {
		c.failed.Add(1)
		return
	}
	c.sessions.Add(1)
}

// Stats returns a snapshot of the counters.
func (m *Manager) Stats() Stats {
	c := &m.stats
	return Stats{
		Exchanges: c.sessions.Load(), Failed: c.failed.Load(),
		RepairedHere: c.repairedLocal.Load(), RepairedThere: c.repairedRemote.Load(),
		BytesIn: c.bytesIn.Load(), BytesOut: c.bytesOut.Load(), Served: c.served.Load(),
		Rebuilds: c.rebuilds.Load(), Drift: c.drift.Load(), Lost: c.lost.Load(), Corrupt: c.corrupt.Load(), Scanned: c.scanned.Load(),
	}
}

// KeysPerPartition returns the mean number of keys in the partitions that this node owns, according
// to their trees. It ignores partitions that are recovering or have no valid trees, and returns 0
// if none is left.
func (m *Manager) KeysPerPartition() float64 {
	p := m.currentPlacement()
	var keys, counted int64
	for _, partition := range p.ownedPartitions() {
		// Count only partitions that this node owns for the default n_val. A bucket with a higher
		// n_val gives it a few keys of further partitions.
		state := m.trees.localPartition(partition)
		if state == nil || m.IsRecovering(partition) || !p.view.Ring.Owns(p.view.Self, partition, 0) {
			continue
		}
		if _, ready := state.treeStatus(); ready {
			keys, counted = keys+state.keyCount(), counted+1
		}
	}
	return float64(keys) / float64(max(1, counted))
}

// KeysPerPartitionAt is like KeysPerPartition, but counts only the keys of buckets with the n_val n.
func (m *Manager) KeysPerPartitionAt(n int) float64 {
	p := m.currentPlacement()
	var keys, counted int64
	for _, partition := range p.ownedPartitions() {
		if state := m.trees.localPartition(partition); state != nil && !m.IsRecovering(partition) && p.view.Ring.Owns(p.view.Self, partition, n) {
			state.readTree(n, func(t *tree) { keys, counted = keys+t.root.count, counted+1 })
		}
	}
	return float64(keys) / float64(max(1, counted))
}

// Keys returns the number of keys in the node's store, including tombstones and misplaced records. It reads the Merkle trees,
// not the store, so known is false until the trees of all partitions are built.
func (m *Manager) Keys() (keys int64, known bool) {
	states := m.trees.allPartitions()
	if states == nil {
		return 0, false
	}
	for i := range states {
		state := &states[i]
		if _, ready := state.treeStatus(); !ready {
			return 0, false
		}
		keys += state.keyCount()
	}
	return keys, true
}
