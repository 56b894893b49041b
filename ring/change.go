package ring

import (
	"fmt"
	"maps"
	"slices"
)

// A Change is what an operator wants of the members. Members are named by uuid.
type Change struct {
	Join  []Member         // with their addresses, weights and zones; one with Tokens takes the place of that member
	Leave []string         // they hand over what they have
	Dead  []string         // an operator gives them up: see [Member]
	Place map[string]Place // new weights and zones
}

// Begin returns the document with which the change begins. d must have no stage, and no member that has left. Members
// that were given up before leave as well.
//
// The documents of a change:
//
//	version   stage       n4 joins   n1 leaves   reads ask   writes go to
//	7         none        -          member      n1 n2 n3    n1 n2 n3
//	8         copying     joining    leaving     n1 n2 n3    n1 n2 n3 n4
//	9         switching   joining    leaving     n2 n3 n4    n1 n2 n3 n4
//	10        none        member     left        n2 n3 n4    n2 n3 n4
//	11        none        member     removed     n2 n3 n4    n2 n3 n4
func (d Document) Begin(c Change) (Document, error) {
	if d.Stage != StageNone || d.hasLeft() {
		return Document{}, fmt.Errorf("ring: another membership change is in progress")
	}
	next := d.child()
	next.Stage = StageCopying
	for _, uuids := range [][]string{c.Leave, c.Dead, slices.Sorted(maps.Keys(c.Place))} {
		for _, uuid := range uuids {
			m := next.member(uuid)
			if m == nil {
				return Document{}, fmt.Errorf("ring: there is no member %.80q", uuid)
			}
			m.Next = c.Place[uuid]
			m.Dead = m.Dead || slices.Contains(c.Dead, uuid)
			if slices.Contains(c.Leave, uuid) {
				m.Status = StatusLeaving
			}
		}
	}
	next.remove(func(m Member) bool { return m.Dead && m.Status == StatusJoining })
	for i := range next.Members {
		if m := &next.Members[i]; m.Dead {
			m.Status = StatusLeaving
		}
	}
	for _, m := range c.Join {
		next.addJoining(m)
	}
	if err := next.Validate(); err != nil {
		return Document{}, fmt.Errorf("ring: the change would produce an invalid ring: %w", err)
	}
	return next.canonical(), nil
}

// addJoining adds a member that joins. If m.Tokens names a member, m takes that member's place.
func (d *Document) addJoining(m Member) {
	m.Status, m.Next, m.Dead = StatusJoining, Place{}, false
	if old := d.member(m.Tokens); old != nil {
		m.Tokens = old.tokenUUID()
	}
	// The new member may take the name as well. The dead member goes by its uuid until it has left.
	for i, old := range d.Members {
		if old.Dead && old.Name == m.Name && old.tokenUUID() == m.Tokens {
			d.Members[i].Name = old.UUID
		}
	}
	d.Members = append(d.Members, m)
}

// Substitute returns the document in which m takes the place of a joining member that is lost. The
// open change continues with m, which gets the tokens of the lost member. This is possible until reads
// rely on the next owners.
func (d Document) Substitute(lost string, m Member) (Document, error) {
	next := d.child()
	old := next.member(lost)
	if old == nil || old.Status != StatusJoining || d.Stage == StageSwitching {
		return Document{}, fmt.Errorf("ring: there is no joining member %.80q that can be replaced at this stage", lost)
	}
	m.Tokens = old.tokenUUID()
	next.remove(func(m Member) bool { return m.UUID == lost })
	next.addJoining(m)
	return next.canonical(), next.Validate()
}

// Invite returns the document before the one with which a change begins, if members join by it. Owners stay as they are, so that
// nothing needs the new members until they have it. Then Begin follows, with an empty Change.
func (d Document) Invite(c Change) (Document, error) {
	next, err := d.Begin(c)
	next.Stage = StageNone
	return next, err
}

// Invites reports whether d comes from Invite.
func (d Document) Invites() bool {
	return d.Stage == StageNone && slices.ContainsFunc(d.Members, func(m Member) bool { return m.Status == StatusJoining })
}

