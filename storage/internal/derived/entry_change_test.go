package derived

import (
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

func setOf(entries Entries) map[IndexEntry]bool {
	set := map[IndexEntry]bool{}
	for e := range entries {
		set[e] = true
	}
	return set
}

func TestEveryWayOfComparingEntriesAgrees(t *testing.T) {
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	draw := func() (list []IndexEntry, entries Entries) {
		for range max(0, random.IntN(50)-10) {
			list = append(list, IndexEntry{IndexID(random.IntN(2)), fmt.Sprint(random.IntN(30))})
		}
		if list != nil {
			entries = slices.Values(list)
		}
		return list, entries
	}
	without := func(list, excluded []IndexEntry) map[IndexEntry]bool {
		set := setOf(slices.Values(list))
		maps.DeleteFunc(set, func(e IndexEntry, _ bool) bool { return slices.Contains(excluded, e) })
		return set
	}

	for range 500 {
		oldList, before := draw()
		newList, after := draw()
		wantAdded, wantRemoved := without(newList, oldList), without(oldList, newList)

		change := NewEntryChange(before, after)
		change.List(int64(random.IntN(4000)))
		change.List(int64(random.IntN(4000)))
		if !maps.Equal(setOf(change.Added()), wantAdded) || !maps.Equal(setOf(change.Removed()), wantRemoved) {
			t.Fatalf("the change from %v to %v is wrong", oldList, newList)
		}

		isUnchanged := len(wantAdded)+len(wantRemoved) == 0
		if change.IsEmpty() && !isUnchanged || (change.Bytes() == 0) != isUnchanged {
			t.Fatalf("the change from %v to %v has %d bytes", oldList, newList, change.Bytes())
		}

		change = NewEntryChange(before, after)
		change.AddAll()
		change.List(4000)
		if !maps.Equal(setOf(change.Added()), without(newList, nil)) || !maps.Equal(setOf(change.Removed()), wantRemoved) {
			t.Fatalf("the change from %v to %v does not add all new entries", oldList, newList)
		}

		for range subtract(after, before, 5) {
			break // A stream that continues makes the loop panic.
		}

		limit := 1 + random.IntN(20)
		if got := setOf(subtract(after, before, limit)); !maps.Equal(got, wantAdded) {
			t.Fatalf("%v without %v is %v, with a limit of %d", newList, oldList, got, limit)
		}
	}
}

func TestListLimitsTheOldAndNewEntriesTogether(t *testing.T) {
	e := IndexEntry{1, "key"}
	for maxBytes, wantListed := range map[int64]bool{2 * e.Bytes(): true, 2*e.Bytes() - 1: false} {
		change := NewEntryChange(slices.Values([]IndexEntry{e}), slices.Values([]IndexEntry{e}))
		if change.List(maxBytes); change.IsEmpty() != wantListed {
			t.Errorf("with a limit of %d bytes, IsEmpty returns %v", maxBytes, !wantListed)
		}
	}
}

func TestPartsDivideTheHashes(t *testing.T) {
	var entries []IndexEntry
	for i := range 10_000 {
		entries = append(entries, IndexEntry{1, fmt.Sprint(i)})
	}

	set, total := entrySet{seed: maphash.MakeSeed(), parts: 10}, 0
	for ; set.part < set.parts; set.part++ {
		total += set.fill(slices.Values(entries), len(entries))
	}
	if total != len(entries) {
		t.Errorf("the parts have %d hashes in total, want %d", total, len(entries))
	}

	set.part = 0
	if set.fill(slices.Values(entries), 5); len(set.hashes) != 5 {
		t.Errorf("the set has %d hashes, but its limit is 5", len(set.hashes))
	}
}
