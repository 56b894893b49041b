package antientropy

import (
	"maps"
	"math/bits"
	"slices"

	"cartwheel/internal/base/concurrent"
)

// MarkRecovering records that this node may have lost acknowledged writes of a partition, and
// discards the partition's trees. [Manager.IsRecovering] then returns true until the partition has
// been scanned again, and sessions that started after this call have received the objects of every
// other owner.
//
//	corruption is found   the partition refuses reads, but accepts writes
//	a scan                the partition has trees again, without the lost records
//	a session with n2     the objects of n2 are restored
//	a session with n3     the objects of n3 are restored, and clearRecovered clears the mark
//
// If the ring lists a consistent bucket type, the floors are raised before the sessions (floors.go).
func (m *Manager) MarkRecovering(partition uint16) {
	// Discard the trees first, so that a session that starts after the mark cannot use them.
	if p := m.localPartition(partition); p != nil {
		p.invalidateTrees()
	}
	m.setLost(partition)
	concurrent.Wake(m.scanSignal)
}

// MarkCorrupt is like MarkRecovering for the partition of an unreadable record. It does nothing if
// the record is already known to be corrupt. Otherwise a record that no owner can supply would keep
// the partition recovering forever. MarkCorrupt may be called during a scan.
func (m *Manager) MarkCorrupt(partition uint16, name string) {
	// Without a ring, no record is known to be corrupt, so the partition is always marked.
	if p := m.localPartition(partition); p == nil || p.reportCorrupt(name) {
		m.setLost(partition)
		concurrent.Wake(m.scanSignal)
	}
}

// MarkAllRecovering is like MarkRecovering for all partitions. It also works before the ring is
// known.
func (m *Manager) MarkAllRecovering() {
	if states := m.partitions.Load(); states != nil {
		for i := range *states {
			(*states)[i].invalidateTrees()
		}
	}
	m.mu.Lock()
	m.mu.seq++
	m.mu.allRecoveringSeq = m.mu.seq
	for i := range m.recovering {
		// Set the bits under the lock, so that clearRecovered cannot mistake a new mark for an old
		// one.
		m.lost[i].Store(^uint64(0))
		m.recovering[i].Store(^uint64(0))
	}
	clear(m.mu.floors.raised)
	m.mu.recoveringChanged = true
	m.mu.Unlock()
	concurrent.Wake(m.scanSignal)
}

// IsRecovering reports whether the partition may lack acknowledged writes, and so must not serve
// reads. It costs one atomic load.
func (m *Manager) IsRecovering(partition uint16) bool {
	return m.recovering[partition/64].Load()>>(partition%64)&1 == 1
}

// setLost marks a partition as recovering from data loss without discarding its trees, and wakes
// the scheduler.
func (m *Manager) setLost(partition uint16) {
	m.mu.Lock()
	m.lost[partition/64].Or(1 << (partition % 64))
	delete(m.mu.floors.raised, partition)
	m.setRecoveringLocked(partition)
	m.mu.Unlock()
	concurrent.Wake(m.jobSignal)
}

// setRecoveringLocked marks a partition as recovering as of now, so that only later sessions can
// clear the mark.
func (m *Manager) setRecoveringLocked(partition uint16) {
	m.mu.seq++
	// Always advance the seq, because a partition that is marked again must be compared again.
	m.mu.recoveringSeq[partition] = m.mu.seq
	m.recovering[partition/64].Or(1 << (partition % 64))
	m.mu.recoveringChanged = true
}

// recoveringSeqLocked returns the sequence number (see m.mu.seq) at which the partition was last
// marked as recovering, either alone or by MarkAllRecovering.
func (m *Manager) recoveringSeqLocked(partition uint16) uint64 {
	return max(m.mu.recoveringSeq[partition], m.mu.allRecoveringSeq)
}

