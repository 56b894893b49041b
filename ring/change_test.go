package ring

import (
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// ownerUUIDs returns the UUIDs of the owners of each partition, in order.
func ownerUUIDs(r *Ring, p *Placement) (all [][]string) {
	for partition := range uint16(r.Partitions()) {
		var list []string
		for _, m := range p.Owners(partition, 0) {
			list = append(list, r.Members()[m].UUID)
		}
		all = append(all, list)
	}
	return all
}

// A change goes through all of its documents. For any two consecutive versions, the owners that
// serve reads in one version receive the writes of the other. The final ring has the owners that
// the copying stage announced as the next owners.
func TestChange(t *testing.T) {
	for seed := range longtest.Sample[uint64](75, 300) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		d := randomDocument(rnd)
		for i := range d.Members {
			d.Members[i].Status = StatusMember
		}
		var c Change
		for _, m := range d.Members[1:] {
			switch rnd.IntN(6) {
			case 0:
				c.Leave = append(c.Leave, m.UUID)
			case 1:
				c.Dead = append(c.Dead, m.UUID)
			case 2:
				c.Place = map[string]Place{m.UUID: {Weight: 1 + rnd.IntN(4), Zone: "z"}}
			}
		}
		for i := range rnd.IntN(3) {
			c.Join = append(c.Join, Member{UUID: uuidOf("new", i), Name: uuidOf("new", i), Weight: 1 + rnd.IntN(2)})
		}
		next, err := d.Begin(c)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		var nextOwners [][]string
		steps := 0
		for before, open := mustNew(t, d), true; open; steps++ {
			r := mustNew(t, next)
			if next.Version != before.Version()+1 || next.Parent != before.Document().Hash() {
				t.Fatalf("seed %d: version %d is no child of %d", seed, next.Version, before.Version())
			}
			encoded, err := next.Encode()
			if err != nil {
				t.Fatal(err)
			}
			if again, err := DecodeDocument(encoded); err != nil || again.Hash() != next.Hash() {
				t.Fatalf("seed %d: %s: %v", seed, encoded, err)
			}
			for p := range uint16(r.Partitions()) {
				for _, pair := range [][2]*Ring{{before, r}, {r, before}} {
					reader, writer := pair[0], pair[1]
					for _, m := range reader.Preference(p)[:reader.EffectiveN(0)] {
						uuid := reader.Members()[m].UUID
						at, known := writer.Index(uuid)
						if !known || !writer.Owns(at, p, 0) {
							t.Fatalf("seed %d: version %d reads from %s for partition %d, and writes of version %d do not go there",
								seed, reader.Version(), uuid, p, writer.Version())
						}
					}
				}
			}
			if next.Stage == StageCopying {
				nextOwners = ownerUUIDs(r, r.Also())
			}
			before = r
			next, open = next.Advance()
			if !open && !slices.EqualFunc(ownerUUIDs(r, r.readPlacement), nextOwners, slices.Equal) {
				t.Fatalf("seed %d: the final owners differ from the announced next owners", seed)
			}
		}
		if steps < 3 || steps > 4 {
			t.Fatalf("seed %d: a change of %d documents", seed, steps)
		}
	}
}

// A member that takes over another member's tokens gets that member's partitions, and nothing else
// moves.
func TestReplace(t *testing.T) {
	d := testDocument("replace", 256, 3, 5)
	gone := d.Members[2].UUID
	next, err := d.Begin(Change{Dead: []string{gone}, Join: []Member{{UUID: "fresh", Name: "fresh", Weight: 1, Tokens: gone}}})
	if err != nil {
		t.Fatal(err)
	}
	r := mustNew(t, next)
	now, then := ownerUUIDs(r, r.readPlacement), ownerUUIDs(r, r.Also())
	for p := range now {
		for i, uuid := range now[p] {
			if uuid == gone {
				now[p][i] = "fresh"
			}
		}
		if !slices.Equal(now[p], then[p]) {
			t.Errorf("partition %d: %v, then %v", p, now[p], then[p])
		}
	}
}

