package crdt

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSortByDoesNotAllocateForEachComparison(t *testing.T) {
	shuffled := rand.New(rand.NewPCG(1, 2)).Perm(1000)
	list := make([]int, len(shuffled))

	allocations := testing.AllocsPerRun(10, func() {
		copy(list, shuffled)
		sortBy(list, compareIntegers)
	})
	if allocations > 2 || !slices.IsSorted(list) {
		t.Errorf("the sort has allocated %v times; sorted: %v", allocations, slices.IsSorted(list))
	}
}

// compareIntegers is a variable, so that the compiler cannot see that its arguments do not escape.
var compareIntegers = func(a, b *int) int { return cmp.Compare(*a, *b) }
