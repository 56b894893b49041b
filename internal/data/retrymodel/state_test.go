package retrymodel

import "math/bits"

const (
	owners   = 3
	majority = 2
	fallback = owners // the index of the fallback node
)

// dots is a set of writes. A later write has a higher bit.
type dots uint8

func (d dots) count() int { return bits.OnesCount8(uint8(d)) }

// era is the model's time. It advances only at the moments that a rule compares: the time in an id, and each claim.
type era uint8

const (
	never       era = 0
	periodStart era = 1
	idTime      era = 2 // the time in a timed id, less the margin for clocks
	lastEra     era = 4
)

// laws is a set of laws.
type laws uint8

const (
	// noRepeat says that no node applies the write to a record whose history has a copy, even if that copy was reaped.
	noRepeat laws = 1 << iota
	// noCopyAfterQuorum says that an attempt adds no copy if a majority of the owners had one when it arrived.
	noCopyAfterQuorum
	// countsOnce says that some node has found the duplicate when the owners converge on two copies.
	countsOnce
	// sparesLaterWrites says that no node applies a copy to a record with a write that has followed another copy. Without a
	// context, the copy would replace or remove that write.
	sparesLaterWrites
	// firstIsAccepted says that a healthy cluster applies the first attempt.
	firstIsAccepted
	// firstIsFast says that a healthy cluster adds no read to the first attempt.
	firstIsFast
)

type node struct {
	record     dots  // the history that the record's clock covers
	remembered dots  // the writes whose ids the node knows apart from the key
	doubtedAt  era   // the last restart, eviction or gap
	reapedAt   era   // the last reaping round that this disk has seen
	claims     uint8 // one bit for the era of each claim
	waiting    attempt
}

type state struct {
	nodes    [owners + 1]node
	inFlight dots // a replicated record, which may arrive late, repeatedly and anywhere

	now          era
	writesBefore [lastEra + 1]uint8
	writes       uint8
	faults       uint8
	reapedAt     era
	pinned       dots // the key keeps these ids in addition to its latest ones

	// Only the laws and the bounds use the remaining fields.
	copies           dots
	hasReapedCopy    bool
	hasAttempt       bool
	hasFirstAttempt  bool
	isDuplicateFound bool
	broken           laws
}

// model is a design, together with the histories in which it is checked.
type model struct {
	rules  rules
	id     idKind
	events events
	laws   laws
	bounds
}

type bounds struct {
	keptIDs   int // by the key itself
	maxWrites uint8
	maxFaults uint8
}

func (m *model) follows(r rules) bool { return m.rules&r != 0 }
func (m *model) allows(e events) bool { return m.events&e != 0 }

func (s *state) advanceTime() {
	s.now++
	s.writesBefore[s.now] = s.writes
}

// shown returns the writes whose ids a record itself still has.
func (m *model) shown(s *state, record dots) dots {
	latest := record
	for latest.count() > m.keptIDs {
		latest &= latest - 1
	}
	return latest | record&s.pinned
}

// remember adds ids to a node's memory. Only the design with logged gaps depends on the ids of other writes.
func (m *model) remember(s *state, at int, ids dots) {
	if !m.follows(logsGaps) {
		ids &= s.copies
	}
	s.nodes[at].remembered |= ids
}

// merge adds a record to a node's own. A silent merge bypasses the node's memory, as the context of a put does.
func (m *model) merge(s *state, at int, record dots, isSilent bool) {
	n := &s.nodes[at]
	gained := record &^ n.record
	if gained == 0 {
		return
	}

	// Only the key has the operation that a cancellation must undo, so it must still show one of the two copies.
	shownCopies := (m.shown(s, n.record) | m.shown(s, record)) & s.copies
	n.record |= record
	knownCopies := shownCopies | n.remembered&n.record&s.copies
	if shownCopies != 0 && knownCopies.count() > 1 {
		s.isDuplicateFound = true
	}

	seen, gapRule := m.shown(s, record), marksGaps
	if isSilent {
		seen, gapRule = 0, marksSilentGaps
	}
	m.remember(s, at, seen)
	if gained&^seen != 0 && m.follows(gapRule) {
		n.doubtedAt = s.now
	}
}

// write assigns the next dot at a node.
func (m *model) write(s *state, at int, isCopy bool) dots {
	dot := dots(1) << s.writes
	s.writes++
	if isCopy {
		s.copies |= dot
	}

	s.nodes[at].record |= dot
	m.remember(s, at, dot)
	return dot
}

// loseMemory empties a node's volatile memory. The node notices the loss only if the design has the given rule.
func (m *model) loseMemory(s *state, at int, rule rules) {
	if !m.follows(logsIDs) {
		s.nodes[at].remembered = 0
	}
	if m.follows(rule) {
		s.nodes[at].doubtedAt = s.now
	}
}

func (s *state) isOnMajority(has func(n *node) bool) bool {
	count := 0
	for i := range owners {
		if has(&s.nodes[i]) {
			count++
		}
	}
	return count >= majority
}

func (s *state) hasWaitingAttempt() bool {
	for i := range s.nodes {
		if s.nodes[i].waiting.isWaiting {
			return true
		}
	}
	return false
}

func (s *state) hasConverged() bool {
	areEqual := s.nodes[0].record == s.nodes[1].record && s.nodes[1].record == s.nodes[2].record
	return areEqual && s.nodes[fallback].record == 0 && s.inFlight == 0 && !s.hasWaitingAttempt()
}

// isHealthy reports whether all repairs have finished, whatever has failed before.
func (m *model) isHealthy(s *state) bool {
	for i := range owners {
		for _, other := range s.nodes {
			if m.follows(logsGaps) && other.remembered&^s.nodes[i].remembered != 0 {
				return false
			}
		}
	}
	return s.hasConverged()
}

// finishStep releases the ids that a majority has logged, and checks countsOnce.
func (m *model) finishStep(s *state) {
	for rest := s.pinned; rest != 0 && m.follows(pinsUntilLogged); rest &= rest - 1 {
		dot := rest & -rest
		if s.isOnMajority(func(n *node) bool { return n.remembered&dot != 0 }) {
			s.pinned &^= dot
		}
	}

	hasTwoCopies := (s.nodes[0].record & s.copies).count() > 1
	if hasTwoCopies && !s.isDuplicateFound && s.hasConverged() {
		s.broken |= countsOnce
	}
}
