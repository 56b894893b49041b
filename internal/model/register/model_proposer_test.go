package register

import (
	"math"
	"time"

	"cartwheel/vclock"
)

type phase uint8

const (
	notStarted phase = iota
	reading
	holding // a holder has read its own state, and its proposal waits in its store's queue
	preparing
	accepting
	backingOff
	ended
)

// run is the progress of an attempt.
type run struct {
	// seen is the state that a read counts votes for, or the highest state that a prepare or a holder has seen.
	seen     stateID
	decision decisionID // while accepting
	phase    phase
	tries    uint8
	ring     ringView
	round    uint8
	votes    set
	proposed bool
}

func (r *run) isActive() bool { return r.phase != notStarted && r.phase != ended }

// in returns the run in another phase, with only what outlasts a phase.
func (r run) in(p phase) run {
	return run{phase: p, tries: r.tries, ring: r.ring, proposed: r.proposed}
}

func (m *model) endRunsAt(w *world, n int) {
	for i := range m.attempts {
		if m.attempts[i].node == n && w.runs[i].isActive() {
			w.runs[i] = run{phase: ended}
		}
	}
}

// advanceAttempt emits the next steps of attempt i. A run may give up its try and start the next one at any time.
func (m *model) advanceAttempt(w *world, i int) {
	r := &w.runs[i]
	if r.phase != ended && r.tries <= m.attempts[i].repeats && m.mayStart(w, i) {
		for _, ring := range w.ringViews() {
			m.startTry(*w, i, ring)
		}
	}
	switch {
	case r.phase == reading:
		m.peek(w, i)
	case r.phase == holding:
		m.propose(*w, i, m.ballot(r.seen), m.ballot(r.seen))
	case r.phase == preparing && m.quorum(r.ring, jointPrepare).isMet[r.votes]:
		m.propose(*w, i, StartOfRound(uint64(r.round)), 0)
	case r.phase == preparing, r.phase == accepting:
		m.collect(w, i)
	}
}

func (m *model) mayStart(w *world, i int) bool {
	for j := range m.attempts {
		if m.attempts[i].after.has(j) && w.runs[j].phase == notStarted {
			return false
		}
	}
	return true
}

func (m *model) startTry(w world, i int, ring ringView) {
	at, r := &m.attempts[i], &w.runs[i]
	if r.phase == notStarted {
		m.updateHistory(&w, func(h *history) { h.begin(at.requests) })
	}
	r.tries, r.ring = r.tries+1, ring
	if *r = r.in(reading); at.node == anywhere || at.readsFirst {
		m.peek(&w, i)
	}
	if at.node == anywhere || !m.placements[ring].owners.has(at.node) || w.isRecovering(at.node) {
		return
	}
	// A node runs one round for a key at a time, so its earlier round has timed out. A proposal in the store's queue stays there.
	for j := range m.attempts {
		if other := &w.runs[j]; m.attempts[j].node == at.node && other.isActive() && other.phase != holding {
			*other = other.in(backingOff)
		}
	}
	r.seen = w.stores[at.node].state
	acceptor, own := m.load(&w.stores[at.node])
	if acceptor.CanSkipPrepare(own) {
		m.skipPrepare(w, i)
	}
	// The proposer picks the next round that it knows of, or one above all rounds, as it does after a refusal.
	lowest, highest := narrow(acceptor.PromiseFor(own)+1), w.highestRound()+1
	if m.startPrepare(w, i, lowest); highest > lowest {
		m.startPrepare(w, i, highest)
	}
}

func (m *model) skipPrepare(w world, i int) {
	r := &w.runs[i]
	if m.without == holderIsNoLeader && m.respondWithoutChange(w, i, r.seen, "%a answers from its own state %s", 0) {
		return
	}
	if r.phase = holding; m.slowStore {
		m.emit(&w, "%a holds the round, and queues a proposal on top of %s", i, 0, r.seen)
	} else {
		m.propose(w, i, m.ballot(r.seen), m.ballot(r.seen))
	}
}

func (m *model) startPrepare(w world, i int, round uint8) {
	r, n := &w.runs[i], m.attempts[i].node
	if r.phase, r.round = preparing, round; m.without == ownPromise {
		m.emit(&w, "%a prepares round %d, but its own store is busy", i, int(round), 0)
	}
	if m.prepare(&w, n, round) {
		r.votes = 1 << n
		m.emit(&w, "%a prepares round %d", i, int(round), 0)
	}
}