// isRecovered reports whether a partition that was marked as recovering at markSeq is complete
// again. receivedSeqs holds, for each other owner, the startSeq of the last session that received
// all of that owner's objects, or 0 if there was none. Even an owner that has been down for a long
// time counts, because it may have the only copy of a write that this node acknowledged and lost.
//
//	markSeq   receivedSeqs   recovered
//	7         9, 12          yes
//	7         9, 5           no: the second session started before the mark
//	7         9, 0           no: there has been no session with the second owner
//	7         none           yes: there is no other owner to recover from
func isRecovered(markSeq uint64, receivedSeqs []uint64) bool {
	return !slices.ContainsFunc(receivedSeqs, func(seq uint64) bool { return seq <= markSeq })
}

// recordLiveness records which members are up, and invalidates all earlier verifications if a
// member has gone down, come up or restarted. Only the coordinator of a write knows which owners
// missed it, and only in memory, so that knowledge may be lost in such an event.
func (m *Manager) recordLiveness(p *placement) {
	current := make(map[string]uint64)
	for i, member := range p.view.Ring.Members() {
		if member.UUID == p.self || !p.isUp(member.UUID) {
			continue
		}
		// The incarnation reveals a member that restarted between two calls without being seen
		// down.
		current[member.UUID] = 0
		if i < len(p.view.Lives) {
			current[member.UUID] = p.view.Lives[i]
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.Equal(current, m.mu.incarnations) {
		m.mu.seq++
		m.mu.livenessSeq, m.mu.incarnations = m.mu.seq, current
	}
}

// isVerifiedLocked reports whether a session has found or made a peer's replica equal to the local
// replica. The session must have started after the last time that a member went down, came up or
// restarted.
func (m *Manager) isVerifiedLocked(key replicaID) bool {
	return m.mu.verified[key].equalSeq > m.mu.livenessSeq
}

// clearRecovered clears the recovering mark of each partition that has recovered or that this node
// no longer owns. It calls Config.UnsureChanged if the set of recovering partitions has changed
// since the last call.
func (m *Manager) clearRecovered(p *placement) {
	// Config.UnsureChanged must be called in the order of the changes. Otherwise the node could
	// persist an outdated list, and a mark would not survive a crash.
	m.notifyMu.Lock()
	defer m.notifyMu.Unlock()
	var stillRecovering []uint16
	m.mu.Lock()
	for word := range m.recovering {
		// Iterate over the set bits, from the lowest to the highest.
		for set := m.recovering[word].Load(); set != 0; set &= set - 1 {
			bit := bits.TrailingZeros64(set)
			partition := uint16(word*64 + bit)
			if m.isStillRecoveringLocked(p, partition) {
				stillRecovering = append(stillRecovering, partition)
				continue
			}
			m.recovering[word].And(^(uint64(1) << bit))
			m.lost[word].And(^(uint64(1) << bit))
			delete(m.mu.recoveringSeq, partition)
			delete(m.mu.floors.raised, partition)
			m.mu.recoveringChanged = true
		}
	}
	changed := m.mu.recoveringChanged
	m.mu.recoveringChanged = false
	m.mu.Unlock()
	if changed {
		// The node persists the list, so that a partition is still recovering after a crash.
		if len(stillRecovering) == 0 {
			m.log.Info("recovery has finished: no partitions are recovering")
		} else {
			m.log.Info("the number of recovering partitions has changed", "partitions", len(stillRecovering))
		}
		m.cfg.UnsureChanged(stillRecovering)
	}
}

// isStillRecoveringLocked reports whether a recovering partition has to keep its mark.
func (m *Manager) isStillRecoveringLocked(p *placement, partition uint16) bool {
	switch {
	case m.MayHaveLostData(partition) && !m.mayEndLossLocked(p):
		return true
	case !p.ownsPartition(partition):
		return false
	}
	return m.needsFloorsLocked(p, partition) || !isRecovered(m.recoveringSeqLocked(partition), m.receivedSeqsLocked(p, partition))
}

// receivedSeqsLocked returns one sequence number (see m.mu.seq) for each other owner of the
// partition. The number marks the start of the last session that received all of that owner's
// objects, and is 0 if there was no such session.
func (m *Manager) receivedSeqsLocked(p *placement, partition uint16) (receivedSeqs []uint64) {
	for _, uuid := range p.otherOwners(partition) {
		receivedSeqs = append(receivedSeqs, m.mu.verified[replicaID{uuid, partition}].receivedSeq)
	}
	return receivedSeqs
}
