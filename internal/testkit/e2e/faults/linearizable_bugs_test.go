package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedLinearizabilityBugs breaks rules that are outside the pure protocol code,
// where the model search cannot see them, and expects the simulation to find each bug.
func TestSimulationFindsPlantedLinearizabilityBugs(t *testing.T) {
	const violation = `not linearizable: key`
	findInSimulation(t, []string{"CARTWHEEL_SIM_WORKLOAD=linearizable"}, []simulatedBug{
		// A store that has lost data votes before it has recovered.
		{"recoveringvote", violation, []e2e.Edit{
			{File: "node/store.go", Old: "= n.mustNotVote",
				New: "= func(uint16) bool { return false }"},
		}},
		// A write is reported as not applied while a proposer is still working on it.
		{"notapplied", violation, []e2e.Edit{
			{File: "internal/data/cas/submit.go", Old: "u.request.Kind != register.Get && u.mayBeApplied()",
				New: "u.request.Kind != register.Get && u.failure.MayBeApplied"},
		}},
	})
}
