package coverage

import (
	"fmt"
	"slices"
	"testing"

	"cartwheel/ring"
)

// replacingRing returns a ring in which each key has all old members as its current owners.
func replacingRing(t *testing.T, stage ring.Stage, owners, replaced int) *ring.Ring {
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 2, N: owners, Tokens: 8, Stage: stage}
	for i := range owners + replaced {
		member := ring.Member{UUID: fmt.Sprint("uuid-", i), Name: fmt.Sprint("n", i), Weight: 1, Status: ring.StatusMember}
		if i < replaced {
			member.Status = ring.StatusLeaving
		} else if i >= owners {
			member.Status = ring.StatusJoining
		}
		doc.Members = append(doc.Members, member)
	}

	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestOwnersAreUnreadIfAListCanDoWithoutThem(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		for owners := 1; owners <= 5; owners++ {
			for replaced := 1; replaced <= owners; replaced++ {
				r := replacingRing(t, stage, owners, replaced)
				other := r.Also().Owners(0, owners)
				cover := Of(r.ReadOwners(0, owners))
				for _, member := range other {
					cover = cover.Without(member, "down")
				}

				var want []int
				if cover.IsCovered() {
					want = other
				}
				if got := UnreadOwners(r, 0, owners, ""); !slices.Equal(got, want) {
					t.Errorf("%s, with %d of %d owners replaced: got %v, want %v", stage, replaced, owners, got, want)
				}
			}
		}
	}
}
