package dataloss

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

func documentOf(members int) ring.Document {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for i := range members {
		name := fmt.Sprint("n", i+1)
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	return d
}

func ringOf(t *testing.T, d ring.Document, errs ...error) *ring.Ring {
	t.Helper()
	r, err := ring.New(d)
	if errs = append(errs, err); slices.ContainsFunc(errs, func(err error) bool { return err != nil }) {
		t.Fatal(errs)
	}
	return r
}

func bucket(nVal int, changes ...func(*props.Properties)) props.Properties {
	b := props.Properties{NVal: nVal, W: props.Majority, DW: props.Majority, DWFollowsW: true, RW: props.Majority, SloppyQuorum: true}
	for _, change := range changes {
		change(&b)
	}
	return b
}

// allDataOf returns the loss of all data of the named members.
func allDataOf(names string) (lost []Copies) {
	for _, name := range strings.Fields(names) {
		lost = append(lost, Copies{name, name, Scope{All: true}})
	}
	return lost
}

// canAcknowledge tries every way of filling the owners' slots with nodes from a set, as a coordinator
// would, and reports whether one of them meets the quorum.
func canAcknowledge(owners, fallbacks []int, nodes uint, sloppy bool, w, pw int) bool {
	if len(owners) == 0 {
		return w <= 0 && pw <= 0
	}
	if canAcknowledge(owners[1:], fallbacks, nodes, sloppy, w, pw) ||
		nodes>>owners[0]&1 == 1 && canAcknowledge(owners[1:], fallbacks, nodes, sloppy, w-1, pw-1) {
		return true
	}
	return sloppy && slices.ContainsFunc(fallbacks, func(f int) bool {
		return nodes>>f&1 == 1 && canAcknowledge(owners[1:], fallbacks, nodes&^(1<<f), sloppy, w-1, pw)
	})
}

// Data is at risk exactly if the lost members could have acknowledged a write on their own.
func TestAssessFollowsTheWritePath(t *testing.T) {
	for members := 1; members <= 5; members++ {
		r := ringOf(t, documentOf(members))
		for code := range 4 * 4 * 3 * 2 {
			nVal, w, pw, sloppy := 1+code%4, 1+code/4%4, code/16%3, code/48 == 1
			n := r.EffectiveN(nVal)
			if w > n || pw > n {
				continue
			}
			b := props.Properties{NVal: nVal, W: props.Quorum(w), RW: props.All, PW: props.Quorum(pw), SloppyQuorum: sloppy}
			for nodes := uint(1); nodes < 1<<members; nodes++ {
				var lost []Copies
				for rest := nodes; rest != 0; rest &= rest - 1 {
					lost = append(lost, allDataOf(r.Members()[bits.TrailingZeros(rest)].Name)...)
				}
				want := None
				for p := range uint16(r.Partitions()) {
					list := r.Preference(p)
					if canAcknowledge(list[:n], nil, nodes, false, n, 0) {
						want = Certain
					} else if canAcknowledge(list[:n], list[n:], nodes, sloppy, w, pw) {
						want = max(want, Possible)
					}
				}
				if got := Assess(r, []props.Properties{b}, nil, lost); got.Severity != want {
					t.Fatalf("%d members, %+v, lost %v: %+v, want severity %d", members, b, lost, got, want)
				}
			}
		}
	}
}

func TestAssess(t *testing.T) {
	usual, single := []props.Properties{bucket(3)}, []props.Properties{bucket(3), bucket(1)}
	three, five := ringOf(t, documentOf(3)), ringOf(t, documentOf(5))
	copying, err := documentOf(3).Begin(ring.Change{Join: []ring.Member{{UUID: "n4", Name: "n4", Weight: 1}}, Leave: []string{"n3"}})
	switching, _ := copying.Advance()
	some := func(name string, scope Scope) []Copies { return []Copies{{name, name, scope}} }
	first := three.Members()[three.Preference(2)[0]].Name
	for name, c := range map[string]struct {
		ring          *ring.Ring
		buckets       []props.Properties
		earlier, lost []Copies
		want          Severity
		text          string
	}{
		"one member":              {five, usual, nil, allDataOf("n1"), None, ""},
		"any two members":         {five, usual, nil, allDataOf("n1 n2"), Possible, "16 partitions may exist only on n1, n2, because a write (n_val=3) is acknowledged when it has reached 2 nodes"},
		"an owner is recovering":  {three, usual, some("n1", Scope{Partitions: []uint16{2}}), allDataOf("n2"), Possible, "in 1 partition may"},
		"other partitions":        {three, usual, some("n1", Scope{Partitions: []uint16{2}}), some("n2", Scope{Partitions: []uint16{3}}), None, ""},
		"the same member twice":   {five, usual, allDataOf("n1"), allDataOf("n1"), None, ""},
		"nothing new":             {three, usual, allDataOf("n1 n2"), some("n3", Scope{Hints: true}), None, ""},
		"a former member":         {three, usual, allDataOf("n9"), allDataOf("n1"), Possible, "only on n1, n9"},
		"the smallest n_val":      {three, single, nil, allDataOf("n1"), Certain, "(n_val=1) are on n1"},
		"a key with one replica":  {three, single, nil, some(first, Scope{Partitions: []uint16{2}, NVal: 1}), Certain, "1 partition"},
		"a key with three":        {three, single, nil, some(first, Scope{Partitions: []uint16{2}, NVal: 3}), None, ""},
		"a hint as the only copy": {three, single, nil, some("n1", Scope{Hints: true}), Possible, "is acknowledged when it has reached only 1 node"},
		"w=1 with an explicit dw=quorum": {three, []props.Properties{bucket(3, func(b *props.Properties) { b.W, b.DWFollowsW = 1, false })},
			nil, allDataOf("n1"), None, ""},
		"deletes with rw=1": {three, []props.Properties{bucket(3, func(b *props.Properties) { b.RW = 1 })},
			nil, allDataOf("n1"), Possible, "is acknowledged when it has reached only 1 node"},
		"a joining member":                           {ringOf(t, copying, err), single, allDataOf("n9"), allDataOf("n4"), None, ""},
		"a joining member that already serves reads": {ringOf(t, switching), single, nil, allDataOf("n4"), None, ""},
		"a leaving member":                           {ringOf(t, copying), single, nil, allDataOf("n3"), Certain, "are on n3"},
		"after it has been copied":                   {ringOf(t, switching), single, nil, allDataOf("n3"), Possible, "only on n3"},
	} {
		if got := Assess(c.ring, c.buckets, c.earlier, c.lost); got.Severity != c.want || !strings.Contains(got.Text, c.text) {
			t.Errorf("%s: %+v, want severity %d and %q", name, got, c.want, c.text)
		}
	}
}

// While the next owners were copying, the leaving member could acknowledge a write with only its
// own replica and a hint.
func TestMemberThatHasLeftMayHaveHints(t *testing.T) {
	d := documentOf(3)
	d.Members[2].Status = ring.StatusLeft
	r, lost := ringOf(t, d), []Copies{{"n3", "n3", Scope{All: true}}}
	oneCopy := bucket(3, func(b *props.Properties) { b.W = 1 })
	if risk := Assess(r, []props.Properties{oneCopy}, nil, lost); risk.Severity != Possible {
		t.Errorf("with w=1: %+v", risk)
	}
	if risk := Assess(r, []props.Properties{bucket(3)}, nil, lost); risk.Severity != None {
		t.Errorf("with the default quorums: %+v", risk)
	}
}

func TestAssessLocalWrites(t *testing.T) {
	d := documentOf(8)
	for i := range d.Members {
		d.Members[i].Zone = []string{"east", "west"}[i/4]
	}
	r := ringOf(t, d)
	local := func(b *props.Properties) { b.W = props.LocalMajority }
	each := func(b *props.Properties) { b.W = props.EachMajority }
	strict := func(b *props.Properties) { b.SloppyQuorum = false }
	ownerAndHints := append(allDataOf("n1"), Copies{"n2", "n2", Scope{Hints: true}})
	for name, c := range map[string]struct {
		bucket          props.Properties
		lost            []Copies
		report, removal Severity
	}{
		"one member in each zone":      {bucket(6, local), allDataOf("n1 n5"), None, None},
		"two members of a zone":        {bucket(6, local), allDataOf("n1 n2"), Possible, Possible},
		"a whole zone":                 {bucket(6, local, strict), allDataOf("n1 n2 n3 n4"), Possible, Possible},
		"an owner and a fallback node": {bucket(6, local), ownerAndHints, Possible, Possible},
		"hints that do not count":      {bucket(6, local, strict), ownerAndHints, None, None},
		"only requests are local":      {bucket(6), allDataOf("n1 n2"), None, Possible},
		"each_quorum":                  {bucket(6, each), allDataOf("n1 n2"), None, Possible},
		"a zone's only owner":          {bucket(3, local), allDataOf("n1"), Possible, Possible},
		"the defaults":                 {bucket(3), allDataOf("n1"), None, None},
	} {
		for isRemoval, want := range map[bool]Severity{false: c.report, true: c.removal} {
			a := newAssessment(r, nil, c.lost)
			if isRemoval {
				a.removing = []string{c.lost[0].Member}
			}
			if got := a.assess([]props.Properties{c.bucket}); got.Severity != want {
				t.Errorf("%s (removal: %v): %+v, want severity %d", name, isRemoval, got, want)
			}
		}
	}
}

func TestAssessFollowsTheClustersN(t *testing.T) {
	withN := func(n ring.Replication) ring.Document {
		d := documentOf(6)
		d.Replication = n
		for i := range d.Members {
			d.Members[i].Zone = []string{"east", "west"}[i/3]
		}
		return d
	}
	three := ring.Replication{N: 3, PerZone: true}
	perZone, total := withN(three), withN(ring.Replication{N: 6})
	starting, ending := total, perZone
	starting.Stage, starting.NextReplication = ring.StageCopying, three
	ending.Stage, ending.NextReplication = ring.StageSwitching, total.Replication
	withW := func(w props.Quorum) props.Properties { return bucket(3, func(b *props.Properties) { b.W = w }) }
	consistent := bucket(3, func(b *props.Properties) { b.Consistent, b.SloppyQuorum = true, false })
	for name, c := range map[string]struct {
		document   ring.Document
		bucket     props.Properties
		lost, text string
	}{
		"a local majority":       {perZone, bucket(3), "n1 n2", "2 nodes in zone east"},
		"one node per zone":      {perZone, withW(2), "n1 n4", ""},
		"a numeric quorum":       {perZone, withW(1), "n4", "only 1 node in zone west"},
		"a consistent type":      {perZone, consistent, "n1 n2 n3", ""},
		"a total":                {total, bucket(3), "n1 n2", ""},
		"the next placement":     {starting, bucket(3), "n1 n2", "in zone east"},
		"the previous placement": {ending, bucket(3), "n1 n2", "in zone east"},
		"a raised N":             {total, bucket(3), "n1 n2 n3 n4", "(n_val=6)"},
		"a pinned n_val":         {total, bucket(ring.PinnedNVal(3)), "n1 n2", "16 partitions may exist only on n1, n2, because a write (n_val=3)"},
	} {
		got := Assess(ringOf(t, c.document), []props.Properties{c.bucket}, nil, allDataOf(c.lost))
		if (got.Severity == None) != (c.text == "") || !strings.Contains(got.Text, c.text) {
			t.Errorf("%s: got %+v, want %q", name, got, c.text)
		}
	}
}

// A rollback discards the copies of the next owners, so they do not save the keys of a force-removed member.
func TestRollbackLosesKeysThatOnlyNextOwnersHave(t *testing.T) {
	d := documentOf(6)
	d.Stage, d.Members[3].Status = ring.StageSwitching, ring.StatusLeaving
	d.Members[4].Status, d.Members[5].Status = ring.StatusJoining, ring.StatusJoining
	tracker, _ := New(Config{Buckets: func() []props.Properties { return []props.Properties{bucket(1)} }}, nil)
	if got := tracker.RemovalRisk(ringOf(t, d), []string{"n6"}); got.Severity != None {
		t.Errorf("the rollback alone has the risk %+v", got)
	}
	if got := tracker.RemovalRisk(ringOf(t, d), []string{"n4"}); got.Severity != Possible {
		t.Errorf("the removal of the leaving member alone has the risk %+v", got)
	}
	oneDead, err := d.GiveUp("n4")
	bothDead, err2 := oneDead.GiveUp("n6")
	r, lost := ringOf(t, bothDead, err, err2), 0
	for p := range uint16(d.Partitions) {
		if r.Members()[previousOwners(r, p, 1)[0]].Dead {
			lost++
		}
	}
	want := Risk{Certain, fmt.Sprintf("the only replicas of %d partitions (n_val=1) are on n4", lost)}
	if got := tracker.RemovalRisk(ringOf(t, d), []string{"n4", "n6"}); got != want {
		t.Errorf("the removal of both has the risk %+v, want %+v", got, want)
	}
	if got := tracker.RemovalRisk(ringOf(t, oneDead), []string{"n6"}); got.Severity != Certain {
		t.Errorf("the second removal has the risk %+v", got)
	}
	if got := Assess(r, []props.Properties{bucket(1)}, allDataOf("n4"), allDataOf("n6")); got.Severity != Certain {
		t.Errorf("the second removal is reported as %+v", got)
	}
}
