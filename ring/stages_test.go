package ring

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

// parseStage returns the document for a text such as "copying: a b=leaving c=joining!", which has
// the stage and the members. The default status is "member", and "!" marks a force-removed member.
func parseStage(text string) Document {
	stage, members, _ := strings.Cut(text, ":")
	d := Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 4}
	d.Stage = Stage(strings.TrimPrefix(stage, "none"))

	for field := range strings.FieldsSeq(members) {
		field, isDead := strings.CutSuffix(field, "!")
		name, status, _ := strings.Cut(field, "=")
		m := newMember(name)
		m.Status = cmp.Or(Status(status), StatusMember)
		m.Dead = isDead
		d.Members = append(d.Members, m)
	}
	return d
}

func newMember(name string) Member { return Member{UUID: name, Name: name, Weight: 1} }

// formatStage is the inverse of parseStage.
func formatStage(d Document) string {
	text := cmp.Or(string(d.Stage), "none") + ":"
	for _, m := range d.Members {
		text += " " + m.UUID
		if m.Status != StatusMember {
			text += "=" + string(m.Status)
		}
		if m.Dead {
			text += "!"
		}
	}
	return text
}

const refused = "refused"

// checkSteps applies step to each key of cases, and expects the value. Each result must follow its
// parent, and must bar the members that it has dropped from rejoining.
func checkSteps(t *testing.T, step func(Document) (Document, bool), cases map[string]string) {
	t.Helper()
	for before, want := range cases {
		d := parseStage(before)
		next, ok := step(d)
		got := refused
		if ok {
			got = formatStage(next)
		}
		if got != want {
			t.Errorf("%q leads to %q, want %q", before, got, want)
		}
		if !ok {
			continue
		}

		if next.Version != 2 || next.Parent != d.Hash() || formatStage(d) != before {
			t.Errorf("%q was modified, or is not the parent of %+v", before, next)
		}
		for _, m := range d.Members {
			if isGone := next.findMember(m.UUID) == nil; isGone != slices.Contains(next.Removed, m.UUID) {
				t.Errorf("%q leads to %q with the removed members %v", before, got, next.Removed)
			}
		}
	}
}

func succeeded(d Document, err error) (Document, bool) { return d, err == nil }

func TestChangeBeginsOnlyAfterThePreviousHandover(t *testing.T) {
	leave := Change{Leave: []string{"b"}}
	checkSteps(t, func(d Document) (Document, bool) { return succeeded(d.Begin(leave)) }, map[string]string{
		"none: a b c":              "copying: a b=leaving c",
		"none: a b!":               "copying: a b=leaving!",
		"none: a b c!":             "copying: a b=leaving c=leaving!",
		"none: a b c=joining!":     "copying: a b=leaving",
		"none: a b c=left":         refused,
		"copying: a b c=joining":   refused,
		"switching: a b c=joining": refused,
		"none: a c":                refused,
		"none: b":                  refused,
	})

	replace := Change{Dead: []string{"b"}, Join: []Member{newMember("x")}}
	checkSteps(t, func(d Document) (Document, bool) { return succeeded(d.Invite(replace)) }, map[string]string{
		"none: a b":              "none: a b=leaving! x=joining",
		"copying: a b c=joining": refused,
	})
}

func TestLeavingMemberStaysUntilItHasHandedOver(t *testing.T) {
	checkSteps(t, Document.Advance, map[string]string{
		"copying: a b=leaving c=joining":    "switching: a b=leaving c=joining",
		"switching: a b=leaving c=joining":  "none: a b=left c",
		"switching: a b=leaving! c=joining": "none: a c",
		"switching: a b! c=joining":         "none: a b! c",
		"none: a b=left c":                  "none: a c",
		"none: a b=joining":                 refused,
		"none: a! b=leaving":                refused,
	})
}

func TestChangeRollsBackIfAKeyHasNoLiveNextOwner(t *testing.T) {
	singleReplica := []int{2, 1}
	checkSteps(t, func(d Document) (Document, bool) { return d.AdvanceFor(singleReplica) }, map[string]string{
		"switching: a=leaving b=joining!": "none: a",
		"switching: a b=joining!":         "copying: a b=joining!",
		"copying: a b=joining!":           "none: a",
		"copying: a b! c=leaving":         "none: a b! c",
		"copying: a! b=joining":           "switching: a! b=joining",
	})

	for n, want := range map[int]bool{1: true, 2: false} {
		d := parseStage("switching: a b=joining!")
		d.N = n
		if got := d.MustRollBack(); got != want {
			t.Errorf("with N=%d, MustRollBack returns %t", n, got)
		}
	}
}

