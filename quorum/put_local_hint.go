package quorum

import (
	"slices"
	"time"
)

// During a membership change, a write needs its quorums among both the current and the next owners.
// Rebalancing can take hours, and if a member is down, the second quorum could fail a write that
// would succeed without the change. For example, n3 is leaving a cluster of three and n1 is down.
// n2 and n3 are a quorum of the current owners, but the next owners are n1 and n2.
//
// For a sloppy write in that stage, this node therefore stores a local hint for each unavailable
// next owner that the second quorum needs. Such a hint does not count among the current owners, so
// the write is still on W distinct nodes. Hinted handoff later delivers the hint to the next owner.
// PW requires real owners in both placements.

// mayHintLocally reports whether a local hint could still help the write reach its quorums among
// the next owners. It cannot help with LevelEachQuorum, which needs its copies in the owners' zones.
func (p *putCore) mayHintLocally() bool {
	groups, _ := p.route.zoneGroups()
	return groups == nil && p.route.other != nil && p.route.other.isNext && p.sloppy && !p.responded
}

// hintLocally appends calls that store hints on this node for next owners that have failed, are
// down or are unresponsive, and marks those hints as pending. It appends only as many as the write
// needs to reach its quorums among the next owners, and none unless mayHintLocally is true.
func (p *putCore) hintLocally(calls []putCall, now time.Duration) []putCall {
	if !p.mayHintLocally() {
		return calls
	}
	other, self := p.route.other, p.route.view.Self
	dispensable := len(other.owners) - max(other.quorums.w, other.quorums.dw, other.quorums.nodeConfirms)
	var candidates []int
	for i := range p.slots {
		s := &p.slots[i]
		if !slices.Contains(other.owners, s.owner) || !p.isStalled(s, now) || s.localHint == ackPending || s.localHint == ackReceived {
			continue
		}
		// Skip localSlot, because the local store has already failed that slot.
		if dispensable--; s.localHint == ackUnsent && !s.noMoreHints && s.owner != self && i != p.localSlot {
			candidates = append(candidates, i)
		}
	}
	for _, i := range candidates[:min(len(candidates), max(0, -dispensable))] {
		p.slots[i].localHint = ackPending
		calls = append(calls, putCall{slot: i, member: self, hint: true, local: true, at: now})
	}
	return calls
}

// isStalled reports whether the slot is unfilled and no node is expected to fill it, because all
// contacted nodes have failed, are down or are unresponsive.
func (p *putCore) isStalled(s *writeSlot, now time.Duration) bool {
	return s.isUnfilled() && (s.pendingHints == 0 && (s.primary == ackFailed || s.down) || now >= p.unresponsiveAt(s, now))
}

// recordLocalHintReply records the local store's reply to a hint from hintLocally.
func (s *writeSlot) recordLocalHintReply(w WriteReply) {
	if s.localHint = ackFailed; w.Err == nil {
		s.localHint = ackReceived
	}
}

// withLocalHint returns a copy of the slot in which the local hint counts like a hint on a fallback
// node. The other placement tallies this copy.
func (s writeSlot) withLocalHint() writeSlot {
	switch s.localHint {
	case ackPending:
		s.pendingHints++
	case ackReceived:
		s.hinted = true
	}
	return s
}
