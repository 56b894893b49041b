package retrymodel

// events is the set of things that may happen, in addition to writes, attempts and replication between the owners.
type events uint16

const (
	restarts      events = 1 << iota
	crashes              // A node replicates a copy, and crashes before its own commit.
	evictions            // A node's memory overflows.
	lateMessages         // A replicated record is delayed.
	silentMerges         // A record gains dots from a context, or from a repair that bypasses the memory.
	hints                // The fallback node stores writes, and delivers them to one owner.
	newDisks             // An owner loses its disk, or hands its place to a new node.
	reaping              // The owners drop the key.
	slowCommits          // Other things happen between the read and the commit of an attempt.
	lateAttempt1         // Attempt 1 arrives after a retry.
	earlierWrites        // The history starts before the time in the id.
	fastClock            // Attempts arrive before the time in the id.
	slowClock            // A first attempt must be accepted, however old its id looks.
	periodEnds           // The claims and logs expire.
)

// step describes a transition. The letters A and B in its text stand for nodes.
type step struct {
	text string
	a, b int
}

// stepper enumerates the successors of one state.
type stepper struct {
	*model
	from  state
	next  state
	visit func(*state, step)
}

// try passes the result of a change to visit, unless nothing has changed.
func (p *stepper) try(text string, a, b int, change func(s *state)) {
	p.next = p.from
	change(&p.next)
	if p.next != p.from {
		p.finishStep(&p.next)
		p.visit(&p.next, step{text, a, b})
	}
}

func (p *stepper) tryFault(kind events, text string, at int, change func(s *state)) {
	if p.allows(kind) && p.from.faults < p.maxFaults {
		p.try(text, at, 0, func(s *state) {
			s.faults++
			change(s)
		})
	}
}

func (m *model) start() state {
	s := state{now: periodStart}
	if m.id == timedID && !m.allows(earlierWrites|fastClock) {
		s.advanceTime()
	}
	return s
}

func (m *model) successors(from state, visit func(*state, step)) {
	p := &stepper{model: m, from: from, visit: visit}
	nodes := owners
	if m.allows(hints) {
		nodes++
	}

	for at := range nodes {
		p.writeAt(at)
		p.replicateFrom(at, nodes)
		p.failAt(at)
	}
	p.changeCluster()
}

func (p *stepper) writeAt(at int) {
	if p.from.writes == p.maxWrites {
		return
	}
	p.try("A stores another write", at, 0, func(s *state) { p.write(s, at, false) })

	if waiting := p.from.nodes[at].waiting; waiting.isWaiting {
		p.try("A commits the attempt", at, 0, func(s *state) {
			s.nodes[at].waiting = attempt{}
			if !p.commit(s, at, waiting) {
				s.release(waiting)
			}
		})
	}

	isTooEarly := p.id == timedID && p.from.now < idTime && !p.allows(fastClock)
	if isTooEarly || p.from.now == lastEra {
		return
	}
	if p.isNumbered() && !p.from.hasFirstAttempt && (!p.from.hasAttempt || p.allows(lateAttempt1)) {
		p.attemptAt(at, true, "attempt 1 at A")
	}
	p.attemptAt(at, false, "an attempt at A")
}

func (p *stepper) attemptAt(at int, isAttempt1 bool, text string) {
	reads := p.readsFirst(&p.from, &p.from.nodes[at], isAttempt1)
	mustAccept := p.mustAccept(&p.from, at, isAttempt1)
	choices := 1
	if reads {
		choices, text = owners, "an attempt at A asks the owners except B"
	}

	for unreached := range choices {
		arrive := func(s *state) (attempt, bool) {
			s.hasAttempt = true
			s.hasFirstAttempt = s.hasFirstAttempt || isAttempt1
			return p.begin(s, at, unreached, isAttempt1)
		}

		p.try(text, at, unreached, func(s *state) {
			a, proceeds := arrive(s)
			isApplied := proceeds && p.commit(s, at, a)
			if !isApplied {
				s.release(a)
			}

			if mustAccept && !isApplied {
				s.broken |= firstIsAccepted
			}
			if mustAccept && reads && !p.expectsRetry(isAttempt1) {
				s.broken |= firstIsFast
			}
		})

		if p.allows(slowCommits) && reads && !p.from.hasWaitingAttempt() {
			p.try("an attempt at A asks the owners except B, and waits", at, unreached, func(s *state) {
				if a, proceeds := arrive(s); proceeds {
					s.nodes[at].waiting = a
				}
			})
		}

		p.tryFault(crashes, "A replicates an attempt, and crashes before its commit", at, func(s *state) {
			if a, proceeds := arrive(s); proceeds && p.commit(s, at, a) {
				s.inFlight = s.nodes[at].record
			}
			s.nodes[at].record = p.from.nodes[at].record
			s.nodes[at].remembered = p.from.nodes[at].remembered
			p.restart(s, at)
		})
	}
}

