package coverage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/ring"
)

// A certain choice must overlap every majority of all owners, and every majority of a zone that still exists.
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
		otherHints, zoned := random.IntN(2), []string{"a", "b"}[:random.IntN(3)]
		canMissAny := func(read []int) bool {
			for name, group := range groups {
				hints := otherHints
				for _, zone := range zoned {
					if name == "all" || name == zone || groups[zone] == nil {
						hints++
					}
				}
				var slots []int
				for slot, m := range group {
					if slices.Contains(read, m) {
						slots = append(slots, slot)
					}
				}
				if canMiss(make([]ownerState, len(group)), slots, hints) {
					return true
				}
			}
			return false
		}
		if chosen, isCertain := cover.Choose(otherHints, zoned...); isCertain == canMissAny(cover.Readable) || isCertain && canMissAny(chosen) {
			t.Fatalf("seed %d: chose %v of %v (certain: %v) for %v", seed, chosen, cover.Readable, isCertain, groups)
		}
	}
}
