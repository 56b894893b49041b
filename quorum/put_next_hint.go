package quorum

import (
	"slices"
	"time"

	"cartwheel/ring"
)

// During a membership change, a write needs its quorums among both the current and the next owners.
// Rebalancing can take hours, and if a member is down, the second quorum could fail a write that
// would succeed without the change. For example, n3 is leaving a cluster of three and n1 is down.
// n2 and n3 are a quorum of the current owners, but the next owners are n1 and n2.
//
// A sloppy write that has met its first quorum therefore stores a hint for each unavailable next owner
// that the second quorum needs. Such a next hint counts only among the next owners, and not for PW.
//
// Each next hint goes to another node that has voted only among the current owners, which is n3 here.
// If n2 stored it instead, a list after the switch would miss the write as soon as n2 alone was down.
//
// Those nodes are too few if the change raises the quorum. This node then stores the remaining hints
// itself, provided that the change does not end before their delivery, or that this node retires with
// its zone, in which case lists fail without it. The last resort is a fallback node.

// mayHintNextOwners reports whether a next hint could still help the write reach its quorums. It cannot
// help with LevelEachQuorum, which needs its copies in the owners' zones.
func (p *putCore) mayHintNextOwners() bool {
	groups, _ := p.route.zoneGroups()
	return groups == nil && p.route.other != nil && p.route.other.isNext && p.sloppy && !p.responded
}

// countCurrentVotes returns the outcome among the current owners, for a put that may hint next owners.
func (p *putCore) countCurrentVotes() outcome {
	tally := p.tallyPlacement(p.slots[:len(p.route.owners)], p.quorums)
	return tally.outcome()
}

// lacksOnlyNextOwners reports whether a put that may hint next owners has met its quorums among the current owners.
func (p *putCore) lacksOnlyNextOwners() bool {
	return p.mayHintNextOwners() && p.countCurrentVotes() == quorumMet
}

// hintNextOwners appends as many next hints as the write needs, and marks them as pending.
func (p *putCore) hintNextOwners(calls []putCall, now time.Duration) []putCall {
	if !p.lacksOnlyNextOwners() {
		return calls
	}

	other := p.route.other
	stalled := p.findStalledNextOwners(now)
	missing := other.quorums.copies() - (len(other.owners) - len(stalled))

	// The members that gain the key come last, and are the ones whose hints a change awaits.
	for _, i := range slices.Backward(stalled) {
		if missing <= 0 {
			break
		}

		if holder, hasHolder := p.takeHolder(i); hasHolder {
			missing--
			p.slots[i].nextHint = ackPending
			calls = append(calls, putCall{slot: i, member: holder, hint: true, isNextHint: true, at: now})
		}
	}
	return calls
}

// findStalledNextOwners returns the slots for which no node is expected to vote among the next owners,
// because all contacted nodes have failed, are down or are unresponsive.
func (p *putCore) findStalledNextOwners(now time.Duration) (stalled []int) {
	for i := range p.slots {
		s := &p.slots[i]
		hasNextHint := s.nextHint == ackPending || s.nextHint == ackReceived
		if hasNextHint || s.primary == ackReceived || !p.isNextOwner(s.owner) {
			continue
		}

		hasFailed := s.pendingHints == 0 && (s.primary == ackFailed || s.down)
		isStalled := !s.hinted && (hasFailed || now >= p.unresponsiveAt(s, now))
		if isStalled || p.hasHintOnNextOwner(s) {
			stalled = append(stalled, i)
		}
	}
	return stalled
}

// takeHolder chooses the node that stores the next hint of a slot, if any is left.
func (p *putCore) takeHolder(slot int) (holder int, hasHolder bool) {
	for i := range p.route.owners {
		s := &p.slots[i]
		isSpare := !s.isUnfilled() && !s.holdsNextHint && !p.isNextOwner(s.owner) && !p.isNextOwner(s.voter())
		if isSpare {
			s.holdsNextHint = true
			return s.voter(), true
		}
	}

	view, owner := p.route.view, p.slots[slot].owner
	isQuorumRaised := p.ownNextHints < p.route.other.quorums.copies()-p.quorums.copies()
	hasFailedLocally := owner == view.Self || slot == p.localSlot
	isZoneRetiring := p.route.localZone() != "" && p.route.other.zone == "" && view.Ring.Members()[view.Self].Status == ring.StatusLeaving
	if isQuorumRaised && !hasFailedLocally && (isZoneRetiring || view.Ring.AwaitsHintsFor(owner)) {
		p.ownNextHints++
		return view.Self, true
	}
	return p.takeFallbackHolder(slot)
}

// takeFallbackHolder returns an unused fallback node that responds, and has no vote of its own.
func (p *putCore) takeFallbackHolder(slot int) (holder int, hasHolder bool) {
	for {
		next, isLeft := p.nextUnusedFallback(slot)
		if !isLeft {
			return noMember, false
		}
		p.slots[slot].fallbacksUsed = int16(next + 1)

		holder = p.route.allFallbacks()[next]
		if !p.isNextOwner(holder) && !p.route.isFailing(holder) {
			return holder, true
		}
	}
}

func (p *putCore) isNextOwner(member int) bool {
	return slices.Contains(p.route.other.owners, member)
}

// hasHintOnNextOwner reports whether the slot's fallback node has a vote of its own among the next owners.
func (p *putCore) hasHintOnNextOwner(s *writeSlot) bool {
	return s.hinted && p.isNextOwner(s.hintHolder)
}

// inOtherPlacement returns a slot as the other placement tallies it. A next hint counts there like a
// hint on a fallback node, and a next owner cannot be a fallback node as well.
func (p *putCore) inOtherPlacement(s writeSlot) writeSlot {
	s.hinted = s.hinted && !p.hasHintOnNextOwner(&s) || s.nextHint == ackReceived
	if s.nextHint == ackPending {
		s.pendingHints++
	}
	return s
}

// recordNextHintReply records the reply to a call of hintNextOwners.
func (s *writeSlot) recordNextHintReply(w WriteReply) {
	s.nextHint = ackReceived
	if w.Err != nil {
		s.nextHint = ackFailed
	}
}

// voter returns the node that has filled the slot.
func (s *writeSlot) voter() int {
	if s.primary == ackReceived {
		return s.owner
	}
	return s.hintHolder
}

// copies returns the number of slots that a write must fill.
func (q writeQuorums) copies() int { return max(q.w, q.dw, q.nodeConfirms) }
