package dataloss

import (
	"slices"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// Removing an owner of a consistent key is a risk exactly if the removed and the recovering owners together are a majority,
// whichever quorums the type's properties ask for.
func TestRemovalOfAMajorityOfConsistentOwners(t *testing.T) {
	d := documentOf(5)
	d.Partitions = 1
	r := ringOf(t, d)
	for n := 1; n <= 6; n++ {
		table, err := props.NewTable(props.Config{Node: "n1", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
		if err != nil {
			t.Fatal(err)
		}
		table.SetConsistentTypes([]ring.ConsistentType{{Name: "locks", N: n, Open: true}})
		change, err := props.ParseTypeChange("locks", []byte(`{"props":{"w":"all","rw":"all","pw":"all"}}`))
		if err == nil {
			_, err = table.Apply(change)
		}
		if err != nil {
			t.Fatal(err)
		}
		buckets := slices.DeleteFunc(table.Set().InUse(), func(p props.Properties) bool { return !p.Consistent })
		owners := r.Owners(0, n)
		for code := range 3 * 3 * 3 * 3 * 3 {
			var copies [3][]Copies // of the members that are healthy, recovering and removed
			var ownersThatAre [3]int
			for i, m := range r.Members() {
				state := code % 3
				code /= 3
				copies[state] = append(copies[state], allDataOf(m.UUID)...)
				if slices.Contains(owners, i) {
					ownersThatAre[state]++
				}
			}
			want := ownersThatAre[2] > 0 && ownersThatAre[1]+ownersThatAre[2] > len(owners)/2
			if got := Assess(r, buckets, copies[1], copies[2]); (got.Severity != None) != want {
				t.Errorf("n=%d, healthy, recovering and removed owners %v: got %+v", n, ownersThatAre, got)
			}
		}
	}
}
