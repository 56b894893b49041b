package ring

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The owners in a zone must be those that its members would have as a cluster without zones. So neither the switch to an N per
// zone nor any change in another zone moves a replica.
func TestEachZoneChoosesItsOwnersAlone(t *testing.T) {
	for seed := range uint64(40) {
		rnd := rand.New(rand.NewPCG(seed, 4))
		d := testDocument(fmt.Sprint(seed), 16, 3, 1+rnd.IntN(14))
		d.Replication = Replication{N: 1 + rnd.IntN(4), PerZone: true}
		zones := map[string][]Member{}
		for i := range d.Members {
			zone := fmt.Sprint("z", rnd.IntN(3))
			d.Members[i].Weight = 1 + rnd.IntN(3)
			zones[zone] = append(zones[zone], d.Members[i])
			d.Members[i].Zone = zone
		}
		var alone []*Ring
		for _, members := range zones {
			part := d
			part.Members, part.N, part.Replication = members, d.Replication.N, Replication{}
			alone = append(alone, mustNew(t, part))
		}
		r := mustNew(t, d)
		for p := range d.Partitions {
			want := map[string]bool{}
			for _, part := range alone {
				maps.Copy(want, ownerSet(part, p))
			}
			if got := ownerSet(r, p); !maps.Equal(got, want) || len(r.ReadOwners(uint16(p), 1)) != len(want) {
				t.Fatalf("seed %d, partition %d: the owners are %v, want %v for every n_val", seed, p, got, want)
			}
		}
	}
}

func TestStagesOfAChangeOfN(t *testing.T) {
	d, err := testDocument("n", 8, 3, 5).Invite(Change{Join: []Member{{UUID: "x", Name: "x", Weight: 1}}, Replication: Replication{N: 5}})
	if err == nil {
		d, err = d.Begin(Change{})
	}
	if err != nil {
		t.Fatal(err)
	}
	if back, ok := d.Cancel(); !ok || back.SetsReplication() || back.Validate() != nil {
		t.Errorf("the cancelled change left %+v", back)
	}
	for _, reads := range []int{3, 5, 5} {
		r := mustNew(t, d)
		got := []int{r.N(), r.EffectiveN(0), r.EffectiveN(3), r.EffectiveN(4), r.EffectiveN(PinnedNVal(3)), r.Format()}
		if want := []int{reads, reads, reads, 4, 3, 4}; !slices.Equal(got, want) || len(r.Owners(0, 3)) < 5 {
			t.Errorf("stage %q: %v with the owners %v, want %v", d.Stage, got, r.Owners(0, 3), want)
		}
		if decoded, err := DecodeDocument(d.marshal()); err != nil || decoded.Hash() != d.Hash() {
			t.Errorf("stage %q does not survive its encoding: %v", d.Stage, err)
		}
		d, _ = d.Advance()
	}
}

func TestInvalidChangesOfN(t *testing.T) {
	for want, n := range map[string]Replication{"has no zone": {N: 3, PerZone: true}, "is 65": {N: 65}, "is -1": {N: -1}} {
		if _, err := testDocument("n", 8, 3, 3).Begin(Change{Replication: n}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", n, err, want)
		}
	}
}
