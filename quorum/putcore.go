package quorum

import (
	"slices"
	"time"
)

// putCore decides a put that this node mints: who gets the object, who gets a hint in the place of an owner, and when
// the put has its answer. It has no lock, no clock and no goroutine. Each event (mint, vote, tick) changes it and
// returns calls to make and a putStep, which [put] carries out.
//
// An example with W=2. The owners are n1, n2 and n3, this node is n1, and n4 is a fallback:
//
//	  0 ms   begin   n1's store is asked to mint
//	  1 ms   mint    the object goes to n2 and n3 while n1 syncs
//	  3 ms   vote    n1 has it: 1 of 2
//	  4 ms   vote    n3 has it: 2 of 2, and the client has its answer
//	251 ms   tick    n2 has been silent: n4 gets a hint for it
//	254 ms   vote    n4 has the hint: no call is under way but that to n2
//	 later   vote    the time of the call to n2 is up: the put ends
type putCore struct {
	route     route
	peers     []*peer // of the view's members
	levels    writeLevels
	sloppy    bool
	timeout   time.Duration
	deadline  time.Duration // as all times here, on the peers' clock
	hintAfter time.Duration // for how long a silent owner is waited for alone
	followUp  time.Duration // for how long missing copies are pursued after the mint
	minter    int           // the slot that this node's mint is for
	without   int           // how many owners that are behind askOwners is to leave out

	slots     []slot // of route.writeTo()
	fallback  int    // route.fallbacks[:fallback] have been asked or passed over
	minted    bool
	early     bool          // the timer fired before the mint, so mint has to set it again
	localDone bool          // this node's replica has answered: what it stored is there to be compared
	untold    bool          // an owner lacks the write, and Config.Missed is told once localDone is set
	out       int           // replica calls that have not come back
	until     time.Duration // when what follows the answer ends
	answerBy  time.Duration // the deadline; earlier once a level is out of reach
	answered  bool
	causes    []error

	room [3]slot // of slots for the usual N
}

// putStep is what follows from an event.
type putStep struct {
	progress
	err     error // of the answer
	receipt Receipt
}

// begin opens a slot for each owner. wake is when the put first looks for members that are silent; without fallbacks
// that is its deadline.
func (p *putCore) begin(now time.Duration) (wake time.Duration) {
	// The mint is a call as well.
	p.out, p.answerBy = 1, p.deadline
	p.slots = p.room[:0]
	for _, owner := range p.route.writeTo() {
		s := slot{owner: owner}
		if p.route.dead(owner) {
			// It is not asked, and needs to be told of nothing. A fallback may take the hint.
			s.primary, s.missed = refused, true
			p.causes = append(p.causes, errDead)
		}
		p.slots = append(p.slots, s)
	}
	if s := &p.slots[p.minter]; p.mintsHint() {
		s.hints = 1
	} else {
		s.primary = asked
	}
	// Once the object is out, an owner may be silent after hintAfter. The timer is set for that
	// now, as the mint itself does not set it.
	if len(p.route.fallbacks) > 0 || p.mayHintLocally() {
		return now + p.hintAfter
	}
	return p.deadline
}

// mintsHint reports whether this node mints in the place of an owner.
func (p *putCore) mintsHint() bool { return p.slots[p.minter].owner != p.route.view.Self }

// mint takes the news that the object exists: it goes to the other owners, or to fallbacks.
func (p *putCore) mint(room []delivery, now time.Duration) (calls []delivery, wake time.Duration) {
	p.minted = true
	// A request with a timeout of one second pursues missing copies for ten seconds all the same.
	p.until = max(p.deadline+budgetSlack, now+p.followUp)
	// Fallbacks for owners that are away are asked at once, together with the other
	// owners.
	calls = p.askFallbacks(p.askOwners(room, now), now)
	p.out += calling(calls)
	if p.early {
		wake = p.wake(now)
	}
	return calls, wake
}

// mintRefused takes the news that this node's replica does not mint. late: the put had its answer before.
func (p *putCore) mintRefused() (late bool) {
	late = p.answered
	p.out--
	// The put is over here. If another node can take it, a forward goes on with it.
	p.answered = true
	return late
}

// vote takes an answer for a slot, early or late, of its owner or of a fallback.
func (p *putCore) vote(room []delivery, d delivery, w WriteReply, now time.Duration) ([]delivery, putStep) {
	// An answer after the client's is counted apart, and changes the slots all the same: whether an
	// owner needs a hint depends on it.
	s := putStep{}
	s.late = p.answered
	p.out--
	if d.local {
		p.slots[d.slot].answerLocalHint(w)
	} else {
		p.slots[d.slot].answer(d.hint, w)
	}
	needy := w.Err != nil // somebody else may have to take the object
	if needy {
		p.causes = append(p.causes, w.Err)
	}
	// This node's store has answered. Now askFallbacks may tell Config.Missed of owners that lack the write.
	if d.member == p.route.view.Self && d.slot == p.minter && !p.localDone {
		p.localDone = true
		needy = needy || p.untold
	}
	calls := room
	if needy {
		calls = p.askMore(room, now)
	}
	return calls, p.conclude(s, len(calls) > 0, now, false)
}

