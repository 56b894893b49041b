package coverage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/ring"
)

// A cover must overlap every majority of all owners, and every majority of a zone that still exists.
func TestZoneCoverEqualsNaiveModel(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 2))
		owners := random.Perm(1 + random.IntN(9))
		d := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 1}
		groups := map[string][]int{"all": owners}
		for m := range owners {
			zone := []string{"a", "b", "", "removed"}[random.IntN(min(m+1, 4))]
			name := fmt.Sprint("n", m)
			d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Zone: zone, Weight: 1, Status: ring.StatusMember, Dead: zone == "removed"})
			if zone == "a" || zone == "b" {
				groups[zone] = append(groups[zone], m)
			}
		}
		r, err := ring.New(d)
		if err != nil {
			t.Fatal(err)
		}
		cover := OfZones(r, owners)
		for _, m := range owners {
			if d.Members[m].Dead || random.IntN(6) == 0 {
				cover = cover.Without(m, "down")
			}
		}
		canMissAny := func(read []int) bool {
			for _, group := range groups {
				var slots []int
				for slot, m := range group {
					if slices.Contains(read, m) {
						slots = append(slots, slot)
					}
				}
				if canMiss(make([]ownerState, len(group)), slots, 0) {
					return true
				}
			}
			return false
		}
		if cover.IsCovered() == canMissAny(cover.Readable) {
			t.Fatalf("seed %d: IsCovered is %v with the owners %v of %v", seed, cover.IsCovered(), cover.Readable, groups)
		}
	}
}
