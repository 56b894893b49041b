package ring

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// hasThreeOwnersPerZone reports whether n_val = 3 * zones gives each zone three owners of every partition.
func hasThreeOwnersPerZone(r *Ring, zones int) bool {
	for p := range r.Partitions() {
		owners := map[string]int{}
		for _, m := range r.ReadOwners(uint16(p), 3*zones) {
			owners[r.Members()[m].Zone]++
		}
		for _, count := range owners {
			if count != 3 || len(owners) != zones {
				return false
			}
		}
	}
	return true
}

func TestEachZoneHasThreeOwners(t *testing.T) {
	for seed := range longtest.Sample[uint64](25, 100) {
		random := rand.New(rand.NewPCG(seed, 1))
		zones := 2 + random.IntN(2)
		newMember := func(zone int) Member {
			id := fmt.Sprintf("%016x", random.Uint64())
			return Member{UUID: id, Name: id, Zone: fmt.Sprint("z", zone), Weight: 1 + random.IntN(3), Status: StatusMember}
		}
		d := Document{Cluster: "c", Version: 1, Partitions: 32, N: 1 + random.IntN(zones+2), Tokens: 8}
		var spare []string // the members without which each zone still has three
		for zone := range zones {
			for i := range 3 + random.IntN(6) {
				m := newMember(zone)
				d.Members = append(d.Members, m)
				if i >= 3 {
					spare = append(spare, m.UUID)
				}
			}
		}
		for range 3 {
			leaving := random.IntN(len(spare) + 1)
			joiner := newMember(random.IntN(zones))
			next, err := d.Begin(Change{Join: []Member{joiner}, Leave: spare[:leaving]})
			if err != nil {
				t.Fatal(err)
			}
			spare = append(spare[leaving:], joiner.UUID)
			for isOpen := true; isOpen; next, isOpen = d.Advance() {
				d = next
				if !hasThreeOwnersPerZone(mustNew(t, d), zones) {
					t.Fatalf("seed %d: the zones have unequal numbers of owners in %+v", seed, d)
				}
			}
		}
	}
}

// Only one of the cluster's N owners is reserved for each zone, which is why the manual sets n_val on buckets.
func TestLargeClusterNDoesNotBalanceZones(t *testing.T) {
	d := testDocument("zones", 32, 6, 8)
	for i := range d.Members {
		d.Members[i].Zone = fmt.Sprint("z", i%2)
	}
	if hasThreeOwnersPerZone(mustNew(t, d), 2) {
		t.Error("the placement of released rings has changed")
	}
}
