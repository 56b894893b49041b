package antientropy

import (
	"fmt"
	"math/bits"
	"slices"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// copyingRings returns rings in the copying stage: for joins, leaves and both, each also with one member force-removed.
func copyingRings(t *testing.T) (rings []*ring.Ring) {
	member := func(i int) ring.Member {
		return ring.Member{UUID: fmt.Sprint("m", i), Name: fmt.Sprint("m", i), Weight: 1, Status: ring.StatusMember}
	}
	for size := 2; size <= 5; size++ {
		d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
		for i := range size {
			d.Members = append(d.Members, member(i))
		}
		join, leave := []ring.Member{member(8), member(9)}, []string{"m0"}
		for _, change := range []ring.Change{{Join: join}, {Leave: leave}, {Join: join, Leave: leave}} {
			copying, err := d.Begin(change)
			if err != nil {
				t.Fatal(err)
			}
			withDead, err := copying.GiveUp(copying.Members[len(copying.Members)-1].UUID)
			if err != nil {
				t.Fatal(err)
			}
			for _, doc := range []ring.Document{copying, withDead} {
				r, err := ring.New(doc)
				if err != nil {
					t.Fatal(err)
				}
				rings = append(rings, r)
			}
		}
	}
	return rings
}

// No matter which owners have a write, it has no fewer replicas after a change in which every owner
// has skipped the partitions that it may skip.
func TestSkippingCopyLosesNoReplica(t *testing.T) {
	nVals, skipped := []int{1, 3, 4}, 0
	for _, r := range copyingRings(t) {
		dead := func(m int) bool { return r.Members()[m].Dead }
		skippable := map[int][]uint16{}
		for m := range r.Members() {
			skippable[m] = newPlacement(&cluster.View{Ring: r, Self: m, Levels: nVals}, nil).skippable
			skipped += len(skippable[m])
		}
		for p := range uint16(r.Partitions()) {
			for _, n := range nVals {
				present := slices.DeleteFunc(slices.Clone(r.Preference(p)[:r.EffectiveN(n)]), dead)
				next := slices.DeleteFunc(slices.Clone(r.Also().Owners(p, n)), dead)
				for holders := 1; holders < 1<<len(present); holders++ {
					after := 0
					for _, m := range next {
						if i := slices.Index(present, m); i >= 0 && holders>>i&1 == 1 || !slices.Contains(skippable[m], p) {
							after++
						}
					}
					if after < min(bits.OnesCount(uint(holders)), len(next)) {
						t.Fatalf("owners %v become %v, and a write that is on %03b of them is left with %d replicas", present, next, holders, after)
					}
				}
			}
		}
	}
	if skipped == 0 {
		t.Error("no owner may skip a partition, so the test proves nothing")
	}
}
