package antientropy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/cluster"
)

// A dirtyMark records that a partition needs repair, because one of its replicas has missed a write
// for which no node stores a hint.
//
// For example, a key is written while n2 is down, and no fallback node has space for a hint. The
// coordinator marks the key's partition on n2 as dirty. When n2 comes back, that partition is
// compared before all others.
type dirtyMark struct {
	seq   uint64 // ledger.seq when the replica was last marked
	since time.Time
}

// MarkDirty records that an owner, given by its UUID, has missed a write to a partition, and that
// no hint will deliver the write. The partition is repaired with that owner as soon as possible,
// ahead of other work. If this node does not own the partition, it forwards the mark to an owner
// that is up. The mark is ignored if the member does not own the partition, or is its only owner.
//
// Marks are kept only in memory. They merely speed up the repair, because routine sessions find the
// same differences.
//
// For example, n1, n2 and n3 own a partition, and n2 has missed a write:
//
//	this node   replicas that it marks
//	n1          n2
//	n2          n1 and n3, because either may have the write
//	n4          n2; Run forwards the mark to n1 or n3
func (m *Manager) MarkDirty(member string, partition uint16) {
	if p := m.currentPlacement(); p != nil && m.ledger.markDirty(p, member, partition) {
		concurrent.Wake(m.jobSignal)
	}
}

// markDirty implements [Manager.MarkDirty]. It returns false if it ignores the mark.
func (l *ledger) markDirty(p *placement, member string, partition uint16) (marked bool) {
	owners := ownerUUIDs(p, partition)
	// A single owner has no other replica to compare with.
	if !slices.Contains(owners, member) || len(owners) < 2 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seq := l.tickLocked()
	for _, owner := range owners {
		// A mark names the peer of a future session, which is normally the member that missed the
		// write.
		if owner == p.self || owner != member && member != p.self {
			continue
		}
		// If this node missed the write, it does not know which owner has the write, so it marks
		// all other owners.
		mark := dirtyMark{seq: seq, since: time.Now()}
		// The mark gets a new seq, so that a session that is already running cannot clear it. It
		// keeps the time at which the partition first became dirty.
		if previous, ok := l.dirty[replicaID{owner, partition}]; ok {
			mark.since = previous.since
		}
		l.dirty[replicaID{owner, partition}] = mark
	}
	return true
}

func (l *ledger) isDirty(key replicaID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, isMarked := l.dirty[key]
	return isMarked
}

// dirtyPairs returns all marks, in any order.
func (l *ledger) dirtyPairs() (pairs []Pair) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, mark := range l.dirty {
		pairs = append(pairs, Pair{key.partition, key.member, mark.since})
	}
	return pairs
}

// ownerUUIDs returns the UUIDs of all owners of a partition, or nil if there is no such partition.
func ownerUUIDs(p *placement, partition uint16) []string {
	var uuids []string
	for _, m := range p.ownerIndices(partition) {
		uuids = append(uuids, p.view.Ring.Members()[m].UUID)
	}
	return uuids
}

// maxMarksPerRequest limits the number of dirty marks in one request.
const maxMarksPerRequest = 1024

// marksToForward returns dirty marks of partitions that this node does not own, and a usable member
// that owns all those partitions and can repair them. It also deletes the marks that the current
// ring has made obsolete. marks is nil if there is nothing to forward.
//
// For example, n4 coordinates a write to a key that n1, n2 and n3 own, and n2 misses the write. n4
// has no replica to compare with, so it forwards the mark to n1 or n3.
func (l *ledger) marksToForward(p *placement, usable func(member string) bool) (to string, marks map[replicaID]dirtyMark) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, mark := range l.dirty {
		owners := ownerUUIDs(p, key.partition)
		if !slices.Contains(owners, key.member) || len(owners) < 2 {
			delete(l.dirty, key)
			continue
		}
		if p.ownsPartition(key.partition) || len(marks) == maxMarksPerRequest {
			// This node can repair the partition itself, or the request is full.
			continue
		}
		for _, owner := range owners {
			// The first usable owner becomes the recipient. After that, only marks of its
			// partitions are collected.
			if owner == key.member || to != "" && owner != to || to == "" && !usable(owner) {
				continue
			}
			to = owner
			if marks == nil {
				marks = make(map[replicaID]dirtyMark)
			}
			marks[key] = mark
			break
		}
	}
	return to, marks
}

// sendMarks forwards dirty marks to a member, and deletes them locally once the member has accepted
// them.
func (m *Manager) sendMarks(ctx context.Context, p *placement, to string, marks map[replicaID]dirtyMark) error {
	list := slices.Collect(maps.Keys(marks))
	if _, err := m.callMember(ctx, to, cluster.KindDirty, encodeDirty(p.view.Ring.Version(), list)); err != nil {
		return fmt.Errorf("report %d partitions that need repair: %w", len(list), err)
	}
	m.ledger.deleteMarks(marks)
	return nil
}

func (l *ledger) deleteMarks(marks map[replicaID]dirtyMark) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, mark := range marks {
		// Keep a mark that was renewed during the call, because it stands for another missed write.
		if l.dirty[key] == mark {
			delete(l.dirty, key)
		}
	}
}