// Advance returns the document that follows d in an open change, and false if no change is open.
func (d Document) Advance() (next Document, open bool) {
	switch {
	case d.Stage != StageNone && !d.lives(Member.stays):
		// All next owners were given up. The present ones have got every write in both stages, so they stay.
		return d.undone(), true
	case d.Stage == StageCopying:
		next = d.child()
		next.Stage = StageSwitching
		return next, true
	case d.Stage == StageSwitching:
		next = d.child().settled()
		next.Stage = StageNone
		// Nobody waits for what the dead have.
		next.remove(func(m Member) bool { return m.Status == StatusLeft && m.Dead })
		return next, true
	case d.hasLeft():
		next = d.child()
		next.remove(func(m Member) bool { return m.Status == StatusLeft })
		return next, true
	}
	return Document{}, false
}

// GiveUp returns the document in which these members are dead. It is possible at any time, since reads ask nobody else by it.
// The dead leave with the next change, and until then another node can take their place. Only those who were joining are gone
// at once, if nobody relies on their copies yet.
func (d Document) GiveUp(uuids ...string) (Document, error) {
	next := d.child()
	for _, uuid := range uuids {
		m := next.member(uuid)
		if m == nil {
			return Document{}, fmt.Errorf("ring: there is no member %.80q", uuid)
		}
		m.Dead = true
	}
	if !next.lives(Member.owns) && !next.lives(Member.stays) {
		return Document{}, fmt.Errorf("ring: cannot force-remove all owners, because no member would be left to own the data")
	}
	if d.Stage == StageCopying {
		next.remove(func(m Member) bool { return m.Dead && m.Status == StatusJoining })
	}
	return next, next.Validate()
}

// Cancel returns the document that gives an open change up, and false if that is not possible: from switching on
// reads rely on the next owners. Those who were joining may not come back with what they have copied.
func (d Document) Cancel() (next Document, possible bool) {
	if d.Stage != StageCopying && !d.Invites() || !d.lives(Member.owns) {
		return Document{}, false
	}
	return d.undone(), true
}

// undone returns the next document, with the owners from before the open change.
func (d Document) undone() Document {
	next := d.child()
	next.Stage = StageNone
	next.remove(func(m Member) bool { return m.Status == StatusJoining })
	for i := range next.Members {
		next.Members[i].Status, next.Members[i].Next = StatusMember, Place{}
		// Who is dead stays so, and leaves with the next change.
	}
	return next
}

// lives reports whether d has such a member that was not given up.
func (d Document) lives(such func(Member) bool) bool {
	return slices.ContainsFunc(d.Members, func(m Member) bool { return !m.Dead && such(m) })
}

// child returns a copy of d as the next version.
func (d Document) child() Document {
	next := d.canonical()
	next.Version, next.Parent = d.Version+1, d.Hash()
	return next
}

// settled returns d as it is when its change is over: the next owners are the only ones, and those that go have left.
func (d Document) settled() Document {
	d = d.canonical()
	for i := range d.Members {
		m := &d.Members[i]
		if m.Next != (Place{}) {
			m.Weight, m.Zone, m.Next = m.Next.Weight, m.Next.Zone, Place{}
		}
		if m.stays() {
			m.Status = StatusMember
		} else {
			m.Status = StatusLeft
		}
	}
	return d
}

func (d Document) hasLeft() bool {
	return slices.ContainsFunc(d.Members, func(m Member) bool { return m.Status == StatusLeft })
}

// member returns the record of a member, nil if there is none.
func (d *Document) member(uuid string) *Member {
	for i := range d.Members {
		if d.Members[i].UUID == uuid {
			return &d.Members[i]
		}
	}
	return nil
}

// remove removes members for ever.
func (d *Document) remove(gone func(Member) bool) {
	for _, m := range d.Members {
		if gone(m) {
			d.Removed = append(d.Removed, m.UUID)
		}
	}
	d.Members = slices.DeleteFunc(d.Members, gone)
	slices.Sort(d.Removed)
}
