package hintedhandoff

import (
	"slices"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// n1, n2 and n3 own everything. n4 is to take the place of n1.
func TestTargetsWhileOwnersChange(t *testing.T) {
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 16}
	for _, name := range []string{"n1", "n2", "n3", "n4"} {
		doc.Members = append(doc.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	doc.Stage, doc.Members[0].Status, doc.Members[3].Status = ring.StageCopying, ring.StatusLeaving, ring.StatusJoining
	for _, c := range []struct {
		what, owner string
		dead        []int
		want        []int
	}{
		{"a present owner", "n1", nil, []int{0}},
		{"a next owner", "n4", nil, []int{3}},
		{"a former member", "n9", nil, []int{0, 1, 2, 3}},
		{"an owner that was given up", "n1", []int{0}, []int{1, 2, 3}},
		{"a former member, one was given up", "n9", []int{1}, []int{0, 2, 3}},
	} {
		d := doc
		d.Members = slices.Clone(doc.Members)
		for _, m := range c.dead {
			d.Members[m].Dead = true
		}
		r, err := ring.New(d)
		if err != nil {
			t.Fatal(err)
		}
		got := hintRecipients(&cluster.View{Ring: r}, c.owner, 0, 3)
		if slices.Sort(got); !slices.Equal(got, c.want) {
			t.Errorf("a hint for %s goes to %v, want %v", c.what, got, c.want)
		}
	}
}
