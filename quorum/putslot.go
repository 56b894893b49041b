package quorum

import (
	"slices"
	"time"
)

// vote is where a node's answer stands.
type vote uint8

const (
	unasked vote = iota
	asked
	acked
	refused
)

// slot is one owner of the key as a write sees it: the owner's own copy, and the hint that
// a fallback takes for it.
//
// The owner's side is primary:
//
//	unasked ──> asked ──> acked       unasked is an owner that is away: a fallback is asked first
//	              └─────> refused
//	refused ──> asked                 an owner that is behind begins as refused, and recall may ask it
//
// The fallbacks' side begins when the owner fails, is silent or is passed over. With n4 and n5 as
// fallbacks:
//
//	hints 1                           n4 was asked to take a hint
//	hints 0, hinted                   n4 has it
//	hints 0                           n4 has refused, and n5 is asked
type slot struct {
	owner     int           // member
	since     time.Duration // when somebody was last asked for it
	last      int           // the member asked then
	hints     int16         // fallbacks asked for a hint that have not answered
	primary   vote          // of the owner
	localHint vote          // of this node's store, for the other placement: see hintLocally
	hinted    bool          // a fallback has taken the hint
	away      bool          // the owner is away: nobody waits for it
	closed    bool          // no further fallback is asked: what was refused once would be again
	spared    bool          // the owner is behind, and was not asked as long as the others suffice; closed too
	missed    bool          // Config.Missed was told
	synced    bool          // the owner has it fsynced
	kept      bool          // a fallback has the hint fsynced
}

// lacking reports whether neither the owner nor a fallback has the write, as far as is known.
func (s *slot) lacking() bool { return s.primary != acked && !s.hinted }

// answer takes the answer of the owner or of a fallback.
func (s *slot) answer(hint bool, w WriteReply) {
	switch {
	case hint:
		s.hints--
		s.hinted = s.hinted || w.Err == nil
		s.kept = s.kept || w.Err == nil && w.Durable
	// An owner that acknowledges late is a primary all the same, also beside a hint.
	case w.Err == nil:
		s.primary, s.synced = acked, w.Durable
	default:
		s.primary = refused
	}
	// What is too large for one replica is too large for all.
	s.closed = s.closed || w.Err != nil && refusedEverywhere(w.Err)
}

// delivery is one call of a put, to be made once the lock is released: the object for the
// slot's owner, or as a hint for another member; or, to nobody, the news that the slot stays
// without.
type delivery struct {
	slot, member int
	hint         bool
	local        bool          // a hint that this node keeps for the other placement: see hintLocally
	at           time.Duration // when it was decided
}

const nobody = -1

// tally decides what the slots come to. While owners change, a write needs its levels in both placements: readers may
// ask either. t is the tally that decides, for the error.
//
// For example with W=2, n1 n2 n3 as owners and n1 n2 n4 as the next ones:
//
//	n1 and n2 have it   won
//	n1 and n3 have it   pending: a reader that asks n2 and n4 would miss the write
func (p *putCore) tally(slots []slot) (t writeTally, result outcome) {
	t = p.countOf(slots[:len(p.route.owners)], p.levels)
	result = t.outcome()
	other := p.route.other
	if other == nil || result == lost {
		return t, result
	}
	var theirs []slot
	for i := range slots {
		if slices.Contains(other.owners, slots[i].owner) {
			theirs = append(theirs, slots[i].withLocalHint())
		}
	}
	if also := p.countOf(theirs, other.levels); also.outcome() != won {
		return also, also.outcome()
	}
	return t, result
}

