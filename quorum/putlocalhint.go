package quorum

import (
	"slices"
	"time"
)

// While owners change, a write needs its quorum among the present owners and among the next ones.
// Copying can take hours, and if a member is down, the second quorum could make a write fail that the
// ring would accept without the change. For example, n3 is leaving a cluster of three and n1 is down.
// n2 and n3 are a quorum of the present owners, but the next owners are n1 and n2.
//
// So for a sloppy write in that stage, this node keeps a hint for each next owner that the second
// quorum cannot do without. The hint does not count among the present owners. The write is therefore
// still on W distinct nodes, and hinted handoff brings it to the next owner. PW needs real owners in
// both placements.

// mayHintLocally reports whether a hint on this node could still help the write.
func (p *putCore) mayHintLocally() bool {
	return p.route.other != nil && p.route.other.isNext && p.sloppy && !p.answered
}

// hintLocally adds the calls for the hints that the other placement needs now.
func (p *putCore) hintLocally(calls []delivery, now time.Duration) []delivery {
	if !p.mayHintLocally() {
		return calls
	}
	other, self := p.route.other, p.route.view.Self
	dispensable := len(other.owners) - max(other.levels.w, other.levels.dw, other.levels.confirms)
	var candidates []int
	for i := range p.slots {
		s := &p.slots[i]
		if !slices.Contains(other.owners, s.owner) || !p.stalled(s, now) || s.localHint == asked || s.localHint == acked {
			continue
		}
		// The minter's slot has failed on this very store.
		if dispensable--; s.localHint == unasked && !s.closed && s.owner != self && i != p.minter {
			candidates = append(candidates, i)
		}
	}
	for _, i := range candidates[:min(len(candidates), max(0, -dispensable))] {
		p.slots[i].localHint = asked
		calls = append(calls, delivery{slot: i, member: self, hint: true, local: true, at: now})
	}
	return calls
}

// stalled reports whether no node is expected to fill the slot.
func (p *putCore) stalled(s *slot, now time.Duration) bool {
	return s.lacking() && (s.hints == 0 && (s.primary == refused || s.away) || now >= p.silentAt(s, now))
}

// answerLocalHint takes the response of this node's store to a hint of hintLocally.
func (s *slot) answerLocalHint(w WriteReply) {
	if s.localHint = refused; w.Err == nil {
		s.localHint = acked
	}
}

// withLocalHint returns the slot as the other placement counts it.
func (s slot) withLocalHint() slot {
	switch s.localHint {
	case asked:
		s.hints++
	case acked:
		s.hinted = true
	}
	return s
}
