package feed

import (
	"testing"

	"cartwheel/ring"
)

// startedCursor returns a cursor without losses at position 10 of log 1, for members 0 to 2 and ring version 2.
func startedCursor(t *testing.T) *cursor {
	c := newCursor(newRing(t, 2, []int{0, 1, 2}, nil))
	for _, p := range c.positions {
		c.start(p.member, &pollResponse{log: 1, end: 10})
	}
	return c
}

func TestCheckLosses(t *testing.T) {
	for owners, tolerated := range map[int]int{1: 0, 2: 0, 3: 1, 4: 1, 5: 2} {
		if checkLosses(&cursor{lostMembers: tolerated, fewestOwners: owners}) != nil || checkLosses(&cursor{lostMembers: tolerated + 1, fewestOwners: owners}) == nil {
			t.Errorf("%d owners do not tolerate exactly %d losses", owners, tolerated)
		}
	}
}

func TestLossesOfLogs(t *testing.T) {
	c := newCursor(newRing(t, 2, []int{0, 1, 2}, nil))
	first := &c.positions[0]
	for _, step := range []struct {
		name   string
		do     func()
		losses int
	}{
		{"no member has responded", func() {}, 3},
		{"a member responds", func() { c.start(first.member, &pollResponse{log: 1, end: 10}) }, 2},
		{"another member responds", func() { c.start(c.positions[1].member, &pollResponse{log: 1}) }, 1},
		{"a refilling member responds", func() { c.start(c.positions[2].member, &pollResponse{log: 1, refilling: true}) }, 1},
		{"a log is read", func() { c.followLog(first, &pollResponse{log: 1, start: 10}) }, 1},
		{"the log is trimmed", func() { c.followLog(first, &pollResponse{log: 1, start: 20, skipped: true}) }, 2},
		{"the same log is replaced", func() { c.followLog(first, &pollResponse{log: 2, start: 5, skipped: true}) }, 2},
	} {
		if step.do(); c.losses() != step.losses {
			t.Fatalf("%s: got %d losses, want %d", step.name, c.losses(), step.losses)
		}
	}
	if first.log != 2 || first.sequence != 5 {
		t.Errorf("the position is %+v, want sequence 5 in log 2", *first)
	}
}

func TestUpdateMembers(t *testing.T) {
	removed := func(member int) func(*ring.Document) {
		return func(d *ring.Document) { d.Removed = []string{uuidOf(member)} }
	}
	forceRemoved := func(d *ring.Document) { d.Members[2].Dead = true }
	for _, test := range []struct {
		name              string
		closed, lost      bool // the state of member 2
		version           uint64
		members           []int
		edit              func(*ring.Document)
		losses, positions int
	}{
		{name: "a join", version: 3, members: []int{0, 1, 2, 3}, positions: 4},
		{name: "a ring that is not newer", version: 2, members: []int{0, 1}, edit: removed(2), positions: 3},
		{name: "a removal after the log has closed", closed: true, version: 3, members: []int{0, 1}, edit: removed(2), positions: 2},
		{name: "a removal before the log has closed", version: 3, members: []int{0, 1}, edit: removed(2), losses: 1, positions: 2},
		{name: "the removal of a lost log", closed: true, lost: true, version: 3, members: []int{0, 1}, edit: removed(2), losses: 1, positions: 2},
		{name: "a member that has come and gone", version: 9, members: []int{0, 1, 2}, edit: removed(3), losses: 1, positions: 3},
		{name: "a force-removal", version: 3, members: []int{0, 1, 2}, edit: forceRemoved, losses: 1, positions: 3},
		{name: "a force-removal after the log has closed", closed: true, version: 3, members: []int{0, 1, 2}, edit: forceRemoved, positions: 3},
	} {
		c := startedCursor(t)
		p := c.find(idOf(uuidOf(2)))
		p.closed, p.lost, c.phase = test.closed, test.lost, phaseReading
		c.updateMembers(newRing(t, test.version, test.members, test.edit), nil)
		if c.losses() != test.losses || len(c.positions) != test.positions || (c.phase == phaseNone) != (test.version > 2) {
			t.Errorf("%s: got the cursor %+v, want %d losses and %d positions, and a new ring to reset the phase", test.name, c, test.losses, test.positions)
		}
		if joined := c.find(idOf(uuidOf(3))); joined != nil && *joined != (position{member: joined.member}) {
			t.Errorf("%s: the new member starts at %+v, want the beginning of its log", test.name, *joined)
		}
	}
}