// propose has the proposer's own store accept the proposal, which is sent before that store has synced it.
func (m *model) propose(w world, i int, after, held Ballot) {
	r, n := &w.runs[i], m.attempts[i].node
	if m.without == refusalIsChosen && m.respondWithoutChange(w, i, r.seen, "%a answers from %s without a proposal", 0) {
		return
	}
	id := m.decide(decisionKey{attempt: i, base: r.seen, after: after, proposed: r.proposed})
	proposal, unsynced := m.decisions.values[id].proposal, w.stores[n]
	if !m.acceptOwn(&w, n, proposal, held) {
		return
	}
	w.send(proposal)
	*r = r.in(accepting)
	r.decision, r.votes, r.proposed = id, 1<<n, true
	m.emit(&w, "%a proposes %s", i, 0, proposal)
	if m.crashes && !w.crashed {
		w.crashed, w.stores[n] = true, unsynced
		m.restart(&w, n)
		m.emit(&w, "%a sends %s, and crashes before the sync", i, 0, proposal)
	}
}

// collect gets a promise or a vote from one more owner.
func (m *model) collect(w *world, i int) {
	for n := range m.nodes {
		if !(m.placements[w.runs[i].ring].owners &^ w.runs[i].votes).has(n) {
			continue
		}
		next := *w
		r := &next.runs[i]
		if r.votes |= 1 << n; r.phase == preparing {
			if m.prepare(&next, n, r.round) {
				if theirs := next.stores[n].state; m.ballot(theirs) > m.ballot(r.seen) {
					r.seen = theirs
				}
				m.emit(&next, "%a gets a promise from %n, which has %s", i, n, next.stores[n].state)
			}
		} else if d := &m.decisions.values[r.decision]; m.accept(&next, n, d.proposal) {
			if m.quorum(r.ring, jointAccept).isMet[r.votes] {
				m.respond(&next, i, d)
			}
			m.emit(&next, "%a gets the vote of %n for %s", i, n, d.proposal)
		}
	}
}

// peek asks one more owner during a read. To save states, a read keeps only the replies that agree with its first one. Any
// other reply that does not complete the read is treated as lost.
func (m *model) peek(w *world, i int) {
	r := &w.runs[i]
	var buffer [maxNodes]Vote
	earlier := buffer[:0]
	for n := range m.nodes {
		if b := m.ballot(r.seen); r.votes.has(n) {
			earlier = append(earlier, Vote{n, Replica{Ballot: b, Promised: b.Round()}})
		}
	}
	for n := range m.nodes {
		if !(m.placements[r.ring].owners &^ r.votes).has(n) || w.isRecovering(n) {
			continue
		}
		state := w.stores[n].state
		_, replica := m.load(&w.stores[n])
		if m.without == readNeedsClean {
			replica.Promised = replica.Ballot.Round()
		}
		if b := m.ballot(r.seen); m.without == readNeedsSameBallot && r.votes != 0 && replica.Ballot < b {
			state, replica = r.seen, Replica{Ballot: b, Promised: b.Round()}
		}
		if b, ok := m.quorum(r.ring, jointRead).Chosen(append(earlier, Vote{n, replica})); ok {
			if b != replica.Ballot {
				state = r.seen
			}
			m.respondWithoutChange(*w, i, state, "%a asks %n, and answers from %s", n)
		} else if replica.IsClean() && (r.votes == 0 || replica.Ballot == m.ballot(r.seen)) {
			next := *w
			next.runs[i].seen, next.runs[i].votes = state, r.votes|1<<n
			m.emit(&next, "%a finds %s at %n", i, n, state)
		}
	}
}

// respondWithoutChange responds from the given state if no request of the attempt would change it.
func (m *model) respondWithoutChange(w world, i int, state stateID, text string, node int) bool {
	d := &m.decisions.values[m.decide(decisionKey{attempt: i, base: state, proposed: w.runs[i].proposed, readOnly: true})]
	if d.ok {
		m.respond(&w, i, d)
		m.emit(&w, text, i, node, state)
	}
	return d.ok
}

