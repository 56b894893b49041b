package quorum

import (
	"slices"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// Outlook is what a request would come to now, as far as is known of who is there.
type Outlook struct {
	OK       bool
	Asked    []int // owners that would answer, as indices into the ring's members: a read asks as many as it needs
	StandIns []int // members that would answer in the place of owners that are away
	Level    string
	Got      int // of Level; what is missing if the request fails
	Want     int
	// Perhaps says that a read depends on what stands in: whether a node that is no owner keeps a copy is not known.
	Perhaps bool
	// Misses are siblings that a read may not see, as too few of the owners have them.
	Misses []vclock.Dot
}

// writeOutlook says what a write would come to, by the tally of a put in which all who are there have answered, and nobody
// else ever will. spare are members that may stand in.
func (r *route) writeOutlook(o *Options, up func(member int) bool, spare []int) (v Outlook, err error) {
	p := putCore{route: *r, sloppy: o.Sloppy, minted: true}
	if p.levels, err = o.writeLevels(len(r.owners)); err != nil {
		return v, err
	}
	if r.other != nil {
		r.other.setLevels(o)
	}
	if p.levels.pw > 0 {
		spare = nil // a fallback counts for no level that asks for owners, and mints for none
	}
	for _, owner := range r.writeTo() {
		s := slot{owner: owner, primary: refused}
		switch {
		case up(owner):
			s.primary = acked
			v.Asked = append(v.Asked, owner)
		case o.Sloppy && len(v.StandIns) < len(spare) && p.route.mayUseFallback(len(p.slots)):
			s.hinted = true
			v.StandIns = append(v.StandIns, spare[len(v.StandIns)])
		}
		if p.mayHintLocally() {
			s.localHint = acked // counts only if nothing else fills the slot
		}
		p.slots = append(p.slots, s)
	}
	t, result := p.tally(p.slots)
	if v.OK = result == won; !v.OK {
		s := t.shortfall()
		v.Level, v.Got, v.Want = s.level, s.got, s.want
	}
	return v, nil
}

// readOutlook says what a read would come to. copies are the owners' own.
func (o *Options) readOutlook(owners []int, up []bool, spare []int, copies []Copy) (Outlook, error) {
	levels, err := o.readLevels(len(owners))
	if err != nil {
		return Outlook{}, err
	}
	v := Outlook{}
	for i, owner := range owners {
		switch {
		case up[i]:
			v.Asked = append(v.Asked, owner)
		case o.Sloppy && len(v.StandIns) < len(spare):
			v.StandIns = append(v.StandIns, spare[len(v.StandIns)])
		}
	}
	need := levels.most()
	t := readTally{slots: len(owners), levels: levels, notFoundOK: true, values: len(v.Asked)}
	t.failed = t.slots - t.values
	if v.OK = t.found(); !v.OK {
		s := t.shortfall()
		v.Level, v.Got, v.Want = s.level, s.got, s.want
		// Too few owners answer. Would the read work if all who may stand in had a copy?
		t.values, t.fallbackValues = t.values+len(v.StandIns), len(v.StandIns)
		t.failed = t.slots - t.values
		v.Perhaps = t.found()
	}
	if !v.Perhaps {
		v.StandIns = nil // nobody asks them
	}
	v.Misses = missable(copies, up, min(need, len(v.Asked)))
	v.Asked = v.Asked[:min(need, len(v.Asked))]
	return v, nil
}

// missable returns the siblings that some choice of so many copies does not have: not those that a copy knows to
// be replaced.
//
// For example, "eggs" is on n1 only, and a read asks two of the owners n1, n2 and n3. It may ask n2
// and n3, and then does not see "eggs". A read that asks all three sees it.
func missable(copies []Copy, up []bool, asked int) (dots []vclock.Dot) {
	for i := range copies {
		for _, s := range copies[i].Object.Siblings {
			without, replaced := 0, false
			for j := range min(len(copies), len(up)) {
				has := slices.ContainsFunc(copies[j].Object.Siblings, func(o vclock.Sibling) bool { return o.Dot == s.Dot })
				// That copy is newer: a read that asks it does not show the sibling, and rightly
				// so.
				replaced = replaced || !has && copies[j].Err == nil && copies[j].Object.Clock.Replaces(&s)
				if up[j] && !has {
					without++
				}
			}
			if !replaced && without >= asked && !slices.Contains(dots, s.Dot) {
				dots = append(dots, s.Dot)
			}
		}
	}
	return dots
}

// Outlook says what a read and a write of a key would come to now. copies are what Explain has returned. The error
// names a level that cannot be, or says that there is no ring.
func (c *Coordinator) Outlook(key ring.Key, read, write Options, copies []Copy) (r, w Outlook, err error) {
	at, err := c.route(key, read.N)
	if err != nil {
		return r, w, err
	}
	up := make([]bool, len(at.owners))
	for i, owner := range at.owners {
		up[i] = at.alive(owner) && i < len(copies) && copies[i].Member == owner && copies[i].Err == nil
	}
	var spare []int
	for _, m := range at.fallbacks {
		if at.alive(m) {
			spare = append(spare, m)
		}
	}
	if r, err = read.readOutlook(at.owners, up, spare, copies); err == nil {
		w, err = at.writeOutlook(&write, func(member int) bool {
			if i := slices.Index(at.owners, member); i >= 0 {
				return up[i]
			}
			return at.alive(member) // it is an owner in the other placement, of which reads know no copy
		}, spare)
	}
	return r, w, err
}