func TestCancelAndForceRemove(t *testing.T) {
	d := testDocument("cancel", 16, 3, 4)
	next, err := d.Begin(Change{Join: []Member{{UUID: "fresh", Name: "fresh", Weight: 1}}, Leave: []string{d.Members[0].UUID}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := next.Begin(Change{}); err == nil {
		t.Error("a second change began")
	}
	dead, err := next.GiveUp("fresh")
	if err != nil || dead.Stage != StageCopying {
		t.Errorf("after the forced removal: %+v, %v", dead, err)
	}
	for _, list := range ownerUUIDs(mustNew(t, dead), mustNew(t, dead).otherPlacement) {
		if slices.Contains(list, "fresh") {
			t.Fatalf("it is a next owner: %v", list)
		}
	}
	back, ok := next.Cancel()
	if !ok || back.Version != 3 || len(back.Members) != 4 || !slices.Equal(back.Removed, []string{"fresh"}) {
		t.Errorf("cancelled: %+v", back)
	}
	if a, b := mustNew(t, d), mustNew(t, back); !slices.EqualFunc(ownerUUIDs(a, a.readPlacement), ownerUUIDs(b, b.readPlacement), slices.Equal) {
		t.Error("the owners differ after a cancelled change")
	}
	switching, _ := next.Advance()
	if _, ok := switching.Cancel(); ok {
		t.Error("a change was cancelled although reads rely on the next owners")
	}
}

// Invited members own nothing, and the change then has the same owners as without an invitation.
func TestInvite(t *testing.T) {
	d := testDocument("invite", 64, 3, 4)
	c := Change{
		Join:  []Member{{UUID: "fresh", Name: "fresh", Weight: 1}, {UUID: "lost", Name: "lost", Weight: 1}},
		Leave: []string{d.Members[0].UUID}, Place: map[string]Place{d.Members[1].UUID: {Weight: 2}},
	}
	invited, err := d.Invite(c)
	if err != nil || !invited.Invites() || d.Invites() {
		t.Fatalf("%+v, %v", invited, err)
	}
	if r := mustNew(t, invited); r.Also() != nil || !slices.EqualFunc(ownerUUIDs(r, r.readPlacement), ownerUUIDs(mustNew(t, d), mustNew(t, d).readPlacement), slices.Equal) {
		t.Error("an invitation changes owners")
	}
	forceRemoved, err := invited.GiveUp("lost")
	if err != nil {
		t.Fatal(err)
	}
	started, err := forceRemoved.Begin(Change{})
	if err != nil {
		t.Fatal(err)
	}
	c.Join = c.Join[:1]
	direct, err := d.Begin(c)
	if err != nil {
		t.Fatal(err)
	}
	r, want := mustNew(t, started), mustNew(t, direct)
	if !slices.EqualFunc(ownerUUIDs(r, r.Also()), ownerUUIDs(want, want.Also()), slices.Equal) {
		t.Error("the change has other owners than without an invitation")
	}
	if before, possible := invited.Cancel(); !possible || before.Invites() || len(before.Members) != 4 {
		t.Errorf("cancelled: %+v, %v", before, possible)
	}
}

// A ring without a live owner could never change again.
func TestLastLiveOwnerCannotBeRemoved(t *testing.T) {
	d := Document{Cluster: "c", Version: 1, Partitions: 8, N: 3, Tokens: 4,
		Members: []Member{{UUID: "a", Name: "a", Weight: 1, Status: StatusMember}}}
	if _, err := d.GiveUp("a"); err == nil {
		t.Error("the last member was force-removed")
	}
	d, err := d.Begin(Change{Join: []Member{{UUID: "b", Name: "b", Weight: 1}}})
	if err == nil {
		d, err = d.GiveUp("a")
	}
	if _, possible := d.Cancel(); possible || err != nil {
		t.Errorf("a cancel removes the last living member: %v", err)
	}
}