func TestJoiningMemberIsNotDroppedOnceReadsRelyOnIt(t *testing.T) {
	checkSteps(t, func(d Document) (Document, bool) { return succeeded(d.GiveUp("b")) }, map[string]string{
		"copying: a b=joining c=joining":  "copying: a c=joining",
		"copying: a b c=joining":          "copying: a b! c=joining",
		"switching: a b=joining":          "switching: a b=joining!",
		"switching: a=leaving b=joining":  "switching: a=leaving b=joining!",
		"copying: a=leaving b=joining":    refused,
		"switching: a=leaving! b=joining": refused,
		"none: a c":                       refused,
	})

	x := newMember("x")
	checkSteps(t, func(d Document) (Document, bool) { return succeeded(d.Substitute("b", x)) }, map[string]string{
		"none: a b=joining":      "none: a x=joining",
		"copying: a b=joining":   "copying: a x=joining",
		"switching: a b=joining": refused,
		"copying: a b c=joining": refused,
		"copying: a c=joining":   refused,
		"copying: b=joining x":   refused,
	})

	checkSteps(t, Document.Cancel, map[string]string{
		"copying: a=leaving b=leaving! c=joining": "none: a b!",
		"switching: a b=joining":                  refused,
		"none: a b=left":                          refused,
	})
}

func TestConsistentTypeIsNotCreatedDuringAChange(t *testing.T) {
	checkSteps(t, func(d Document) (Document, bool) { return succeeded(d.OpenBuiltInType()) }, map[string]string{
		"none: a b":              "none: a b",
		"none: a b=joining":      refused,
		"copying: a b=joining":   refused,
		"switching: a b=joining": refused,
		"none: a b=left":         refused,
	})
}

func TestRingIsSettledOnlyIfNoChangeIsPending(t *testing.T) {
	for text, want := range map[string]bool{
		"none: a b":         true,
		"none: a b!":        false,
		"none: a b=joining": false,
		"none: a b=leaving": false,
		"none: a b=left":    false,
		"copying: a b":      false,
		"switching: a b":    false,
	} {
		if got := mustNew(t, parseStage(text)).Settled(); got != want {
			t.Errorf("%q is settled: %t", text, got)
		}
	}
}

func TestRolesOfMembersInEachStage(t *testing.T) {
	type roles struct{ readOwners, owners, holders, gainers string }
	for text, want := range map[string]roles{
		"none: a b=leaving c! d=joining":      {"abc", "abc", "ab", ""},
		"copying: a b=leaving c! d=joining":   {"abc", "abcd", "abd", "d"},
		"switching: a b=leaving c! d=joining": {"acd", "abcd", "abd", ""},
		"none: a b=left c d":                  {"acd", "acd", "acd", ""},
	} {
		r := mustNew(t, parseStage(text))
		names := func(members []int) (all string) {
			for _, m := range slices.Sorted(slices.Values(members)) {
				all += r.Members()[m].Name
			}
			return all
		}

		for p := range uint16(r.Partitions()) {
			var got roles
			got.holders = names(r.Holders(p, 0)) // This comes first, in case it modifies the ring.
			got.owners = names(r.Owners(p, 0))
			got.readOwners = names(r.ReadOwners(p, 0))
			got.gainers = names(slices.DeleteFunc([]int{0, 1, 2, 3}, func(m int) bool { return !r.Gains(m, p, 0) }))

			if candidates := names(r.Candidates(p)); got != want || candidates != want.readOwners {
				t.Fatalf("%q, partition %d: %+v with the candidates %s, want %+v", text, p, got, candidates, want)
			}
		}
	}
}

// A member that is wrongly left out would miss writes, or would delete its replica as misplaced.
func TestChangeCoversTheOldAndNewOwnersOfEveryNVal(t *testing.T) {
	before := mustNew(t, parseStage("none: a b c d e f=joining"))
	copying := mustNew(t, parseStage("copying: a=leaving b c d e f=joining"))
	after := mustNew(t, parseStage("none: a=left b c d e f"))

	for _, n := range []int{1, 3, 4} {
		for p := range uint16(copying.Partitions()) {
			for m := range copying.Members() {
				isOld := slices.Contains(before.Preference(p)[:n], m)
				isNew := slices.Contains(after.Preference(p)[:n], m)
				isOwner := isOld || isNew

				for method, isRight := range map[string]bool{
					"ReadOwners": slices.Contains(copying.ReadOwners(p, n), m) == isOld,
					"Owners":     slices.Contains(copying.Owners(p, n), m) == isOwner,
					"Holders":    slices.Contains(copying.Holders(p, n), m) == isOwner,
					"Owns":       copying.Owns(m, p, n) == isOwner,
					"Gains":      copying.Gains(m, p, n) == (isNew && !isOld),
				} {
					if !isRight {
						t.Fatalf("%s is wrong about member %d, partition %d and n_val %d", method, m, p, n)
					}
				}
			}
		}
	}
}

