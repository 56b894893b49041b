package antientropy

import (
	"maps"
	"slices"
	"time"

	"cartwheel/internal/base/concurrent"
)

// A rebalancer decides from the ledger which partitions a membership change still has to copy here.
type rebalancer struct {
	*environment
	trees     *treeSet
	ledger    *ledger
	recovery  *recovery
	copyState copyState // guarded by stateMu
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
	// The rate is measured since began, when countReceivedLocked returned receivedBefore.
	began          time.Time
	receivedBefore int64
}

// Copying describes the data that a node must still receive in a membership change.
type Copying struct {
	Partitions int
	Keys       int64    // a rough estimate of the missing keys in those partitions
	From       []string // sorted UUIDs of the members that it must still copy from
	// Remaining is how long Keys will take at the average rate so far, and at least a second. It is 0
	// if this node gains no partition, or if too few keys have arrived.
	Remaining time.Duration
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
	r.stateMu.Lock()
	defer r.stateMu.Unlock()
	if c := &r.copyState; c.version != version {
		// All members now agree on the n_vals. This node may not have known all of them when it
		// received the ring.
		c.version, c.startSeq, c.moving, c.skippable = version, r.ledger.tick(), p.moving, p.skippable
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
	m.stateMu.Lock()
	defer m.stateMu.Unlock()

	c := m.rebalancer.copyProgressLocked(p)

	// A remaining owner lacks only a few keys of writes in flight, which predict nothing.
	isGained := func(partition uint16) bool { return p.isNewOwner(p.view.Self, partition) }
	if slices.ContainsFunc(m.rebalancer.copyState.moving, isGained) {
		c.Remaining = m.rebalancer.estimateTimeLocked(c.Keys)
	}
	return c
}

// minEstimateTime is how long a long copy runs before its rate predicts the rest.
const minEstimateTime = 10 * time.Second

// RestartEstimate makes [Copying.Remaining] forget the rate so far. Call it when an operator has
// changed the throttle.
func (m *Manager) RestartEstimate() {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()

	if c := &m.rebalancer.copyState; !c.began.IsZero() {
		c.began, c.receivedBefore = time.Now(), m.rebalancer.countReceivedLocked()
	}
}

// countReceivedLocked returns how many objects sessions have brought to this process.
func (r *rebalancer) countReceivedLocked() int64 {
	received := int64(r.stats.repairedLocal.Load())
	for _, partition := range r.copyState.moving {
		received += r.trees.localPartition(partition).gatheredKeys.Load()
	}
	return received
}

// estimateTimeLocked returns how long the missing keys will take to arrive, or 0 if that is unknown.
func (r *rebalancer) estimateTimeLocked(missingKeys int64) time.Duration {
	c := &r.copyState
	received := r.countReceivedLocked() - c.receivedBefore

	// The first seconds are not typical, because the session pauses and the throttle has yet to rise.
	elapsed := time.Since(c.began)
	isTooEarly := elapsed < minEstimateTime && received < missingKeys/2
	if c.began.IsZero() || received <= 0 || isTooEarly {
		return 0
	}
	return max(time.Second, time.Duration(float64(elapsed)*float64(missingKeys)/float64(received)))
}

// startCopyLocked resets the copy progress for the partitions that a new ring assigns to this node,
// and marks those that are new here as recovering. Sessions do the copying. PartitionsToCopy
// restarts the count later, but most objects have arrived by then.
func (r *rebalancer) startCopyLocked(p *placement) {
	r.copyState = copyState{moving: p.moving, skippable: p.skippable, startSeq: r.ledger.tick(), expectedKeys: map[replicaID]int64{}}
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
	if !containsSorted(c.moving, key.partition) || r.ledger.verificationOf(key).receivedSeq > c.startSeq {
		return false
	}
	return !containsSorted(c.skippable, key.partition) || !r.cfg.LowOnSpace()
}

// copyProgressLocked returns how many partitions this node must still copy in a membership change,
// an estimate of their missing keys, and the members from which it must copy them.
func (r *rebalancer) copyProgressLocked(p *placement) (c Copying) {
	from := map[string]bool{}
	for _, partition := range r.copyState.moving {
		complete := true
		for _, uuid := range p.otherOwners(partition) {
			if r.needsCopyFromLocked(replicaID{uuid, partition}) {
				complete, from[uuid] = false, true
			}
		}
		if !complete {
			c.Partitions++
		}
	}
	c.Keys = r.countMissingKeysLocked(p)
	c.From = slices.Sorted(maps.Keys(from))
	return c
}

// countMissingKeysLocked estimates how many keys this node has yet to copy. A new partition that no
// session has compared yet is assumed to be as large as the others, because keys are hashed.
func (r *rebalancer) countMissingKeysLocked(p *placement) (missing int64) {
	var known, knownKeys, unknown, unknownReceived int64
	for _, partition := range r.copyState.moving {
		var expected int64
		isAwaited := false
		for _, uuid := range p.otherOwners(partition) {
			key := replicaID{uuid, partition}
			isAwaited = isAwaited || r.needsCopyFromLocked(key)
			// Use the maximum and not the sum, because the owners mostly have the same keys.
			expected = max(expected, r.copyState.expectedKeys[key])
		}

		received := r.trees.localPartition(partition).receivedKeys()
		if isAwaited {
			missing += max(0, expected-received)
		}

		switch {
		case expected > 0:
			known, knownKeys = known+1, knownKeys+expected
		case isAwaited && r.recovery.recovering.has(partition):
			unknown, unknownReceived = unknown+1, unknownReceived+received
		}
	}
	return missing + max(0, unknown*knownKeys/max(1, known)-unknownReceived)
}

// estimateKeysToCopy records how many keys each moving partition will have once the peer's
// additional keys have arrived. [Manager.Copying] uses the estimates to report progress.
func (r *rebalancer) estimateKeysToCopy(peer string, differ []*comparison) {
	r.stateMu.Lock()
	defer r.stateMu.Unlock()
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

	c := &r.copyState
	maps.Copy(c.expectedKeys, estimates)
	if c.began.IsZero() && len(estimates) > 0 {
		c.began, c.receivedBefore = time.Now(), r.countReceivedLocked()
	}
}

// recordFloor records that a job which started at startSeq has raised this node's floor.
func (r *rebalancer) recordFloor(p *placement, startSeq uint64) {
	r.stateMu.Lock()
	defer r.stateMu.Unlock()
	if c := &r.copyState; c.version == p.view.Ring.Version() && c.startSeq < startSeq {
		c.floorRaised = true
	}
}
