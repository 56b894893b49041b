package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedZoneBugs makes writes count an acknowledgement from the wrong zone, and expects the
// zone histories to find a read that misses such a write.
func TestSimulationFindsPlantedZoneBugs(t *testing.T) {
	const missed = `(does not see|is lost:|replaced by|removed by) .*` // The first violation may concern a plain or a typed key.
	findInSimulation(t, []string{"CARTWHEEL_SIM_ZONES=1"}, []simulatedBug{
		{"local_quorum counts a remote acknowledgement", missed + `w=local_quorum`, []e2e.Edit{
			{File: "quorum/put_slot.go", Old: "p.countPlacement(slots[:len(p.route.owners)],", New: "p.countPlacement(slots,"},
		}},
		{"each_quorum counts the cluster as one zone", missed + `w=each_quorum`, []e2e.Edit{
			{File: "quorum/put_slot.go", Old: "tallyZones(groups, level,", New: "tallyZones(nil, level,"},
		}},
	})
}
