package membership

import (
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
	return next, waits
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
		next, waits = p.change(ring.Change{Dead: p.lost()})
	}
	switch {
	case next != nil:
		return next, ""
	case waits != "":
		return p.replaced(waits)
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

// replaced gives up those whose places other nodes are to take: an open change may wait for them. If there are none, it goes on
// waiting.
func (p *polled) replaced(waits string) (next *ring.Document, why string) {
	ready, _ := gathered(p.joiners)
	var dead []string
	for _, j := range ready {
		old := memberNamed(&p.doc, j.Replace)
		if old != nil && !old.Dead && old.UUID != j.Node.UUID && p.silent[old.UUID] >= silentFor && !p.countsOn(*old) {
			dead = append(dead, old.UUID)
		}
	}
	if len(dead) == 0 {
		return nil, waits
	}
	next, why, err := giveUp(p.doc, dead, p.reports)
	switch {
	case err != nil:
		return nil, err.Error()
	case why != "":
		return nil, why
	}
	return next, ""
}

// lost returns those who were invited, and are silent by now. They have nothing that anybody needs.
func (p *polled) lost() (uuids []string) {
	for _, m := range p.doc.Members {
		if m.Status == ring.StatusJoining && !m.Dead && p.silent[m.UUID] > startWithin && !p.countsOn(m) {
			uuids = append(uuids, m.UUID)
		}
	}
	return uuids
}

// countsOn reports whether m joins so that another member can leave. Only an operator may let that one leave without m: the
// plan counted on m's disk and copies. From switching on, m keeps its place when it is given up.
func (p *polled) countsOn(m ring.Member) bool {
	leaves := func(m ring.Member) bool { return m.Status == ring.StatusLeaving && !m.Dead }
	return m.Status == ring.StatusJoining && p.doc.Stage != ring.StageSwitching && slices.ContainsFunc(p.doc.Members, leaves)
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
