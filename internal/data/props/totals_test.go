package props

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// randomSuccessor changes a few buckets and types of s, its consistent types, or the cluster's N.
func randomSuccessor(random *rand.Rand, s *Set, now vclock.Time) *Set {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	switch random.IntN(10) {
	case 0:
		return s.withRing([]ring.ConsistentType{{Name: pick("t", "u", "v"), N: 1 + random.IntN(5), Open: random.IntN(2) == 0}})
	case 1:
		return s.WithReplication(ring.Replication{N: 1 + random.IntN(3), PerZone: random.IntN(3) == 0})
	}

	states := map[bucketKey]state{}
	for range 1 + random.IntN(3) {
		name, value := pick("w", "dw", "rw"), pick("1", `"local_quorum"`, `"each_quorum"`)
		if random.IntN(2) == 0 {
			name, value = nValName, fmt.Sprint(1+random.IntN(7))
		}
		st := state{props: map[string]register{name: {stamp{now, "n"}, []byte(value)}}}
		if random.IntN(5) == 0 {
			st = state{reset: stamp{now, "n"}}
		}
		states[newKey(pick("", "t", "u"), pick("", "a", "b", "c"))] = st
	}
	next, _ := s.merge(states)
	return next
}

// checkTotals compares what s keeps up to date with a pass over all its entries.
func checkTotals(t *testing.T, s *Set) {
	t.Helper()
	var want totals
	for k, e := range s.entries {
		recomputed := s.newEntry(k, e.state)
		want.addToTotals(k, recomputed, 1)
	}
	if !reflect.DeepEqual(s.totals, want) || s.Stats().Entries != len(s.sortedKeys()) {
		t.Fatalf("the totals of %d entries are %+v, but a recount gives %+v", s.Stats().Entries, s.totals, want)
	}
	if want := slices.ContainsFunc(s.InUse(), Properties.hasZonedQuorums); s.HasZonedQuorums() != want {
		t.Fatalf("HasZonedQuorums must be %t", want)
	}

	levels, local := map[int]bool{}, map[int]bool{}
	for _, p := range s.InUse() {
		levels[p.NVal] = true
		if p.HasLocalWrites() {
			local[p.NVal] = true
		}
	}
	if !slices.Equal(s.Levels(), slices.Sorted(maps.Keys(levels))) || !slices.Equal(s.LocalNVals(), slices.Sorted(maps.Keys(local))) {
		t.Fatalf("got the n_vals %v and the local n_vals %v, want %v and %v", s.Levels(), s.LocalNVals(), levels, local)
	}
}

func TestTotalsEqualARecount(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	s := newSet(Defaults{N: 3})
	for step := range 300 {
		next := randomSuccessor(random, s, vclock.Time(1+step))
		checkTotals(t, next)
		checkTotals(t, s)

		changed := next.ChangedSince(s)
		for k, e := range next.entries {
			isSame := s.entry(k) != nil && s.entry(k).parsed == e.parsed
			if !isSame && !slices.Contains(changed, Scope{k.typ, k.bucket}) {
				t.Fatalf("step %d has changed %v, but reports only %v", step, k, changed)
			}
		}

		if isOnlyPreview := random.IntN(5) == 0; !isOnlyPreview {
			s = next
		}
	}
}

func TestChangeTouchesFewOfManyBuckets(t *testing.T) {
	const buckets = 5000
	table := tableWithBuckets(t, buckets)
	before := table.Set()
	apply(t, table, "bucket5", `{"props":{"ttl":"1h"}}`)
	after := table.Set()

	copied := 0
	for i, shard := range after.buckets.shards {
		if shard != before.buckets.shards[i] {
			copied += len(shard.values)
		}
	}
	if changed := after.ChangedSince(before); copied > buckets/100 || len(changed) != 1 || len(after.writeRules) != 1 {
		t.Errorf("the change has copied %d entries and %d rules, and reports %d scopes", copied, len(after.writeRules), len(changed))
	}
}

func TestTotalsCountNoTypeThatWasOnlyReset(t *testing.T) {
	s, _ := newSet(Defaults{N: 3}).merge(map[bucketKey]state{typeKey("t"): {reset: stamp{1, "n"}}})
	if got := s.Stats(); got.Types != 0 || got.Entries != 1 {
		t.Errorf("got %+v, want one entry and no type", got)
	}
}
