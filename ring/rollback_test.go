package ring

import (
	"fmt"
	"slices"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// rollbackSearch follows one membership change through every order of its stages and of several force-removals.
type rollbackSearch struct {
	t     *testing.T
	nVals []int
	seen  map[string]bool // documents, without their versions and parents

	rolledBack, finishedDespiteFailure int
}

// hasStrandedKeys reports whether, in the step from a ring with a stage to the final ring, some key loses its last live owner.
func (s *rollbackSearch) hasStrandedKeys(changing Document, final *Ring) bool {
	changing.Stage, changing.NextReplication = StageNone, Replication{}
	before := mustNew(s.t, changing)
	for p := range uint16(changing.Partitions) {
		for _, n := range append([]int{changing.N}, s.nVals...) {
			if len(before.Holders(p, n)) > 0 && len(final.Holders(p, n)) == 0 {
				return true
			}
		}
	}
	return false
}

func (s *rollbackSearch) visit(d Document, failuresLeft int) {
	id := fmt.Sprint(d.Stage, d.Members, failuresLeft)
	if s.seen[id] || d.Stage == StageNone && !d.Invites() {
		return
	}
	s.seen[id] = true
	for _, m := range d.Members {
		if failuresLeft == 0 || m.Dead {
			continue
		}
		if next, err := d.GiveUp(m.UUID); err == nil { // The last owner cannot be removed.
			s.visit(next, failuresLeft-1)
		}
	}
	if d.Invites() {
		if next, err := d.Begin(Change{}); err == nil { // It fails if all next owners are gone.
			s.visit(next, failuresLeft)
		}
		return
	}
	s.checkEnd(d)
	next, _ := d.AdvanceFor(s.nVals)
	s.visit(next, failuresLeft)
}

// checkEnd lets the change run to its end without further failures. It must be rolled back exactly if it would strand a key.
func (s *rollbackSearch) checkEnd(start Document) {
	d, wasRolledBack := start, true
	for steps := 0; d.Stage != StageNone; steps++ {
		next, _ := d.AdvanceFor(s.nVals)
		if err := next.Validate(); err != nil || steps == 2 || next.Parent != d.Hash() || next.minFormat() > d.minFormat() {
			s.t.Fatalf("step %d after %+v leads to %+v (%v)", steps, start, next, err)
		}
		wasRolledBack, d = d.Stage == StageCopying, next
	}
	if s.hasStrandedKeys(start, mustNew(s.t, d)) {
		s.t.Fatalf("with the n_vals %v, a key loses its last live owner on the way from %+v to %+v", s.nVals, start, d)
	}
	if !start.hasLiveMember(Member.isNextOwner) {
		return // This rollback takes a single step from either stage.
	}
	applied := start.withChangeApplied()
	applied.Stage = StageNone
	if want := s.hasStrandedKeys(start, mustNew(s.t, applied)); wasRolledBack != want {
		s.t.Fatalf("with the n_vals %v, %+v was rolled back: %v, want %v", s.nVals, start, wasRolledBack, want)
	}
	if wasRolledBack {
		s.rolledBack++
	} else if slices.ContainsFunc(start.Members, func(m Member) bool { return m.Dead }) {
		s.finishedDespiteFailure++
	}
}

// smallChanges returns each kind of change of the members of d, combined with each kind of change of N.
func smallChanges(d Document) (changes []Change) {
	first, last := d.Members[0], d.Members[len(d.Members)-1]
	x, y := Member{UUID: "x", Name: "x", Weight: 1, Zone: "z0"}, Member{UUID: "y", Name: "y", Weight: 1, Zone: "z2"}
	replacement := Member{UUID: "x", Name: "x", Weight: 1, Zone: last.Zone, Tokens: last.UUID}
	for _, c := range []Change{
		{}, {Join: []Member{x}}, {Join: []Member{x, y}}, {Leave: []string{last.UUID}}, {Join: []Member{x}, Leave: []string{first.UUID}},
		{Dead: []string{last.UUID}}, {Join: []Member{replacement}, Dead: []string{last.UUID}},
		{Place: map[string]Place{first.UUID: {Weight: 3, Zone: "z1"}}},
	} {
		for _, c.Replication = range []Replication{{}, {N: 1}, {N: 2}, {N: 3}, {N: 1, PerZone: true}} {
			changes = append(changes, c)
		}
	}
	return changes
}

// A change never takes the last live owner from a key, and is not rolled back without that reason.
func TestChangeRollsBackExactlyIfItWouldStrandAKey(t *testing.T) {
	longtest.Heavy(t)
	s := &rollbackSearch{t: t}
	maxMembers, failures := 3, longtest.Sample(1, 2)
	if longtest.Enabled() {
		maxMembers, failures = 5, 3
	}
	for members := 2; members <= maxMembers; members++ {
		d := testDocument("rollback", 4, 3, members)
		d.Tokens = 4
		for i := range d.Members {
			d.Members[i].Zone = fmt.Sprint("z", i%2)
		}
		for _, d.Replication = range []Replication{{}, {N: 1}, {N: 2, PerZone: true}} {
			for _, c := range smallChanges(d) {
				begin := d.Begin
				if c.Join != nil {
					begin = d.Invite
				}
				first, err := begin(c)
				if err != nil {
					t.Fatal(err)
				}
				for _, s.nVals = range [][]int{nil, {1}, {2}, {PinnedNVal(3), 4}} {
					s.seen = map[string]bool{}
					s.visit(first, failures)
				}
			}
		}
	}
	t.Attr("states", fmt.Sprintf("%d rolled back, %d finished despite a failure", s.rolledBack, s.finishedDespiteFailure))
	if s.rolledBack == 0 || s.finishedDespiteFailure == 0 {
		t.Error("the search has not reached both outcomes")
	}
}
