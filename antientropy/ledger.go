package antientropy

import (
	"maps"
	"sync"
	"time"
)

// A ledger records what is known about the replicas of the other owners. Sessions write their results
// here, from which recovery and rebalancing learn that they have finished.
type ledger struct {
	mu sync.Mutex // only the ledger's own methods take it
	// seq is a logical clock that orders the starts of sessions, marks and liveness changes. A
	// session proves something only about events with a lower seq. For example, a session with
	// n2 starts at 7, and a partition on n2 is marked dirty at 8. The session may already have
	// compared that partition, so it does not clear the mark.
	seq             uint64
	falseMismatches map[falseMismatch]leafSet  // leaves that differed although all keys matched
	dirty           map[replicaID]dirtyMark    // replicas that need repair
	verified        map[replicaID]verification // what sessions have proved about each replica
	incarnations    map[string]uint64          // of the other members that are up, by UUID
	livenessSeq     uint64                     // seq when incarnations last changed
}

// A replicaID identifies another member's replica of a partition.
type replicaID struct {
	member    string
	partition uint16
}

// A verification records what sessions have proved about another member's replica.
type verification struct {
	at          time.Time // when the replicas were last found or made equal; zero if never
	startedAt   time.Time // when the session that proved this started
	equalSeq    uint64    // startSeq of the session that proved this
	receivedSeq uint64    // startSeq of the last session that received all of the member's objects
}

// tick advances the logical clock, and returns its new value.
func (l *ledger) tick() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tickLocked()
}

func (l *ledger) tickLocked() uint64 {
	l.seq++
	return l.seq
}

// recordResults records which partitions a finished session has verified, and clears the dirty
// marks that this resolves. It returns the number of partitions that were not verified.
//
//	result           verified   this node has all of the peer's objects
//	resultEqual      yes        yes
//	resultReceived   no         yes
//	others           no         unknown
func (l *ledger) recordResults(s *session) (unverified int) {
	results := make(map[uint16]treeResult) // the lowest result of each partition's trees
	for _, c := range s.comparisons {
		r := c.result
		if gen, ready := c.local.treeStatus(); !ready || gen != c.generation {
			// The local tree has turned out to be wrong during the session, so the comparison
			// proves nothing.
			r = resultPending
		}
		if before, seen := results[c.partition]; seen {
			// A partition has one tree per n_val, and the worst result counts.
			r = min(r, before)
		}
		results[c.partition] = r
	}
	now := time.Now()
	l.mu.Lock()
	for partition, r := range results {
		key := replicaID{s.peer, partition}
		v := l.verified[key]
		if r < resultEqual {
			unverified++
		} else {
			v.at, v.startedAt, v.equalSeq = now, s.startedAt, s.startSeq
			if mark, ok := l.dirty[key]; ok && mark.seq < s.startSeq {
				delete(l.dirty, key)
			}
		}
		if r >= resultReceived {
			// This suffices to recover the local replica (see isRecovered), even if the peer still
			// lacks objects.
			v.receivedSeq = s.startSeq
			l.verified[key] = v
		}
	}
	l.mu.Unlock()
	return unverified
}

// recordLiveness records which members are up, and invalidates all earlier verifications if a
// member has gone down, come up or restarted. Only the coordinator of a write knows which owners
// missed it, and only in memory, so that knowledge may be lost in such an event.
func (l *ledger) recordLiveness(p *placement) {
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
	l.mu.Lock()
	defer l.mu.Unlock()
	if !maps.Equal(current, l.incarnations) {
		l.livenessSeq, l.incarnations = l.tickLocked(), current
	}
}

// isVerified reports whether a session has found or made a peer's replica equal to the local
// replica. The session must have started after the last time that a member went down, came up or
// restarted.
func (l *ledger) isVerified(key replicaID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.verified[key].equalSeq > l.livenessSeq
}

// verificationOf returns what sessions have proved about a replica. A later session may prove more,
// but cannot make the result wrong.
func (l *ledger) verificationOf(key replicaID) verification {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.verified[key]
}

// recordFalseMismatch records the leaves of a tree that differed although all keys matched. It reports
// whether any of them did so in the previous session too, and then forgets them, as a rescan follows.
func (l *ledger) recordFalseMismatch(key falseMismatch, leaves leafSet) (isRepeated bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	previous := l.falseMismatches[key]
	repeated := previous.intersect(leaves)
	isRepeated = !repeated.isEmpty()

	if leaves.isEmpty() || isRepeated {
		delete(l.falseMismatches, key)
	} else {
		l.falseMismatches[key] = leaves
	}
	return isRepeated
}

// prune deletes the state of replicas that are not part of the placement.
func (l *ledger) prune(p *placement) {
	// Obsolete dirty marks are deleted by marksToForward instead.
	shared := make(map[replicaID]bool)
	for member, pairs := range p.shared {
		for _, id := range pairs {
			shared[replicaID{member, id.partition}] = true
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.verified, func(key replicaID, _ verification) bool { return !shared[key] })
	maps.DeleteFunc(l.falseMismatches, func(key falseMismatch, _ leafSet) bool { return !shared[key.replicaID] })
}

// receivedSeqs returns one sequence number (see ledger.seq) for each other owner of the
// partition. The number marks the start of the last session that received all of that owner's
// objects, and is 0 if there was no such session.
func (l *ledger) receivedSeqs(p *placement, partition uint16) (receivedSeqs []uint64) {
	for _, uuid := range p.otherOwners(partition) {
		receivedSeqs = append(receivedSeqs, l.verificationOf(replicaID{uuid, partition}).receivedSeq)
	}
	return receivedSeqs
}
