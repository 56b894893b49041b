package antientropy

import (
	"maps"
	"slices"

	"cartwheel/internal/base/concurrent"
)

// A rebalancer decides from the ledger which partitions a membership change still has to copy here.
type rebalancer struct {
	*environment
	trees     *treeSet
	ledger    *ledger
	recovery  *recovery
	copyState copyState // guarded by ledger.mu
}

// copyState tracks the data that this node must receive during a membership change, before it can
// serve as a next owner.
type copyState struct {
	moving      []uint16 // partitions whose owners change, and that this node will own
	skippable   []uint16 // the subset that may be skipped when low on space; see canSkipCopy
	version     uint64   // the ring version of the latest PartitionsToCopy call, or 0
	startSeq    uint64   // only sessions that start after this ledger.seq count
	floorRaised bool     // this node has raised its floor since it finished copying
	// expectedKeys estimates how many keys a partition will have after it has been copied from a
	// replica.
	expectedKeys map[replicaID]int64
}

// Copying describes the data that a node must still receive in a membership change.
type Copying struct {
	Partitions int
	Keys       int64    // a rough estimate of the missing keys in those partitions
	From       []string // sorted UUIDs of the members that it must still copy from
}

// PartitionsToCopy returns the number of partitions that this node must still copy or verify before
// it can serve as one of their next owners. version is the current ring version. The result is
// never 0 if this node has a different version.
//
// The first call for a version restarts the count, because earlier sessions may have missed a write
// that only the current owners received. The caller must therefore wait until every member has
// finished the requests that started under the previous ring.
//
// Every next owner must receive the objects of all other owners, even if it already has a replica.
// For example, when three owners become two, there is no new owner, but a remaining owner may lack
// a write that only the third one had. The exception is an owner that is low on space: see
// canSkipCopy.
func (m *Manager) PartitionsToCopy(version uint64) (left int) {
	p := m.syncWithRing()
	if p == nil || p.view.Ring.Version() != version {
		return 1 // This node's ring is older or newer than the caller's.
	}
	return m.rebalancer.partitionsToCopy(p, version)
}

func (r *rebalancer) partitionsToCopy(p *placement, version uint64) int {
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	if c := &r.copyState; c.version != version {
		// All members now agree on the n_vals. This node may not have known all of them when it
		// received the ring.
		c.version, c.startSeq, c.moving, c.skippable = version, r.ledger.tickLocked(), p.moving, p.skippable
		c.floorRaised = false
		concurrent.Wake(r.jobSignal)
	}
	return r.copyProgressLocked(p).Partitions
}

// Copying returns the progress of this node's copying, for display. Use [Manager.PartitionsToCopy]
// to decide whether the copying is complete.
func (m *Manager) Copying() Copying {
	p := m.syncWithRing()
	if p == nil {
		return Copying{}
	}
	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	return m.rebalancer.copyProgressLocked(p)
}

// startCopyLocked resets the copy progress for the partitions that a new ring assigns to this node,
// and marks those that are new here as recovering. Sessions do the copying. PartitionsToCopy
// restarts the count later, but most objects have arrived by then.
func (r *rebalancer) startCopyLocked(p *placement) {
	r.copyState = copyState{moving: p.moving, skippable: p.skippable, startSeq: r.ledger.tickLocked(), expectedKeys: map[replicaID]int64{}}
	// An incomplete replica must not serve reads. The partition is also marked after every restart,
	// because the completion of the copy is not persisted.
	for _, partition := range p.moving {
		if p.isNewOwner(p.view.Self, partition) {
			r.recovery.setRecoveringLocked(partition)
		}
	}
}

// needsCopyFromLocked reports whether the membership change still requires this node to receive the
// objects of a replica.
func (r *rebalancer) needsCopyFromLocked(key replicaID) bool {
	c := &r.copyState
	if !containsSorted(c.moving, key.partition) || r.ledger.verified[key].receivedSeq > c.startSeq {
		return false
	}
	return !containsSorted(c.skippable, key.partition) || !r.cfg.LowOnSpace()
}

// copyProgressLocked returns how many partitions this node must still copy in a membership change,
// an estimate of their missing keys, and the members from which it must copy them.
func (r *rebalancer) copyProgressLocked(p *placement) (c Copying) {
	from := map[string]bool{}
	for _, partition := range r.copyState.moving {
		var missingKeys int64
		complete := true
		for _, uuid := range p.otherOwners(partition) {
			if key := (replicaID{uuid, partition}); r.needsCopyFromLocked(key) {
				complete, from[uuid] = false, true
				// Use the maximum and not the sum, because the owners mostly have the same keys.
				missingKeys = max(missingKeys, r.copyState.expectedKeys[key]-r.trees.localPartition(partition).receivedKeys())
			}
		}
		if !complete {
			c.Partitions++
			c.Keys += missingKeys
		}
	}
	c.From = slices.Sorted(maps.Keys(from))
	return c
}

// estimateKeysToCopy records how many keys each moving partition will have once the peer's
// additional keys have arrived. [Manager.Copying] uses the estimates to report progress.
func (r *rebalancer) estimateKeysToCopy(peer string, differ []*comparison) {
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	estimates := map[replicaID]int64{}
	for _, c := range differ {
		key := replicaID{peer, c.partition}
		if !r.needsCopyFromLocked(key) {
			continue
		}
		if _, seen := estimates[key]; !seen {
			estimates[key] = c.local.keyCount()
		}
		estimates[key] += max(0, int64(c.peerCount)-int64(c.localCount))
	}
	maps.Copy(r.copyState.expectedKeys, estimates)
}

// recordFloor records that a job which started at startSeq has raised this node's floor.
func (r *rebalancer) recordFloor(p *placement, startSeq uint64) {
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	if c := &r.copyState; c.version == p.view.Ring.Version() && c.startSeq < startSeq {
		c.floorRaised = true
	}
}
