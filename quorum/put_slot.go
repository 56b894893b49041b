package quorum

import (
	"slices"
	"time"
)

// ackState is the state of a write to one node.
type ackState uint8

const (
	ackUnsent ackState = iota
	ackPending
	ackReceived
	ackFailed
)

// writeSlot is a write's state for one owner of the key. It tracks both the write to the owner and
// the hints that fallback nodes store for that owner.
//
// The field primary tracks the write to the owner:
//
//	unsent ──> pending ──> received   an owner that is down stays unsent while a fallback is tried
//	              └──────> failed
//	failed ──> pending                an overloaded owner starts as failed, but may be needed later
//
// Hints are sent when the owner fails, is unresponsive or is down. With the fallback nodes n4 and
// n5:
//
//	pendingHints is 1                   n4 has been sent the hint
//	pendingHints is 0, hinted is set    n4 has stored the hint
//	pendingHints is 0, hinted is unset  n4 has refused the hint, so n5 is next
type writeSlot struct {
	owner          int           // the owner's member index
	lastSentAt     time.Duration // when the latest call for this slot was sent
	askAgainAt     time.Duration // the earliest time for the next call of askOutvotedOwners to the owner
	lastMember     int           // the member to which that call was sent
	hintHolder     int           // the first fallback node that has stored the hint, if hinted is set
	fallbacksUsed  int16         // one more than the index in route.allFallbacks of the slot's latest fallback node
	pendingHints   int16         // number of hints that have had no reply yet
	primary        ackState      // state of the write to the owner
	nextHint       ackState      // state of the hint from hintNextOwners
	holdsNextHint  bool          // the node that has filled this slot has been sent a next hint for another slot
	hinted         bool          // a fallback node has stored the hint
	down           bool          // the owner is down, so the put does not wait for it
	wasUnreachable bool          // the latest failed call to the owner has had no reply
	noMoreHints    bool          // send no further hints, for example after a permanent refusal
	skipped        bool          // the owner is overloaded and was skipped; implies noMoreHints
	missedReported bool          // Config.Missed has been called, or must not be called
	ownerDurable   bool          // the owner has fsynced the write
	hintDurable    bool          // a fallback node has fsynced the hint
}

// isUnfilled reports whether neither the owner nor a fallback node has acknowledged the write.
func (s *writeSlot) isUnfilled() bool { return s.primary != ackReceived && !s.hinted }

// recordReply records the reply of the owner, or of a fallback node if the call has a hint.
func (s *writeSlot) recordReply(call putCall, w WriteReply) {
	switch {
	case call.hint:
		if !s.hinted {
			s.hintHolder = call.member
		}
		s.pendingHints--
		s.hinted = s.hinted || w.Err == nil
		s.hintDurable = s.hintDurable || w.Err == nil && w.Durable
	// A late acknowledgement by the owner counts as a primary, even if a hint has already filled
	// the slot.
	case w.Err == nil:
		s.primary, s.ownerDurable = ackReceived, w.Durable
	default:
		s.primary = ackFailed
		s.wasUnreachable = hasReason(w.Err, Unreachable)
	}
	// Fallback nodes would refuse the write for the same reason.
	s.noMoreHints = s.noMoreHints || w.Err != nil && isPermanentRefusal(w.Err)
}

// putCall describes one replica call of a put, which sends the object to the slot's owner or as a
// hint to a fallback node. The core creates it under the lock, and the shell sends it after
// unlocking. If member is noMember, the shell instead reports the slot's owner to Config.Missed.
type putCall struct {
	slot, member int
	hint         bool
	isNextHint   bool          // the hint counts only among the next owners; see hintNextOwners
	at           time.Duration // when the core created the call
}

// noMember is the member index that stands for no member.
const noMember = -1

// countVotes tallies the slots and returns the outcome. During a membership change, a write needs
// its quorums in both placements, because readers may use either of them. If the write has
// failed, short is the quorum that the error message names.
//
// For example, W is 2, the current owners are n1 n2 n3, and the next owners are n1 n2 n4:
//
//	n1 and n2 have acknowledged   the quorum is met
//	n1 and n3 have acknowledged   pending, because a read of n2 and n4 would miss the write
func (p *putCore) countVotes(slots []writeSlot) (short shortfall, result outcome) {
	groups, otherGroups := p.route.zoneGroups()
	short, result = p.countPlacement(slots[:len(p.route.owners)], p.quorums, groups)
	other := p.route.other
	if other == nil || result == quorumFailed {
		return short, result
	}
	var otherSlots []writeSlot
	for i := range slots {
		if slices.Contains(other.owners, slots[i].owner) {
			otherSlots = append(otherSlots, p.inOtherPlacement(slots[i]))
		}
	}
	short, otherResult := p.countPlacement(otherSlots, other.quorums, otherGroups)
	return short, result.and(otherResult)
}