func TestNewPlaceAppliesOnlyIfTheChangeFinishes(t *testing.T) {
	d := parseStage("none: a b")
	copying, err := d.Begin(Change{Place: map[string]Place{"b": {Weight: 2, Zone: "z"}}})
	if err != nil {
		t.Fatal(err)
	}

	if canceled, _ := copying.Cancel(); !slices.Equal(canceled.Members, d.Members) {
		t.Errorf("the canceled change leaves the members %+v", canceled.Members)
	}

	switching, _ := copying.Advance()
	finished, _ := switching.Advance()
	want := Member{UUID: "b", Name: "b", Weight: 2, Zone: "z", Status: StatusMember}
	if got := finished.Members[1]; got != want {
		t.Errorf("the finished change leaves the member %+v, want %+v", got, want)
	}
}

func TestReplacementsPassOnTheOriginalTokens(t *testing.T) {
	d := parseStage("none: a! b! c")
	d.Members[1].Name = "reused"
	d.Members[1].Tokens = "original"

	first, err := d.Begin(Change{Join: []Member{{UUID: "x", Name: "reused", Weight: 1, Tokens: "b"}}})
	if err != nil {
		t.Fatal(err)
	}
	second, err := first.Substitute("x", newMember("y"))
	if err != nil {
		t.Fatal(err)
	}

	for _, next := range []Document{first, second} {
		replacement := next.Members[3]
		old := mustNew(t, next).Predecessor(replacement)
		if replacement.Tokens != "original" || old == nil || old.UUID != "b" {
			t.Errorf("%+v replaces %+v, want the member b and its tokens", replacement, old)
		}
	}
}

func TestOnlyAJoiningMemberReplacesAForceRemovedOwner(t *testing.T) {
	for text, want := range map[string]bool{
		"none: a b! x=joining":         true,
		"none: a b x=joining":          false,
		"none: a b=joining! x=joining": false,
		"none: a b! x=joining!":        false,
		"none: a b! x":                 false,
	} {
		d := parseStage(text)
		d.Members[2].Tokens = "b"
		if old := mustNew(t, d).Predecessor(d.Members[2]); (old != nil) != want {
			t.Errorf("in %q, x replaces %+v", text, old)
		}
	}
}

func TestEveryChangeButAForceRemovalMovesData(t *testing.T) {
	for _, c := range []Change{
		{Dead: []string{"a"}},
		{Join: []Member{newMember("x")}},
		{Leave: []string{"a"}},
		{Place: map[string]Place{"a": {Weight: 2}}},
		{Replication: Replication{N: 5}},
	} {
		if got := c.MovesData(); got != (c.Dead == nil) {
			t.Errorf("%+v moves data: %t", c, got)
		}
	}
}

func TestBuiltInTypeOpensWithTheDefaultNVal(t *testing.T) {
	d := parseStage("none: a b")
	d.Replication = Replication{N: 5}
	next, err := d.OpenBuiltInType()
	if err != nil {
		t.Fatal(err)
	}
	if err := d.CheckConsistentTypesOf(next); err != nil {
		t.Error(err)
	}

	r := mustNew(t, next)
	want := ConsistentType{Name: BuiltInConsistentType, N: d.N, Open: true}
	if got, isListed := r.ConsistentType(BuiltInConsistentType); !isListed || got != want {
		t.Errorf("the type is %+v, want %+v", got, want)
	}
	if got, isListed := r.ConsistentType("another"); isListed {
		t.Errorf("an ordinary type is listed as %+v", got)
	}

	if err := next.CheckConsistentTypesOf(mustReserve(t, next, "another", 3)); err != nil {
		t.Errorf("a later reservation is refused: %v", err)
	}
}

func TestChangeToAnNPerZoneAppliesToEveryNVal(t *testing.T) {
	d := parseStage("none: a b")
	d.Members[0].Zone = "z"
	perZone := Replication{N: 2, PerZone: true}
	d, err := d.Begin(Change{Leave: []string{"b"}, Replication: perZone})
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []int{1, 2, 2} {
		r := mustNew(t, d)
		if got := r.Count(1); got != want || d.FinalReplication() != perZone {
			t.Errorf("stage %q: the n_val 1 counts as %d on the way to %v", d.Stage, got, d.FinalReplication())
		}
		if _, isChanging := r.NextReplication(); isChanging != (d.Stage != StageNone) {
			t.Errorf("stage %q: N is changing: %t", d.Stage, isChanging)
		}
		d, _ = d.Advance()
	}
}
