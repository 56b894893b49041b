package antientropy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
)

// A dirtyMark says that this node and another owner of a partition differ: one side lacks a write
// that no hint will bring.
//
// Example: n2 was away while k was written, and no other node had room for a hint. The coordinator
// marks k's partition at n2. When n2 is back, that partition is compared before all others.
type dirtyMark struct {
	seq   uint64 // see Keeper.mu
	since time.Time
}

// MarkDirty says that an owner (by uuid) lacks a write of a partition that no hint will bring. The
// partition is exchanged with that owner as soon as possible, before other work. If this node does
// not own the partition, it tells an owner that is alive. Marks only make it faster: regular
// exchanges find the same differences, so marks are kept in memory only. A mark is dropped if the
// member does not own the partition, or has no other owner.
//
// Example: n1, n2 and n3 own a partition, and n2 lacks a write.
//
//	this node is   marks
//	n1             n2
//	n2             n1 and n3, as either may have the write
//	n4             n2; Run hands the mark to n1 or n3
func (k *Keeper) MarkDirty(member string, partition uint16) {
	p := k.currentPlan()
	if p == nil {
		// Without a ring there are no owners, and no replicas that could differ.
		return
	}
	owners := ownersOf(p, partition)
	// With one owner there is nobody to compare with.
	if !slices.Contains(owners, member) || len(owners) < 2 {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.seq++
	for _, o := range owners {
		// A mark is kept for the other side of an exchange: the member that lacks the write.
		if o == p.self || o != member && member != p.self {
			continue
		}
		// If this node lacks the write, it does not know which owner has it. So it marks itself as
		// different from each of them, and compares with all.
		m := dirtyMark{seq: k.mu.seq, since: time.Now()}
		// The mark gets a new seq: an exchange that has begun before now does not end it. But it
		// tells since when the partition has been dirty.
		if former, ok := k.mu.dirty[replica{o, partition}]; ok {
			m.since = former.since
		}
		k.mu.dirty[replica{o, partition}] = m
	}
	wake(k.jobSignal)
}

// ownersOf returns the uuids of all owners of a partition, nil if there is no such partition.
func ownersOf(p *plan, partition uint16) []string {
	var uuids []string
	for _, m := range p.owners(partition) {
		uuids = append(uuids, p.view.Ring.Members()[m].UUID)
	}
	return uuids
}

// A sentMark is a mark in a message to another member.
type sentMark struct {
	member    string
	partition uint16
}

// maxMarks bounds the marks in one message.
const maxMarks = 1024

// marksFor returns marks of partitions that this node does not own, and a live member that owns all
// of these partitions and can repair them. Marks that no longer fit the ring are dropped.
//
// Example: n4 coordinates a write of a key that n1, n2 and n3 own, and n2 misses it. n4 has no copy
// to compare with, so it hands the mark to n1 or n3.
func (k *Keeper) marksFor(p *plan, usable func(member string) bool) (to string, marks map[replica]dirtyMark) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for at, m := range k.mu.dirty {
		owners := ownersOf(p, at.partition)
		if !slices.Contains(owners, at.member) || len(owners) < 2 {
			delete(k.mu.dirty, at)
			continue
		}
		if p.owns(at.partition) || len(marks) == maxMarks {
			// This node can compare the partition itself.
			continue
		}
		for _, o := range owners {
			// The first member that will do gets the message. Then only its marks are collected.
			if o == at.member || to != "" && o != to || to == "" && !usable(o) {
				continue
			}
			to = o
			if marks == nil {
				marks = make(map[replica]dirtyMark)
			}
			marks[at] = m
			break
		}
	}
	return to, marks
}

// sendMarks sends marks to a member, and forgets them once it has them.
func (k *Keeper) sendMarks(ctx context.Context, p *plan, to string, marks map[replica]dirtyMark) error {
	list := make([]sentMark, 0, len(marks))
	for at := range marks {
		list = append(list, sentMark(at))
	}
	if _, err := k.call(ctx, to, cluster.KindDirty, encodeDirty(p.view.Ring.Version(), list)); err != nil {
		return fmt.Errorf("report %d partitions that need repair: %w", len(list), err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for at, m := range marks {
		// Example: n2 misses another write while the message is on its way. That mark is newer and
		// stays.
		if k.mu.dirty[at] == m { // otherwise the partition was marked again meanwhile
			delete(k.mu.dirty, at)
		}
	}
	return nil
}