func (p *stepper) replicateFrom(from, nodes int) {
	record := p.from.nodes[from].record
	for to := range nodes {
		p.try("B merges A", from, to, func(s *state) { p.merge(s, to, record, false) })
		if p.allows(silentMerges) {
			p.try("B gets the clock of A from a context", from, to, func(s *state) { p.merge(s, to, record, true) })
		}
		if p.follows(logsGaps) {
			p.try("B fetches the log of A", from, to, func(s *state) { p.remember(s, to, s.nodes[from].remembered) })
		}
		if from == fallback && to != fallback {
			p.try("A hands its hint to B", from, to, func(s *state) {
				p.merge(s, to, record, false)
				s.nodes[fallback].record = 0
			})
		}
	}

	if p.allows(lateMessages) && p.from.inFlight == 0 {
		p.try("A sends its record", from, 0, func(s *state) { s.inFlight = record })
	}
	p.try("the delayed record reaches A", from, 0, func(s *state) { p.merge(s, from, s.inFlight, false) })
}

func (m *model) restart(s *state, at int) {
	m.loseMemory(s, at, marksStart)
	s.nodes[at].waiting = attempt{}
}

func (p *stepper) failAt(at int) {
	p.tryFault(restarts, "A restarts", at, func(s *state) { p.restart(s, at) })
	p.tryFault(evictions, "A evicts its memory", at, func(s *state) { p.loseMemory(s, at, marksEviction) })
	if at == fallback {
		return
	}

	p.tryFault(newDisks, "A recovers on a new disk", at, func(s *state) { p.replace(s, at) })
	if p.allows(hints) && p.from.nodes[fallback].record == 0 {
		p.tryFault(newDisks, "a new node replaces A, which keeps its record as a hint", at, func(s *state) {
			s.nodes[fallback] = s.nodes[at]
			p.replace(s, at)
		})
	}
}

// replace puts an empty node in an owner's place, and lets it copy the other owners.
func (m *model) replace(s *state, at int) {
	s.nodes[at] = node{}
	m.restart(s, at)

	n := &s.nodes[at]
	for i := range owners {
		other := s.nodes[i]
		m.merge(s, at, other.record, false)
		if m.follows(logsIDs) {
			m.remember(s, at, other.remembered)
		}
		if m.follows(copiesClaims) {
			n.claims |= other.claims
		}
	}
}

func (p *stepper) changeCluster() {
	p.try("the delayed record is lost", 0, 0, func(s *state) { s.inFlight = 0 })
	p.try("the owners converge", 0, 0, func(s *state) {
		for _, pair := range [][2]int{{0, 1}, {0, 2}, {1, 0}, {2, 0}} {
			p.merge(s, pair[0], s.nodes[pair[1]].record, false)
		}
	})
	if p.id == timedID && p.from.now < idTime {
		p.try("the time in the id comes", 0, 0, (*state).advanceTime)
	}

	p.tryFault(periodEnds, "the period ends", 0, func(s *state) {
		for i := range s.nodes {
			s.nodes[i].claims, s.nodes[i].remembered = 0, 0
		}
	})

	// A reaping round needs equal records, no hints, and nothing in flight.
	if p.from.hasConverged() && p.from.nodes[0].record != 0 {
		p.tryFault(reaping, "the key is reaped", 0, p.reap)
	}
}

func (m *model) reap(s *state) {
	s.hasReapedCopy = s.hasReapedCopy || s.nodes[0].record&s.copies != 0
	s.reapedAt = s.now
	for i := range owners {
		s.nodes[i].record = 0
		if m.follows(notesReaping) {
			s.nodes[i].reapedAt = s.now
		}
	}
}