// A member that is removed while it joins is no loss, and hides no other loss.
func TestDroppedJoinerIsNoLoss(t *testing.T) {
	joining := newRing(t, 3, []int{0, 1, 2, 3}, func(d *ring.Document) { d.Members[3].Status = ring.StatusJoining })
	cancelled := newRing(t, 4, []int{0, 1, 2}, func(d *ring.Document) { d.Removed = []string{uuidOf(3)} })
	shrunk := newRing(t, 7, []int{0, 1}, func(d *ring.Document) { d.Removed = []string{uuidOf(2), uuidOf(3)} })
	dropped := droppedJoiners(nil).withStep(joining, cancelled).withStep(cancelled, shrunk)
	for i, test := range []struct {
		rings  []*ring.Ring
		losses int
	}{
		{[]*ring.Ring{cancelled}, 0}, {[]*ring.Ring{joining, cancelled}, 0},
		{[]*ring.Ring{shrunk}, 1}, {[]*ring.Ring{joining, shrunk}, 1}, {[]*ring.Ring{cancelled, shrunk}, 1},
	} {
		for _, isClosed := range []bool{false, true} {
			c := startedCursor(t)
			for _, r := range test.rings {
				if c.updateMembers(r, dropped); r == joining {
					c.find(idOf(uuidOf(3))).closed = isClosed
				}
			}
			if c.losses() != test.losses {
				t.Errorf("case %d, closed log %v: got %d losses, want %d", i, isClosed, c.losses(), test.losses)
			}
		}
	}
}

func TestForgettingLosses(t *testing.T) {
	responses := func(now, comparedSince uint64) (all []*pollResponse) {
		for range 3 {
			all = append(all, &pollResponse{log: 1, end: 20, ringVersion: 2, now: now, comparedSince: comparedSince})
		}
		return all
	}
	for _, test := range []struct {
		name   string
		edit   func(c *cursor, last **pollResponse) // runs before the second observation
		readTo uint64                               // the position that the reader then reaches in the last log
		phase  phase
		losses int
	}{
		{"all conditions hold", func(*cursor, **pollResponse) {}, 20, phaseNone, 0},
		{"a log is not read to its end", func(*cursor, **pollResponse) {}, 19, phaseReading, 2},
		{"a comparison is too old", func(_ *cursor, r **pollResponse) { (*r).comparedSince = 100 }, 999, phaseComparing, 2},
		{"a member's clock was set back", func(_ *cursor, r **pollResponse) { (*r).now, (*r).comparedSince = 50, 49 }, 999, phaseNone, 2},
		{"a member does not respond", func(_ *cursor, r **pollResponse) { *r = nil }, 999, phaseNone, 2},
		{"a member is recovering", func(_ *cursor, r **pollResponse) { (*r).recovering = true }, 999, phaseNone, 2},
		{"a member has another ring", func(_ *cursor, r **pollResponse) { (*r).ringVersion = 3 }, 999, phaseNone, 2},
		{"a member has another log", func(_ *cursor, r **pollResponse) { (*r).log = 2 }, 999, phaseNone, 2},
		{"the log is lost again", func(c *cursor, _ **pollResponse) { c.markLost(&c.positions[0]) }, 999, phaseComparing, 2},
	} {
		c := startedCursor(t)
		c.lostMembers, c.positions[0].lost = 1, true
		c.observeRepair(responses(100, 99))
		second := responses(200, 101)
		test.edit(c, &second[2])
		c.observeRepair(second)
		c.positions[0].sequence, c.positions[1].sequence, c.positions[2].sequence = 999, 999, test.readTo
		if c.forgetLosses(); c.phase != test.phase || c.losses() != test.losses {
			t.Errorf("%s: got phase %d and %d losses, want %d and %d", test.name, c.phase, c.losses(), test.phase, test.losses)
		}
	}
}

func TestMayForgetWith(t *testing.T) {
	at := func(p phase, mark uint64, isLost bool) *cursor {
		return &cursor{phase: p, positions: []position{{mark: mark, lost: isLost}}}
	}
	for _, test := range []struct {
		name string
		c    *cursor
		want bool
	}{
		{"no losses", at(phaseNone, 0, false), true},
		{"a fresh loss", at(phaseNone, 0, true), false},
		{"an earlier mark", at(phaseComparing, 4, true), true},
		{"a later mark", at(phaseComparing, 6, true), false},
		{"a mark of another phase", at(phaseReading, 4, true), false},
	} {
		if got := test.c.mayForgetWith(at(phaseComparing, 5, true)); got != test.want {
			t.Errorf("%s: got %t, want %t", test.name, got, test.want)
		}
	}
}
