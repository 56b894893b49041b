package antientropy

import (
	"maps"
	"math/bits"
	"slices"
)

// MarkUnsure says that this node may have lost acknowledged data of the partition. Its trees are
// dropped, and [Keeper.Unsure] is true until, after a new scan, an exchange begun after this call
// has ended with every other owner.
//
//	damage is found     the mark is set, reads of the partition are refused, writes go on
//	a scan              the partition has a tree again, without what was lost
//	exchange with n2    what n2 has comes back
//	exchange with n3    what n3 has comes back; now the mark is cleared (clearMarks)
func (k *Keeper) MarkUnsure(partition uint16) {
	// The trees go first: an exchange that begins after the mark must not use them.
	if p := k.part(partition); p != nil {
		p.distrust()
	}
	k.markUnsure(partition)
	wake(k.scanSignal)
}

// MarkCorrupt is MarkUnsure for a record that could not be read. It does nothing if the record is
// known to be corrupt: otherwise a record that no owner can supply would keep the partition unsure
// for ever. It may be called in the middle of a scan.
func (k *Keeper) MarkCorrupt(partition uint16, name string) {
	// Without a ring nothing is known of the record, so the partition is marked.
	if p := k.part(partition); p == nil || p.suspect(name) {
		k.markUnsure(partition)
		wake(k.scanSignal)
	}
}

// MarkAllUnsure is MarkUnsure for all partitions, also those of a ring that is not known yet.
func (k *Keeper) MarkAllUnsure() {
	if parts := k.parts.Load(); parts != nil {
		for i := range *parts {
			(*parts)[i].distrust()
		}
	}
	k.mu.Lock()
	k.mu.seq++
	k.mu.allUnsureSince = k.mu.seq
	for i := range k.unsure {
		// Set under the lock, so that clearMarks cannot take a new mark for an old one.
		k.unsure[i].Store(^uint64(0))
	}
	k.mu.unsureChanged = true
	k.mu.Unlock()
	wake(k.scanSignal)
}

// Unsure reports whether reads of the partition are to be refused. It is one atomic load.
func (k *Keeper) Unsure(partition uint16) bool {
	return k.unsure[partition/64].Load()>>(partition%64)&1 == 1
}

// markUnsure marks a partition and keeps its trees.
func (k *Keeper) markUnsure(partition uint16) {
	k.mu.Lock()
	k.markUnsureLocked(partition)
	k.mu.Unlock()
	wake(k.jobSignal)
}

func (k *Keeper) markUnsureLocked(partition uint16) {
	k.mu.seq++
	// A partition that is marked again must be compared again, also if it was marked before.
	k.mu.unsureSince[partition] = k.mu.seq
	k.unsure[partition/64].Or(1 << (partition % 64))
	k.mu.unsureChanged = true
}

// markedLocked returns the seq of the latest mark of an unsure partition.
func (k *Keeper) markedLocked(partition uint16) uint64 {
	return max(k.mu.unsureSince[partition], k.mu.allUnsureSince)
}

// canTrust decides whether a partition that was marked at seq mark can be trusted again. heard has
// for each other owner the seq of the last exchange that brought here everything that the owner
// has, 0 if there was none. An owner that is away for long counts, too: it may be the only one that
// has a write which this node acknowledged and lost.
//
//	mark   heard     trusted
//	7      9, 12     yes
//	7      9, 5      no: the second exchange began before the mark
//	7      9, 0      no: the second owner has not been heard at all
//	7      -         yes: there is no other owner, so nobody could bring anything back
func canTrust(mark uint64, heard []uint64) bool {
	return !slices.ContainsFunc(heard, func(at uint64) bool { return at <= mark })
}

// noteMembers notes which members are alive. Only the coordinator of a write knows which owners
// lack it, in memory. When a member comes, goes or restarts, that knowledge may be lost. So
// exchanges from before then no longer prove that replicas are equal.
func (k *Keeper) noteMembers(p *plan) {
	present := make(map[string]uint64)
	for i, m := range p.view.Ring.Members() {
		if m.UUID == p.self || !p.alive(m.UUID) {
			continue
		}
		// A member that restarts between two calls was never seen away. Its life tells.
		present[m.UUID] = 0
		if i < len(p.view.Lives) {
			present[m.UUID] = p.view.Lives[i]
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !maps.Equal(present, k.mu.alive) {
		k.mu.seq++
		k.mu.membersChanged, k.mu.alive = k.mu.seq, present
	}
}

// comparedLocked reports whether a replica was found or made equal by an exchange begun since a
// member last came or went.
func (k *Keeper) comparedLocked(at replica) bool {
	return k.mu.verified[at].begun > k.mu.membersChanged
}

// clearMarks ends the mark of each partition that can be trusted again, and tells the node of any
// change.
func (k *Keeper) clearMarks(p *plan) {
	// The calls of UnsureChanged must come in the order of the changes, or the node would keep an old
	// list, and a mark would not survive a crash.
	k.telling.Lock()
	defer k.telling.Unlock()
	var left []uint16
	k.mu.Lock()
	// One bit per partition, 64 in a word. An unsure partition that this node no longer owns loses
	// its mark, too.
	for word := range k.unsure {
		// Each round takes the lowest bit that is set, and removes it from set.
		for set := k.unsure[word].Load(); set != 0; set &= set - 1 {
			bit := bits.TrailingZeros64(set)
			partition := uint16(word*64 + bit)
			if p.owns(partition) && !canTrust(k.markedLocked(partition), k.receivedLocked(p, partition)) {
				left = append(left, partition)
				continue
			}
			k.unsure[word].And(^(uint64(1) << bit))
			delete(k.mu.unsureSince, partition)
			k.mu.unsureChanged = true
		}
	}
	changed := k.mu.unsureChanged
	k.mu.unsureChanged = false
	k.mu.Unlock()
	if changed {
		// The node writes the list to its disk, so that a crash does not make a partition trusted.
		if len(left) == 0 {
			k.log.Info("recovery has finished: no partitions are recovering")
		} else {
			k.log.Info("the number of recovering partitions has changed", "partitions", len(left))
		}
		k.cfg.UnsureChanged(left)
	}
}

// receivedLocked returns, for each other owner, the seq of the last exchange that brought all it
// has.
func (k *Keeper) receivedLocked(p *plan, partition uint16) (heard []uint64) {
	for _, uuid := range p.others(partition) {
		heard = append(heard, k.mu.verified[replica{uuid, partition}].received)
	}
	return heard
}