// countOf returns what the slots count for. Before the object is out every slot is open. Without Sloppy a hint is as if it were not there.
//
//	owner                 fallback        the slot is
//	acked                 any             an ack of a primary
//	asked, alive          has the hint    an ack of a fallback; awaited, as the owner may still answer
//	any other             has the hint    an ack of a fallback
//	asked, alive          has none        open
//	any other             was asked       open, and only a fallback can fill it
//	any other             was not asked   failed
func (p *putCore) countOf(slots []slot, levels writeLevels) writeTally {
	t := writeTally{slots: len(slots), levels: levels}
	if !p.minted {
		return t
	}
	for i := range slots {
		s := &slots[i]
		waits := s.primary == asked && !s.away
		durable := s.kept
		switch {
		case s.primary == acked:
			t.acks++
			durable = s.synced // the receipt names the owner now, and no longer its fallback
		case s.hinted && p.sloppy:
			t.acks++
			t.fallbacks++
			if waits {
				t.awaited++
			}
		case waits:
			continue
		case s.hints > 0 && p.sloppy:
			t.fallbackOnly++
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

// askOwners adds the calls that send the object to the owners. One that is away is
// passed over where a fallback does as well. One that is behind is left out where the levels allow it: its
// copy would soon be refused, and a hint in its place would give the cluster more to do. It is told what it
// lacks once it has time, as after any write that was missed. If others fail, recall asks it after all.
func (p *putCore) askOwners(calls []delivery, now time.Duration) []delivery {
	for i := range p.slots {
		s := &p.slots[i]
		s.since, s.last = now, s.owner
		if i == p.minter {
			s.last = p.route.view.Self // it is asked already, maybe for a hint
		}
		s.away = !p.route.alive(s.owner)
		// The minter's slot has the object already. For an owner that is away askFallbacks
		// asks somebody else, unless hints do not help, as with PW. Then the owner itself is asked:
		// it may be alive.
		if i == p.minter || s.primary == refused || s.away && p.sloppy && p.levels.pw == 0 {
			continue
		}
		// admit has counted how many are behind, and that the levels can do without them.
		if p.without > 0 && p.route.behind(s.owner) {
			p.without--
			s.primary, s.closed, s.spared = refused, true, true
			continue
		}
		s.primary = asked
		calls = append(calls, delivery{slot: i, member: s.owner, at: now})
	}
	return calls
}

// askFallbacks adds the calls for slots whose owner failed, is away or is silent,
// unless a fallback has the hint, or has been asked and is not silent either. With no
// fallback left the owner is asked after all, or missed.
//
// For example, the owners are n1, n2 and n3, the fallbacks n4 and n5. n1 mints.
//
//	n2 refuses                        n4 gets the hint at once
//	n2 is silent for 250 ms           n4 gets the hint as well; the first to answer fills the slot
//	n4 refuses or is silent, too      n5 gets the hint
//	n5 refuses                        Config.Missed is told that n2 lacks the write
func (p *putCore) askFallbacks(calls []delivery, now time.Duration) []delivery {
	for i := range p.slots {
		s := &p.slots[i]
		if !s.lacking() {
			continue
		}
		// Nobody is on the way to fill this slot, so there is nothing to wait for.
		alone := s.hints == 0 && (s.primary == refused || s.primary == unasked || s.away && p.sloppy)
		if !alone && now < p.silentAt(s, now) {
			continue
		}
		// None, unless one may be asked: a closed slot gets no hint, and after until nothing new is
		// begun.
		next := len(p.route.fallbacks)
		if !s.closed && now < p.until && p.route.mayUseFallback(i) {
			next = p.route.nextFallback(p.fallback, p.route.view.Self)
		}
		switch {
		case next < len(p.route.fallbacks):
			p.fallback = next + 1 // for no other owner: a node counts once
			s.hints++
			s.since, s.last = now, p.route.fallbacks[next]
			calls = append(calls, delivery{slot: i, member: s.last, hint: true, at: now})
		case s.primary == unasked:
			// Nobody can stand in. Gossip may be wrong about the owner, so it is asked itself.
			s.primary = asked
			calls = append(calls, delivery{slot: i, member: s.owner, at: now})
		case s.primary == refused && s.hints == 0 && !s.missed && !p.localDone:
			p.untold = true // a comparison begun now would find that neither has the write
		case s.primary == refused && s.hints == 0 && !s.missed:
			// Neither the owner nor a fallback has the write. An exchange will bring it to the owner.
			s.missed = true
			calls = append(calls, delivery{slot: i, member: nobody})
		}
	}
	return p.hintLocally(p.recall(calls, now), now)
}

// recall adds the calls for owners that were spared and without which the put would miss a level: others have failed,
// or are silent. askFallbacks has replaced each silent member by now, if a fallback was left.
func (p *putCore) recall(calls []delivery, now time.Duration) []delivery {
	if p.answered || !p.spares() {
		return calls
	}
	// This is a copy, to ask: would the levels be missed if nobody answered who is silent now?
	slots := slices.Clone(p.slots) // without hope for those that are silent
	for i := range slots {
		s := &slots[i]
		silent := now >= p.silentAt(s, now)
		// Where a fallback was asked, too, its owner has failed or is silent: no hope there either.
		s.away = s.away || silent || s.hinted || s.hints > 0
		if silent {
			s.hints = 0
		}
	}
	for i := range slots {
		// Counted anew for each slot: an owner that was just recalled may be all that was missing,
		// and the others stay spared.
		if _, result := p.tally(slots); !slots[i].spared || result != lost {
			continue
		}
		s := &p.slots[i]
		s.primary, s.closed, s.spared = asked, false, false
		s.since, s.last = now, s.owner
		slots[i] = *s
		calls = append(calls, delivery{slot: i, member: s.owner, at: now})
	}
	return calls
}

// spares reports whether there are owners that recall may ask.
func (p *putCore) spares() bool {
	return slices.ContainsFunc(p.slots, func(s slot) bool { return s.spared })
}

// calling returns how many of the deliveries are replica calls.
func calling(calls []delivery) (n int) {
	for _, d := range calls {
		if d.member != nobody {
			n++
		}
	}
	return n
}
