package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedIndexBugs breaks rules of package index, and expects the simulation to find
// each bug.
func TestSimulationFindsPlantedIndexBugs(t *testing.T) {
	findInSimulation(t, nil, []simulatedBug{
		// A hit stands if all owners report it, even if they have different versions of its object.
		{"nodigest", `returns an object with`, []e2e.Edit{
			{File: "internal/data/index/query.go", Old: "(!hasHit || src.hits[0].digest != lowest.digest)", New: "!hasHit"},
		}},
		// A query reads each partition from only one owner.
		{"oneowner", `misses the term|returns the removed term|returns an object with`, []e2e.Edit{
			{File: "internal/data/index/plan.go", Old: "for rank, m := range owners", New: "for rank, m := range owners[:min(1, len(owners))]"},
		}},
		// A build skips the existing records of every second partition.
		{"skippingbuild", `misses the term|differs from a filter over quorum reads`, []e2e.Edit{
			{File: "internal/data/index/build.go", Old: `b.next.Partition+1, ""`, New: `min(b.next.Partition+2, uint16(b.partitions-1)), ""`},
		}},
	})
}