// countPlacement is like countVotes for the slots of one placement, which must also have a majority in each of the groups.
func (p *putCore) countPlacement(slots []writeSlot, quorums writeQuorums, groups []zoneGroup) (shortfall, outcome) {
	level, need := "W", writeQuorums{w: 1}
	if groups != nil && p.route.zones.ownersOnly {
		level, need = "PW", writeQuorums{pw: 1}
	}
	short, inZones := tallyZones(groups, level, func(owner int) outcome { return p.voteOf(slots, owner, need) })
	t := p.tallyPlacement(slots, quorums)
	result := inZones.and(t.outcome())
	if result == quorumFailed && inZones != quorumFailed {
		short = t.failedQuorum()
	}
	return short, result
}

// voteOf returns the outcome of the quorums need for the slot of one owner.
func (p *putCore) voteOf(slots []writeSlot, owner int, need writeQuorums) outcome {
	i := slices.IndexFunc(slots, func(s writeSlot) bool { return s.owner == owner })
	t := p.tallyPlacement(slots[i:i+1], need)
	return t.outcome()
}

// hasVotesInFlight reports whether a slot that counts towards a quorum has a call in flight.
func (p *putCore) hasVotesInFlight() bool {
	for i, s := range p.slots {
		if p.route.hasVote(i) && (s.primary == ackPending || s.pendingHints > 0 || s.nextHint == ackPending) {
			return true
		}
	}
	return false
}

// nextFallback returns the index in route.allFallbacks of the next fallback node for a slot, if there is one. That is another
// node that is up and that no slot has used, because each fallback node fills at most one slot.
func (p *putCore) nextFallback(slot int) (next int, ok bool) {
	next, ok = p.nextUnusedFallback(slot)
	return next, ok && p.route.mayUseFallback(slot)
}

func (p *putCore) nextUnusedFallback(slot int) (next int, ok bool) {
	route, owner := &p.route, p.slots[slot].owner
	for i := range p.slots {
		if s := &p.slots[i]; route.sharesFallbacks(s.owner, owner) {
			next = max(next, int(s.fallbacksUsed))
		}
	}
	i := slices.IndexFunc(route.allFallbacks()[next:], func(m int) bool {
		return m != route.view.Self && route.isUp(m) && route.sharesFallbacks(m, owner)
	})
	return next + i, i >= 0
}

// tallyPlacement tallies the slots of one placement. All slots are open until the dot is assigned.
// Hints are ignored unless the put is sloppy.
//
//	owner            fallback       the slot counts as
//	acknowledged     any            an ack by a primary
//	pending and up   acknowledged   an ack by a fallback, which the owner may still take over
//	any other        acknowledged   an ack by a fallback
//	pending and up   any other      open
//	any other        pending        open, but only a fallback can fill it
//	any other        any other      failed
func (p *putCore) tallyPlacement(slots []writeSlot, quorums writeQuorums) writeTally {
	t := writeTally{slots: len(slots), quorums: quorums}
	if !p.dotAssigned {
		return t
	}
	for i := range slots {
		s := &slots[i]
		awaitsOwner := s.primary == ackPending && !s.down
		durable := s.hintDurable
		switch {
		case s.primary == ackReceived:
			t.acks++
			durable = s.ownerDurable // the receipt now counts the owner instead of its fallback
		case s.hinted && p.sloppy:
			t.acks++
			t.fallbacks++
			if awaitsOwner {
				t.awaitedOwners++
			}
		case awaitsOwner:
			continue
		case s.pendingHints > 0 && p.sloppy:
			t.openFallbackOnly++
			continue
		default:
			t.failed++
			continue
		}
		if durable {
			t.durable++
		}
	}
	return t
}

// sendToOwners appends the calls that send the object to the other owners. It leaves out an owner
// that is down if a hint counts just as well.
//
// It also skips an overloaded owner if the quorums allow it, and sends no hint for that owner. The
// owner would soon refuse the write, and a hint would add to the cluster's load. Anti-entropy
// repairs the owner later, as after any missed write. If other replicas fail, sendToSkippedOwners
// contacts the owner after all.
func (p *putCore) sendToOwners(calls []putCall, now time.Duration) []putCall {
	for i := range p.slots {
		s := &p.slots[i]
		s.lastSentAt, s.lastMember = now, s.owner
		if i == p.localSlot {
			s.lastMember = p.route.view.Self // the local replica already has this call, possibly as a hint
		}
		s.down = !p.route.isUp(s.owner)
		// The local slot already has the object. sendToFallbacks handles an owner that is down,
		// unless hints do not satisfy the quorums, as with PW or a strict quorum. In that case the
		// owner is contacted anyway, because gossip may be wrong.
		if i == p.localSlot || s.primary == ackFailed || s.down && p.sloppy && p.quorums.pw == 0 {
			continue
		}
		// admit has counted the overloaded owners, and has checked that the quorums do not need
		// them.
		if p.ownersToSkip > 0 && p.route.isOverloaded(s.owner) {
			p.ownersToSkip--
			s.primary, s.noMoreHints, s.skipped = ackFailed, true, true
			continue
		}
		if !p.route.hasVote(i) && p.route.isOverloaded(s.owner) {
			s.primary, s.noMoreHints = ackFailed, true // A local put never needs an owner in another zone.
			continue
		}
		s.primary = ackPending
		calls = append(calls, putCall{slot: i, member: s.owner, at: now})
	}
	return calls
}

