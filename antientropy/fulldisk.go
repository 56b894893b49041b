package antientropy

import (
	"slices"
	"time"

	"cartwheel/ring"
)

// A node that is low on disk space refuses most objects, but accepts the tombstones that free its
// space. Its peers abort a session at the first refusal, so the node has to fetch these tombstones
// itself:
//
//  - It compares all shared partitions in each session (runJob).
//  - It continues after a refusal on either side (mergeLocally, sendToPeer).
//  - It backs off after such a session, because the next one fetches the refused objects again
//    (lowSpaceBackoff).
//  - While a membership change copies data, it starts only the sessions that the change or a
//    recovery needs (chooseJob).

// maxLowSpaceBackoff limits how long a full node waits before it fetches a tombstone that it has
// missed.
const maxLowSpaceBackoff = 10 * time.Minute

// lowSpaceBackoff returns how long a node that is low on space waits after a session that took the
// given time and left differences.
func lowSpaceBackoff(took time.Duration) time.Duration { return min(4*took, maxLowSpaceBackoff) }

// isCopying reports whether a membership change is copying partitions to their next owners.
func (p *placement) isCopying() bool { return p.view.Ring.Stage() == ring.StageCopying }

// canSkipCopy reports whether a membership change may proceed although this node has not received
// all writes of a moving partition. That is safe if the node is already an owner, and the number of
// live owners does not fall, unless the local quorums of its zone depend on the copy.
//
// Every owner that leaves is then replaced by a new owner, which does receive all writes. So the
// owners that lack a write after the change also lacked it before, and every read that had to find
// the write still does.
func (p *placement) canSkipCopy(partition uint16) bool {
	r := p.view.Ring
	dead := func(member int) bool { return r.Members()[member].Dead }
	return !slices.ContainsFunc(p.view.Levels, func(n int) bool {
		next := r.Also().Owners(partition, n)
		if !slices.Contains(next, p.view.Self) {
			return false
		}
		return r.Gains(p.view.Self, partition, n) || len(next) < r.EffectiveN(n) || slices.ContainsFunc(next, dead) ||
			p.breaksZoneMajority(partition, n)
	})
}

// Awaits reports whether this node must receive all objects of the partition, either to recover it
// or to complete a membership change. A store that is low on space may use its reserve for such
// objects. Awaits does not block.
func (m *Manager) Awaits(partition uint16) bool {
	if m.IsRecovering(partition) {
		return true
	}
	p := m.currentPlacement()
	return p != nil && containsSorted(p.moving, partition) && !containsSorted(p.skippable, partition)
}

// containsSorted reports whether a sorted list contains the partition.
func containsSorted(ascending []uint16, partition uint16) bool {
	_, found := slices.BinarySearch(ascending, partition)
	return found
}
