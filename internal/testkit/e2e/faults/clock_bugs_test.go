package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedClockBug lets each node take timestamps and expiry from its own wall clock, and expects
// two kinds of history to find the effects.
func TestSimulationFindsPlantedClockBug(t *testing.T) {
	ownClock := []e2e.Edit{
		{File: "internal/cluster/clocks/clock.go", Old: "timeAt(c.state.Load().current(own), uptime)", New: "timeAt(own, uptime)"},
	}

	t.Run("pair histories", func(t *testing.T) {
		findInSimulation(t, []string{"CARTWHEEL_SIM_PAIRS=1"}, []simulatedBug{
			{"a wrong clock frees a lock", `two clients held the lock`, ownClock},
		})
	})
	t.Run("clock histories", func(t *testing.T) {
		findWithTests(t, "^TestCorrectedClock$", []string{"CARTWHEEL_SIM_CLOCKS=20"}, []simulatedBug{
			{"a wrong clock empties a set", `set: .* has lost its content`, ownClock},
		})
	})
}