func (m *model) respond(w *world, i int, d *decision) {
	at := &m.attempts[i]
	w.runs[i] = run{phase: ended}
	m.updateHistory(w, func(h *history) {
		for j, request := range at.requests {
			switch r := d.responses[j]; {
			case r.outcome == Forgotten:
			case at.superseded && r.outcome != Applied && m.without != earlierRefusalIsIgnored:
			default:
				h.end(request, r)
			}
		}
	})
}

// decision is what an attempt makes of a state. The search computes each decision once.
type decision struct {
	ok        bool // false if a read cannot answer the requests
	proposal  stateID
	responses [maxBatch]response
}

type decisionID uint16

type decisionKey struct {
	attempt            int
	base               stateID
	after              Ballot
	proposed, readOnly bool
}

// The clocks stand still at modelTime, or at lateTime for an attempt with a late clock. A value may expire in between.
var (
	modelTime  = floorEpoch
	expiryTime = modelTime.Add(time.Second)
	lateTime   = modelTime.Add(2 * time.Second)
)

func (m *model) decide(k decisionKey) decisionID {
	return m.decisions.id(k, func() (d decision) {
		at, base, now := &m.attempts[k.attempt], *m.state(k.base), modelTime
		if at.lateClock {
			now = lateTime
		}
		now = now.Add(at.age)

		var requests []*Request
		for _, r := range at.requests {
			request := m.request(r, at.retry, k.proposed)
			if at.timed {
				request.Since = request.Stamp - vclock.ClientClockMargin.Milliseconds()
				request.Stamp = now.UnixMilli()
			}
			requests = append(requests, request)
		}
		m.weaken(&base, requests, k.readOnly, now)
		if k.readOnly {
			for i, r := range requests {
				result, ok := base.ResultWithoutChange(r, now)
				if !ok {
					return decision{}
				}
				d.responses[i] = responseOf(result)
			}
			d.ok = true
			return d
		}
		size := TableSize
		if m.tinyTable {
			size = 1
		}
		next, results := base.next(k.after, requests, now, size)
		for i, result := range results {
			if m.without == batchIsSequential {
				_, alone := base.next(k.after+Ballot(i), requests[i:i+1], now, size)
				result = alone[0]
			}
			if m.without == versionPerWrite && result.Outcome == Applied {
				result.Version = next.Version
			}
			d.responses[i] = responseOf(result)
		}
		d.proposal = m.intern(next)
		return d
	})
}

// request returns one attempt of a request. Earlier requests have later stamps. That is the hardest case for request 0,
// because the stamps of other requests then never make the table doubt it.
func (m *model) request(i int, retry, proposed bool) *Request {
	r := &Request{Kind: Put, ID: vclock.RequestID{byte(i + 1)}, Stamp: modelTime.UnixMilli() - int64(i), Proposed: proposed}
	if retry {
		r.Since, r.MayBeRepeated = r.Stamp, true
	}
	r.Value.Body = []byte{byte(valueOfRequest(i))}
	switch m.requests[i] {
	case opGet:
		r.Kind = Get
	case opCreate:
		r.Conditions = []Condition{{Negated: true}}
	case opSwap:
		r.Conditions = []Condition{{Versions: []uint64{uint64(initialBallot)}}}
	case opDelete:
		r.Kind = Delete
	}
	return r
}

// weaken leaves out a rule of State by hiding the input on which the rule depends.
func (m *model) weaken(s *State, requests []*Request, readOnly bool, now time.Time) {
	switch m.without {
	case lookInTable:
		s.table.entries = nil
	case overtakenAttemptIsForgotten:
		s.table.leftRetryStamp = 0
	case versionProofNeedsTable:
		s.table.leftVersion = 0
	case expiryIsWrite:
		if readOnly && s.Value != nil && s.Value.HasExpired(now) {
			s.Value = nil
		}
	}
	for _, r := range requests {
		switch {
		case m.without == proposedIsForgotten && !readOnly, m.without == proposedNeedsRound && readOnly:
			r.Proposed = false
		case m.without == recordRefusal:
			r.MayBeRepeated = false
		case m.without == retryIsForgotten && r.Since != 0:
			r.Since = math.MaxInt64
		case m.without == sinceComesFromID && r.Since != 0:
			r.Since = r.Stamp - time.Minute.Milliseconds()
		case (m.without == oldRetryIsForgotten || m.without == oldRefusalIsUnknown) && r.Since != 0:
			r.Since = max(r.Since, now.Add(-entryLife).UnixMilli()+1)
		}
	}
}