// sendToFallbacks appends a hint for each unfilled slot whose owner or latest fallback node has
// failed, is down or is unresponsive. If no fallback node is left, it contacts an owner that was
// left out because it is down, or reports a failed owner to Config.Missed. Finally it adds the
// calls of sendToSkippedOwners and hintNextOwners.
//
// For example, n1 coordinates, the other owners are n2 and n3, and the fallback nodes are n4 and
// n5:
//
//	n2 refuses                       n4 is sent a hint immediately
//	n2 is unresponsive for 250 ms    n4 is sent a hint, and the first ack fills the slot
//	n4 refuses or is unresponsive    n5 is sent a hint
//	n2, n4 and n5 have all failed    Config.Missed is called for n2
func (p *putCore) sendToFallbacks(calls []putCall, now time.Duration) []putCall {
	for i := range p.slots {
		s := &p.slots[i]
		if !s.isUnfilled() {
			continue
		}
		// If no call is expected to fill the slot, there is no reason to wait.
		nothingPending := s.pendingHints == 0 && (s.primary == ackFailed || s.primary == ackUnsent || s.down && p.sloppy)
		if !nothingPending && now < p.unresponsiveAt(s, now) {
			continue
		}
		// Find the next fallback node, unless the slot takes no more hints or background
		// replication has stopped.
		switch next, hasFallback := p.nextFallback(i); {
		case hasFallback && !s.noMoreHints && now < p.followUpDeadline:
			s.fallbacksUsed = int16(next + 1)
			s.pendingHints++
			s.lastSentAt, s.lastMember = now, p.route.allFallbacks()[next]
			calls = append(calls, putCall{slot: i, member: s.lastMember, hint: true, at: now})
		case s.primary == ackUnsent:
			// No fallback node is left, so contact the owner after all. Gossip may be wrong about
			// it.
			s.primary = ackPending
			calls = append(calls, putCall{slot: i, member: s.owner, at: now})
		case s.primary == ackFailed && s.pendingHints == 0 && !s.missedReported && !p.localDone:
			// Defer the report until the local commit. An anti-entropy session that started now
			// would find that neither replica has the write.
			p.missedDeferred = true
		case s.primary == ackFailed && s.pendingHints == 0 && !s.missedReported:
			// Neither the owner nor a fallback node has the write, so anti-entropy must deliver it.
			s.missedReported = true
			calls = append(calls, putCall{slot: i, member: noMember})
		}
	}
	return p.hintNextOwners(p.sendToSkippedOwners(calls, now), now)
}

// sendToSkippedOwners appends calls to the overloaded owners that sendToOwners skipped, as far as
// the quorums now need them because other replicas have failed or are unresponsive. It runs after
// sendToFallbacks has replaced the unresponsive members for which fallback nodes were left.
func (p *putCore) sendToSkippedOwners(calls []putCall, now time.Duration) []putCall {
	if p.responded || !p.hasSkippedOwners() {
		return calls
	}
	// Tally a copy of the slots that assumes that the unresponsive members will never reply.
	slots := slices.Clone(p.slots)
	for i := range slots {
		s := &slots[i]
		unresponsive := now >= p.unresponsiveAt(s, now)
		// An owner for which a hint was sent has already failed or is unresponsive.
		s.down = s.down || unresponsive || s.hinted || s.pendingHints > 0
		if unresponsive {
			s.pendingHints = 0
		}
	}
	for i := range slots {
		// Recount for each slot, because the owner that was just added may be enough, and the
		// others then stay skipped.
		if _, result := p.countVotes(slots); !slots[i].skipped || result != quorumFailed {
			continue
		}
		s := &p.slots[i]
		s.primary, s.noMoreHints, s.skipped = ackPending, false, false
		s.lastSentAt, s.lastMember = now, s.owner
		slots[i] = *s
		calls = append(calls, putCall{slot: i, member: s.owner, at: now})
	}
	return calls
}

// hasSkippedOwners reports whether any overloaded owner is still being skipped.
func (p *putCore) hasSkippedOwners() bool {
	return slices.ContainsFunc(p.slots, func(s writeSlot) bool { return s.skipped })
}

// countReplicaCalls returns how many of calls go to a replica. The other entries only report an
// owner to Config.Missed.
func countReplicaCalls(calls []putCall) (n int) {
	for _, call := range calls {
		if call.member != noMember {
			n++
		}
	}
	return n
}
