package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedIndexBugs breaks rules of package index, and expects the simulation to find
// each bug.
func TestSimulationFindsPlantedIndexBugs(t *testing.T) {
	findInSimulation(t, nil, []simulatedBug{
		// A build skips the existing records of every second partition.
		{"skippingbuild", `misses the term|differs from a filter over quorum reads`, []e2e.Edit{
			{File: "internal/data/index/build.go", Old: `b.next.Partition+1, ""`, New: `min(b.next.Partition+2, uint16(b.partitions-1)), ""`},
		}},
	})
}
