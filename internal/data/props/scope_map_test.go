package props

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"
)

func TestScopeMapAgainstAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	old, oldModel := new(ScopeMap[int]), map[Scope]int{}
	for range 50 {
		m, model, changed := old.Clone(), maps.Clone(oldModel), map[Scope]int{}
		for range 40 {
			scope, value := Scope{"t", fmt.Sprint(random.IntN(600))}, random.IntN(3)
			m.Set(scope, value)
			model[scope], changed[scope] = value, value
			if got := m.Get(scope); got != value {
				t.Fatalf("%v has the value %d, want %d", scope, got, value)
			}
		}
		maps.DeleteFunc(model, func(_ Scope, value int) bool { return value == 0 })
		maps.DeleteFunc(changed, func(scope Scope, value int) bool { return value == oldModel[scope] })

		if !maps.Equal(maps.Collect(m.All), model) || m.Len() != len(model) {
			t.Fatal("the clone differs from its model")
		}
		if !maps.Equal(maps.Collect(old.All), oldModel) {
			t.Fatal("changing the clone has changed the original")
		}
		if got := maps.Collect(m.ChangedSince(old)); !maps.Equal(got, changed) {
			t.Fatalf("got the changes %v, want %v", got, changed)
		}
		old, oldModel = m, model
	}

	empty, calls := new(ScopeMap[int]), 0
	stop := func(Scope, int) bool { calls++; return false }
	old.All(stop)
	old.ChangedSince(empty)(stop)
	empty.ChangedSince(old)(stop)
	if calls != 3 {
		t.Errorf("three loops that stop at once have received %d values", calls)
	}
}

// NaN differs from itself, so a comparison that visits the value reports it.
func TestScopeMapDoesNotCompareSharedShards(t *testing.T) {
	var m ScopeMap[float64]
	m.Set(Scope{"t", "b"}, math.NaN())
	for scope := range m.Clone().ChangedSince(&m) {
		t.Errorf("the comparison has visited %v", scope)
	}
}
