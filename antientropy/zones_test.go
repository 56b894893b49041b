package antientropy

import (
	"fmt"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

func TestOwnersCopyWhenTheirZoneChanges(t *testing.T) {
	for name, test := range map[string]struct {
		change           func(members []ring.Member)
		copies, skipping bool
	}{
		"a new weight": {func(m []ring.Member) { m[1].Next = ring.Place{Weight: 2, Zone: "a"} }, false, false},
		"a new zone":   {func(m []ring.Member) { m[3].Next = ring.Place{Weight: 1, Zone: "a"} }, true, false},
		"three owners become two": {func(m []ring.Member) {
			m[1].Status, m[5].Status = ring.StatusLeaving, ring.StatusJoining
		}, true, false},
		// This is safe only because both owners have every local write, even if they once were three.
		"two owners become one": {func(m []ring.Member) {
			m[1].Status, m[5].Status = ring.StatusLeaving, ring.StatusJoining
			m[2].Zone = "b"
		}, true, true},
		"three owners become one": {func(m []ring.Member) {
			m[1].Status, m[5].Status = ring.StatusLeaving, ring.StatusJoining
			m[2].Status, m[4].Status = ring.StatusLeaving, ring.StatusJoining
		}, true, false},
	} {
		doc := ring.Document{Cluster: "c", Version: 2, Parent: fmt.Sprintf("%064d", 1), Partitions: 1, N: 3, Tokens: 16, Stage: ring.StageCopying}
		for i, zone := range "aaabbb" {
			doc.Members = append(doc.Members, ring.Member{
				UUID: fmt.Sprint("u", i), Name: fmt.Sprint("n", i), Weight: 1, Zone: string(zone), Status: ring.StatusMember,
			})
		}
		test.change(doc.Members)
		r, err := ring.New(doc)
		if err != nil {
			t.Fatal(err)
		}
		p := newPlacement(&cluster.View{Ring: r, Levels: []int{6}}, nil)
		if len(p.moving) > 0 != test.copies || len(p.skippable) > 0 != test.skipping {
			t.Errorf("%s: the node copies the partitions %v, and may skip %v", name, p.moving, p.skippable)
		}
	}
}
