package antientropy

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/internal/base/concurrent"
)

// recovery tracks the partitions that may lack writes, until the ledger shows that they are complete.
// stateMu guards its state, but the two sets may be read without the lock.
type recovery struct {
	*environment
	ledger   *ledger
	notifyMu sync.Mutex // held while Config.UnsureChanged runs; locked before stateMu

	recovering        partitionSet
	lost              partitionSet          // the subset of recovering that may have lost data
	recoveringChanged bool                  // the recovering set has changed since the last Config.UnsureChanged
	recoveringSeq     map[uint16]uint64     // seq when each recovering partition was last marked
	allRecoveringSeq  uint64                // seq of the last MarkAllRecovering
	raised            map[uint16]floorScope // the partitions whose floors have been raised since their latest data loss
	awaitedRing       uint64                // see AwaitRing
}

// A partitionSet has one bit per partition.
type partitionSet [maxPartitions / 64]atomic.Uint64

func (s *partitionSet) has(p uint16) bool { return s[p/64].Load()>>(p%64)&1 == 1 }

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
	if p := m.trees.localPartition(partition); p != nil {
		p.invalidateTrees()
	}
	m.recovery.setLost(partition)
	concurrent.Wake(m.trees.scanSignal)
}

// MarkCorrupt is like MarkRecovering for the partition of an unreadable record. It does nothing if
// the record is already known to be corrupt. Otherwise a record that no owner can supply would keep
// the partition recovering forever. MarkCorrupt may be called during a scan.
func (m *Manager) MarkCorrupt(partition uint16, name string) { m.trees.markCorrupt(partition, name) }

// MarkAllRecovering is like MarkRecovering for all partitions. It also works before the ring is
// known.
func (m *Manager) MarkAllRecovering() {
	states := m.trees.allPartitions()
	for i := range states {
		states[i].invalidateTrees()
	}
	m.recovery.setAllLost()
	concurrent.Wake(m.trees.scanSignal)
}

func (r *recovery) setAllLost() {
	r.stateMu.Lock()
	r.allRecoveringSeq = r.ledger.tick()
	for i := range r.recovering {
		// Set the bits under the lock, so that clearRecovered cannot mistake a new mark for an old
		// one.
		r.lost[i].Store(^uint64(0))
		r.recovering[i].Store(^uint64(0))
	}
	clear(r.raised)
	r.recoveringChanged = true
	r.stateMu.Unlock()
}

// IsRecovering reports whether the partition may lack acknowledged writes, and so must not serve
// reads. It costs one atomic load.
func (m *Manager) IsRecovering(partition uint16) bool { return m.recovery.recovering.has(partition) }

// MayHaveLostData reports whether a partition is recovering because this node may have lost writes
// or promises. The node must not vote on the partition's linearizable keys then. Unlike
// IsRecovering, it is false for a new owner that is only copying the partition. It costs one atomic
// load.
func (m *Manager) MayHaveLostData(partition uint16) bool { return m.recovery.lost.has(partition) }

// MayHaveLostPromises reports whether this node's highest promise may be too low, because a
// partition has lost data and its floors have not been raised yet.
func (m *Manager) MayHaveLostPromises() bool {
	p := m.currentPlacement()
	if p == nil {
		return true
	}
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	return slices.ContainsFunc(p.owned, func(partition uint16) bool { return m.recovery.needsFloorsLocked(p, partition) })
}

// AwaitRing keeps the partitions that have lost data from recovering under a ring that is older
// than the given version. Call it before marking the partitions of a node that has an old copy of
// the ring, because that ring may lack owners and consistent types.
func (m *Manager) AwaitRing(version uint64) {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	m.recovery.awaitedRing = max(m.recovery.awaitedRing, version)
}

// setLost marks a partition as recovering from data loss without discarding its trees, and wakes
// the scheduler.
func (r *recovery) setLost(partition uint16) {
	r.stateMu.Lock()
	r.lost[partition/64].Or(1 << (partition % 64))
	delete(r.raised, partition)
	r.setRecoveringLocked(partition)
	r.stateMu.Unlock()
	concurrent.Wake(r.jobSignal)
}

// setRecoveringLocked marks a partition as recovering as of now, so that only later sessions can
// clear the mark.
func (r *recovery) setRecoveringLocked(partition uint16) {
	// Always advance the seq, because a partition that is marked again must be compared again.
	r.recoveringSeq[partition] = r.ledger.tick()
	r.recovering[partition/64].Or(1 << (partition % 64))
	r.recoveringChanged = true
}