// tick takes the news that time has passed: somebody has been silent for long, or the answer is due.
func (p *putCore) tick(room []delivery, now time.Duration) ([]delivery, putStep) {
	// The timer fired just before the put ended.
	if p.answered && p.out == 0 {
		return nil, putStep{}
	}
	p.early = !p.minted
	calls := p.askMore(room, now)
	return calls, p.conclude(putStep{}, len(calls) > 0, now, true)
}

// askMore asks fallbacks where one may be needed.
func (p *putCore) askMore(room []delivery, now time.Duration) []delivery {
	// There is no object yet that a fallback could take.
	if !p.minted {
		return room
	}
	calls := p.askFallbacks(room, now)
	p.out += calling(calls)
	return calls
}

// conclude completes a step: it answers if the votes decide, or at the last moment.
func (p *putCore) conclude(s putStep, asks bool, now time.Duration, timer bool) putStep {
	if !p.answered {
		// decide moves answerBy when a level comes out of reach, or into reach again. Then the
		// timer must follow.
		due := p.answerBy
		s.answered, s.err = p.decide(now, timer && now >= due)
		timer = timer || p.answerBy != due
	}
	if s.answered {
		p.answered = true
		s.receipt = p.receipt()
	}
	switch s.ended = p.answered && p.out == 0; {
	case s.ended:
		s.wake = never
	case timer || asks:
		// A vote that leads to no call makes nothing due earlier, and leaves the timer as it is. At
		// worst that wakes the put for nothing.
		s.wake = p.wake(now)
	}
	return s
}

// decide returns whether the put has its answer.
//
// err counts only with decided.
func (p *putCore) decide(now time.Duration, timeUp bool) (decided bool, err error) {
	t, result := p.tally(p.slots)
	switch result {
	case won:
		return true, nil
	case lost:
		if p.answerBy == p.deadline && now >= p.deadline {
			return true, ErrTimeout // replicas' budgets ended before the timer was served
		}
		// Nobody is left who could answer, or what was under way had its time.
		if p.out == 0 || timeUp {
			return true, p.unsatisfied(&t)
		}
		// Two of three have refused, say, and the third is on its way. The client is told "1/2"
		// rather than "0/2" if the answer waits for it a little.
		p.answerBy = min(p.answerBy, now+lostGrace)
		return false, nil
	}
	p.answerBy = p.deadline // an owner that was not waited for may have made up for what was lost
	return timeUp, ErrTimeout
}

func (p *putCore) unsatisfied(t *writeTally) *UnsatisfiedError {
	s := t.shortfall()
	return &UnsatisfiedError{
		Level: s.level, Got: s.got, Want: s.want,
		Written: p.minted, Receipt: p.receipt(), Causes: slices.Clone(p.causes),
	}
}

// receipt says what was met among the owners that reads ask.
func (p *putCore) receipt() Receipt {
	t := p.countOf(p.slots[:len(p.route.owners)], p.levels)
	return p.route.receipt(t.receipt())
}

// wake returns when the put has something to do though nobody answers; 0 if never.
func (p *putCore) wake(now time.Duration) (at time.Duration) {
	if !p.answered {
		at = p.answerBy
	}
	if !p.minted || now >= p.until {
		return at
	}
	// A silent member is worth a wake only if something can be done then: ask a fallback, recall an
	// owner that was spared, keep a hint here, or ask an owner that was passed over.
	fallbackLeft := p.route.nextFallback(p.fallback, p.route.view.Self) < len(p.route.fallbacks)
	spared := !p.answered && p.spares() || p.mayHintLocally()
	for i := range p.slots {
		s, left := &p.slots[i], fallbackLeft && p.route.mayUseFallback(i)
		if !s.lacking() || s.closed || !left && !spared && s.primary != unasked {
			continue
		}
		t := p.silentAt(s, now)
		if t <= now && !left && s.primary != unasked {
			continue // recall has seen it
		}
		if t < p.until && (at == 0 || t < at) {
			at = t
		}
	}
	return at
}

// silentAt returns when whoever was asked for the slot last counts as silent. This node's own
// store does not: it says itself when it fails, and a hint would only add to its load.
func (p *putCore) silentAt(s *slot, now time.Duration) time.Duration {
	if s.last == p.route.view.Self {
		return p.until
	}
	// An owner that lives but acknowledges nothing must not take all the time of the request: a
	// fallback needs some of it.
	heard := p.route.heard(s.last, now)
	return min(p.peers[s.last].silentAt(s.since, p.hintAfter, heard, now), s.since+max(p.hintAfter, p.timeout/2))
}
