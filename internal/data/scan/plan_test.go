package scan

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// If one replica is enough, the plan assigns one usable owner and balances the load. If replicas
// are merged, it assigns all usable owners. It never assigns a partition to the same owner twice.
func TestAssignOwners(t *testing.T) {
	t.Parallel()
	r := testRing(t, 5, 64, 3)
	all := make([]uint16, 64)
	for p := range all {
		all[p] = uint16(p)
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 300 {
		away := rnd.IntN(32) &^ (1 << 2) // This node is always usable.
		v := &cluster.View{Ring: r, Self: 2, Alive: allAlive(r), Answers: func(m int) bool { return away>>m&1 == 0 }}
		c := &run{view: v, coordinator: &Coordinator{cfg: Config{View: func() *cluster.View { return v }}}, nVals: []int{3}}
		c.assigned, c.Gaps, c.buckets = make([][]int, 64), coverage.Gaps{}, func() []props.Properties { return nil }
		failed := map[uint16][]int{}
		for p := range all {
			c.readSets = append(c.readSets, []readSet{{Cover: coverage.Of(r.ReadOwners(uint16(p), 3)), isEqual: rnd.IntN(3) > 0}})
		}
		for range rnd.IntN(40) {
			m, p := rnd.IntN(5), all[rnd.IntN(60)]
			failed[p] = append(failed[p], m)
			c.recordFailure(event{owner: m, failed: []uint16{p}})
		}
		if _, err := c.checkGaps(all); err != nil {
			t.Fatal(err)
		}
		groups, missing := c.assignOwners(v, all, false), c.Gaps.Partitions()
		who := map[uint16][]int{}
		for _, g := range groups {
			for _, p := range g.partitions {
				who[p] = append(who[p], g.member)
				if g.merge == c.readSets[p][0].isEqual {
					t.Errorf("partition %d is assigned with merge=%v", p, g.merge)
				}
			}
		}
		for _, p := range all {
			able := slices.DeleteFunc(slices.Clone(v.Ring.ReadOwners(p, 3)),
				func(m int) bool { return !v.Usable(m) || slices.Contains(failed[p], m) })
			merge, required := !c.readSets[p][0].isEqual, 1
			if merge {
				required = 2
			}
			asked := slices.Sorted(slices.Values(who[p]))
			slices.Sort(able)
			switch {
			case slices.Contains(missing, p) != (len(able) < required):
				t.Errorf("partition %d: %v are usable, %d required, missing: %v", p, able, required, missing)
			case len(able) < required:
			case merge && !slices.Equal(asked, able), !merge &&
				(len(asked) != 1 || !slices.Contains(able, asked[0])):
				t.Errorf("partition %d, merge=%v: %v are assigned, %v are usable", p, merge, asked, able)
			}
		}
		if again := c.assignOwners(v, all, false); len(again) > 0 && len(missing) == 0 {
			t.Errorf("assigned again: %v", again)
		}
	}
	c := &coveragePlan{assigned: make([][]int, 64), readSets: make([][]readSet, 64)}
	v := &cluster.View{Ring: r, Self: 2, Alive: allAlive(r)}
	for p := range c.readSets {
		c.readSets[p] = []readSet{{Cover: coverage.Of(r.ReadOwners(uint16(p), 3)), isEqual: true}}
	}
	groups := c.assignOwners(v, all, false)
	for _, g := range groups {
		if n := len(g.partitions); n < 11 || n > 15 {
			t.Errorf("member %d has %d of 64 partitions", g.member, n)
		}
	}
}

// FuzzStep checks that a walk which skips records as matchRecord directs finds the same buckets as
// a full scan.
func FuzzStep(f *testing.F) {
	f.Add("a\x00b\x00ab\x00abc", "a", "ab")
	f.Add("\xff\x00\xff\xff\x00"+strings.Repeat("x", 130)+"\x00", "\xff", "")
	f.Fuzz(func(t *testing.T, all, prefix, start string) {
		var names []string
		for i, bucket := range strings.Split(all, "\x00") {
			for _, typ := range []string{"", "d", "t"} {
				names = append(names, ring.Key{Type: typ, Bucket: bucket, Key: string(rune('a' + i%3))}.Name())
			}
		}
		slices.Sort(names)
		s := newNameRange(bucketNames, "", "", prefix, start)
		var want, got []string
		for _, name := range names {
			if k, _ := ring.ParseName(name); k.Type == "default" && strings.HasPrefix(k.Bucket, prefix) &&
				k.Bucket >= start {
				want = append(want, k.Bucket)
			}
		}
		want = slices.Compact(want)
		seek := func(bound string) int { at, _ := slices.BinarySearch(names, s.base+bound); return at }
		for at := seek(s.firstBound()); at < len(names) && strings.HasPrefix(names[at], s.base); {
			do, entry, next, err := s.matchRecord([]byte(names[at][len(s.base):]))
			if err != nil || do == actionStop {
				t.Fatalf("at %q: %v, %v", names[at], do, err)
			}
			if do == actionList {
				got = append(got, bucketOf(string(entry)))
				next = s.boundAfter(string(entry))
			}
			if to := seek(next); to <= at {
				t.Fatalf("at %q: on to %q", names[at], next)
			} else {
				at = to
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("buckets of %q with prefix %q from %q: %q, want %q", names, prefix, start, got, want)
		}
	})
}

func TestSmallestNames(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		k := smallestNames{limit: rnd.IntN(10), bytes: rnd.IntN(400)}
		var all []string
		for range rnd.IntN(40) {
			all = append(all, randomName(rnd, 8))
		}
		slices.Sort(all)
		all = slices.Compact(all)
		for _, i := range rnd.Perm(len(all)) {
			k.add(all[i])
		}
		got := k.sortedNames()
		if !slices.Equal(got, all[:len(got)]) || k.dropped != (len(got) < len(all)) || len(got) == 0 && len(all) > 0 ||
			k.limit > 0 && len(got) > k.limit {
			t.Errorf("%+v of %q: %q", &k, all, got)
		}
	}
}