// recoveringSeqLocked returns the sequence number (see ledger.seq) at which the partition was last
// marked as recovering, either alone or by MarkAllRecovering.
func (r *recovery) recoveringSeqLocked(partition uint16) uint64 {
	return max(r.recoveringSeq[partition], r.allRecoveringSeq)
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

// clearRecovered clears the recovering mark of each partition that has recovered or that this node
// no longer owns. It calls Config.UnsureChanged if the set of recovering partitions has changed
// since the last call.
func (r *recovery) clearRecovered(p *placement) {
	// Config.UnsureChanged must be called in the order of the changes. Otherwise the node could
	// persist an outdated list, and a mark would not survive a crash.
	r.notifyMu.Lock()
	defer r.notifyMu.Unlock()
	var stillRecovering []uint16
	r.stateMu.Lock()
	for word := range r.recovering {
		// Iterate over the set bits, from the lowest to the highest.
		for set := r.recovering[word].Load(); set != 0; set &= set - 1 {
			bit := bits.TrailingZeros64(set)
			partition := uint16(word*64 + bit)
			if r.isStillRecoveringLocked(p, partition) {
				stillRecovering = append(stillRecovering, partition)
				continue
			}
			r.recovering[word].And(^(uint64(1) << bit))
			r.lost[word].And(^(uint64(1) << bit))
			delete(r.recoveringSeq, partition)
			delete(r.raised, partition)
			r.recoveringChanged = true
		}
	}
	changed := r.recoveringChanged
	r.recoveringChanged = false
	r.stateMu.Unlock()
	if changed {
		// The node persists the list, so that a partition is still recovering after a crash.
		if len(stillRecovering) == 0 {
			r.log.Info("recovery has finished: no partitions are recovering")
		} else {
			r.log.Info("the number of recovering partitions has changed", "partitions", len(stillRecovering))
		}
		r.cfg.UnsureChanged(stillRecovering)
	}
}

// isStillRecoveringLocked reports whether a recovering partition has to keep its mark.
func (r *recovery) isStillRecoveringLocked(p *placement, partition uint16) bool {
	switch {
	case r.lost.has(partition) && !r.mayEndLossLocked(p):
		return true
	case !p.ownsPartition(partition):
		// A newer ring or n_val may have made this node an owner since the caller got its placement.
		latest := r.cfg.View()
		return p.view.Ring.Version() < latest.Ring.Version() || !slices.Equal(p.view.Levels, latest.Levels)
	}
	return r.needsFloorsLocked(p, partition) || !isRecovered(r.recoveringSeqLocked(partition), r.ledger.receivedSeqs(p, partition))
}

func (r *recovery) usesFloors(p *placement) bool {
	return r.cfg.Floors != nil && len(p.view.Ring.ConsistentTypes()) > 0
}

// needsFloorsLocked reports whether an owned partition has lost data, and its floors have not been
// raised under the placement since.
func (r *recovery) needsFloorsLocked(p *placement, partition uint16) bool {
	return r.lost.has(partition) && r.usesFloors(p) && r.raised[partition] != p.floorScope()
}

// mayEndLossLocked reports whether the placement is recent enough to decide that a partition has
// recovered from data loss.
func (r *recovery) mayEndLossLocked(p *placement) bool {
	latest := r.cfg.View().Ring
	return p.view.Ring.Version() >= r.awaitedRing && (latest == p.view.Ring || len(latest.ConsistentTypes()) == 0)
}

// recordFloors records that a job which started at startSeq has raised the floors of the partitions.
func (r *recovery) recordFloors(p *placement, partitions []uint16, startSeq uint64) {
	r.stateMu.Lock()
	defer r.stateMu.Unlock()
	seq := r.ledger.tick()
	for _, partition := range partitions {
		// A partition that was marked again during the job has to start over.
		if r.lost.has(partition) && r.recoveringSeqLocked(partition) < startSeq {
			// An owner may have voted in an old round until now, so only later sessions count.
			r.raised[partition], r.recoveringSeq[partition] = p.floorScope(), seq
		}
	}
}

// countRecovering returns the number of owned partitions that are recovering.
func (r *recovery) countRecovering(p *placement) (n int) {
	for _, partition := range p.ownedPartitions() {
		if r.recovering.has(partition) {
			n++
		}
	}
	return n
}
