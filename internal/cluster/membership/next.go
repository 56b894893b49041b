package membership

import (
	"cmp"
	"slices"
	"time"

	"cartwheel/ring"
)

// polled is what the members have said in one round.
type polled struct {
	doc      ring.Document
	reports  map[string]Report // by uuid
	joiners  []joiner
	accepted *ring.Document           // a next ring that one of them has accepted
	silent   map[string]time.Duration // for how long each member was not heard
	age      time.Duration            // since the first round with this ring
	alarm    error                    // [ErrFork]
	risk     RemovalRisk
}

// next returns the ring that comes next of itself, or what that waits for. Both are empty if there is nothing to do.
func (p *polled) next() (next *ring.Document, waits string) {
	next, waits = p.wanted()
	if next == nil && waits == "" {
		return nil, ""
	}
	if why := p.stuck(next); why != "" {
		return nil, why
	}
	// A ring that a member has accepted has passed the guard of its proposer, or was forced there.
	if next == nil || next == p.accepted {
		return next, waits
	}
	if why, err := p.guard(*next); err != nil {
		return nil, err.Error()
	} else if why != "" {
		return nil, why
	}
	return next, ""
}

// stuck returns why next cannot be decided here, "" if it can. It may be nil.
func (p *polled) stuck(next *ring.Document) string {
	switch {
	case p.alarm != nil:
		return p.alarm.Error()
	case next != nil && goesAlone(p.doc, *next):
		return "" // whoever is silent is given up, or was waited for
	}
	return minority(p.doc, p.reports)
}

// wanted decides what is to be done: an open change goes on, joiners come, and the dead go.
func (p *polled) wanted() (next *ring.Document, waits string) {
	if p.accepted != nil { // its proposer may have died
		return p.accepted, ""
	}
	next, waits = follow(p.doc, p.reports)
	if p.doc.Invites() {
		next, waits = p.change(ring.Change{})
	}
	switch {
	case next != nil:
		return next, ""
	case waits != "":
		return p.unblock(waits)
	}
	ready, waits := gathered(p.joiners)
	if waits != "" {
		return nil, waits
	}
	change, waits := admit(p.doc, ready, p.silent)
	dead := slices.ContainsFunc(p.doc.Members, func(m ring.Member) bool { return m.Dead })
	// Whoever gives a member up may want more with the same change.
	if len(change.Join) == 0 && (!dead || p.age < decideWithin) {
		return nil, waits
	}
	next, waits = p.change(change)
	if next != nil {
		waits = p.overfull(change)
	}
	if waits != "" {
		return nil, waits
	}
	return next, ""
}

// unblock looks for unresponsive members that an open change waits for in vain. It returns the ring that
// continues without them. If there are none, the change keeps waiting.
func (p *polled) unblock(waits string) (next *ring.Document, why string) {
	next, why, err := p.substitute()
	if next == nil && err == nil {
		next, why, err = giveUp(p.doc, slices.Concat(p.replaced(), p.lostJoiners()), p.reports)
	}
	switch {
	case err != nil:
		return nil, err.Error()
	case next == nil || why != "":
		return nil, cmp.Or(why, waits)
	}
	return next, ""
}

// substitute returns the ring in which a waiting node takes the place of a joining member that is lost.
// A staged node needs no second approval, because the place is already part of the open change.
func (p *polled) substitute() (next *ring.Document, waits string, err error) {
	for _, j := range p.joiners {
		old := p.silentPredecessor(j)
		if old == nil || !p.maySubstitute(*old) {
			continue
		}
		doc, err := p.doc.Substitute(old.UUID, j.member(&p.doc))
		if err != nil {
			return nil, "", err
		}
		rest := p.doc
		rest.Members = slices.DeleteFunc(slices.Clone(rest.Members), func(m ring.Member) bool {
			_, responds := p.reports[m.UUID]
			return m.UUID == old.UUID && !responds
		})
		if waits = undrained(rest, p.reports); waits == "" {
			return &doc, "", nil
		}
	}
	return nil, waits, nil
}

// maySubstitute reports whether another node can take the place of m within the open change. From the
// stage switching on, m is force-removed and replaced like any other member.
func (p *polled) maySubstitute(m ring.Member) bool {
	return m.Status == ring.StatusJoining && p.doc.Stage != ring.StageSwitching
}

// replaced returns the unresponsive members whose places other nodes are waiting to take.
func (p *polled) replaced() (uuids []string) {
	ready, _ := gathered(p.joiners)
	for _, j := range ready {
		if old := p.silentPredecessor(j); old != nil && !p.maySubstitute(*old) {
			uuids = append(uuids, old.UUID)
		}
	}
	return uuids
}

// silentPredecessor returns the member whose place j may take now, or nil.
func (p *polled) silentPredecessor(j joiner) *ring.Member {
	old := j.predecessor(&p.doc)
	if old == nil || old.Dead || p.silent[old.UUID] < silentFor || member(&p.doc, j.Node.UUID) || j.checkAdmission(&p.doc) != nil {
		return nil
	}
	return old
}

// lostJoiners returns the joining members that have been unresponsive for too long, in any stage.
func (p *polled) lostJoiners() (uuids []string) {
	for _, m := range p.doc.Members {
		if m.Status == ring.StatusJoining && !m.Dead && p.silent[m.UUID] > startWithin && !p.joinsForAnother(m) {
			uuids = append(uuids, m.UUID)
		}
	}
	return uuids
}

// joinsForAnother reports whether m joins so that another member can leave or be replaced. Only an
// operator may drop such a member, because the cluster would end up smaller than planned.
func (p *polled) joinsForAnother(m ring.Member) bool {
	return slices.ContainsFunc(p.doc.Members, func(o ring.Member) bool {
		replacedByM := o.UUID != m.UUID && cmp.Or(o.Tokens, o.UUID) == m.Tokens
		return replacedByM || o.Status == ring.StatusLeaving && !o.Dead
	})
}

// change returns the next ring on the way to a change, or what that waits for.
func (p *polled) change(c ring.Change) (*ring.Document, string) {
	next, waits, err := giveUp(p.doc, c.Dead, p.reports)
	if next == nil && err == nil {
		next, waits, err = begin(p.doc, c, p.reports)
	}
	switch {
	case err != nil:
		return nil, err.Error()
	case waits != "":
		return nil, waits
	}
	return next, ""
}

// rounds is what one node has seen of the others, round by round.
type rounds struct {
	last    time.Time
	heard   map[string]time.Time // when each member showed last that it is there, by uuid
	version uint64               // of the last round
	since   time.Time            // the first round with that version
	drained bool                 // all members have drained that version
}

// note adds a round, and tells p what earlier ones have to do with it. alive says who seems to be there though it may not have
// answered.
func (r *rounds) note(p *polled, alive func(uuid string) bool, now time.Time) {
	if now.Sub(r.last) > silentFor {
		r.heard = map[string]time.Time{} // who was silent meanwhile is not known
	}
	r.last = now
	heard := map[string]time.Time{}
	for _, m := range p.doc.Members {
		if _, answered := p.reports[m.UUID]; answered || alive(m.UUID) || r.heard[m.UUID].IsZero() {
			r.heard[m.UUID] = now
		}
		heard[m.UUID], p.silent[m.UUID] = r.heard[m.UUID], now.Sub(r.heard[m.UUID])
	}
	r.heard = heard
	if r.version != p.doc.Version {
		r.version, r.since, r.drained = p.doc.Version, now, false
	}
	r.drained = r.drained || drained(p.doc, p.reports)
	p.age = now.Sub(r.since)
}
