package antientropy

import (
	"slices"
	"time"

	"cartwheel/ring"
)

// A node that is low on disk space refuses most objects, but accepts the tombstones that free its space. Its peers
// end a session at the first refusal, so the node has to fetch these tombstones itself:
//
//   - It compares all shared partitions in each session (runJob).
//   - It goes on after a refusal on either side (mergeHere, send).
//   - It rests after such a session, because the next one fetches the refused objects again (restWhenLow).
//   - While a membership change copies data, it starts only the sessions that the change or a recovery needs (chooseJob).

// maxRestWhenLow bounds how long a tombstone that a full node has missed waits for the next session.
const maxRestWhenLow = 10 * time.Minute

// restWhenLow returns how long a node that is low on space waits after a session that left differences.
func restWhenLow(took time.Duration) time.Duration { return min(4*took, maxRestWhenLow) }

// copying reports whether a membership change is copying partitions to their next owners.
func (p *plan) copying() bool { return p.view.Ring.Stage() == ring.StageCopying }

// mayStayBehind reports whether a membership change may go on although this node has not received all writes of a
// moving partition. That is safe if the node is an owner already, and the number of live owners does not fall.
//
// Every owner that leaves is then replaced by a new owner, which does receive all writes. So the owners that lack a
// write after the change are among those that lacked it before, and every read that had to find the write still does.
func (p *plan) mayStayBehind(partition uint16) bool {
	r := p.view.Ring
	dead := func(member int) bool { return r.Members()[member].Dead }
	return !slices.ContainsFunc(p.view.Levels, func(n int) bool {
		next := r.Also().Owners(partition, n)
		if !slices.Contains(next, p.view.Self) {
			return false
		}
		return r.Gains(p.view.Self, partition, n) || len(next) < r.EffectiveN(n) || slices.ContainsFunc(next, dead)
	})
}

// Awaits reports whether this node needs all objects of the partition before it can serve reads of it, or before a
// membership change can go on. A store that is low on space may use its reserve for them. Awaits does not block.
func (k *Keeper) Awaits(partition uint16) bool {
	if k.Unsure(partition) {
		return true
	}
	p := k.currentPlan()
	return p != nil && contains(p.moving, partition) && !contains(p.retained, partition)
}

func contains(ascending []uint16, partition uint16) bool {
	_, found := slices.BinarySearch(ascending, partition)
	return found
}
