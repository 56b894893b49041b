package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedReplicationBugs breaks a rule only for changes of N, and expects the replication histories to
// find a read that misses a write.
func TestSimulationFindsPlantedReplicationBugs(t *testing.T) {
	const stale = `does not see|is lost:|replaced by|removed by|misses the term|not linearizable|listing .*want`
	findInSimulation(t, []string{"CARTWHEEL_SIM_REPLICATION=1"}, []simulatedBug{
		{"reads switch before the next owners have copied", stale, []e2e.Edit{
			{File: "internal/cluster/membership/progress.go", Old: "doc.Stage == ring.StageCopying && !r.Copied",
				New: "doc.Stage == ring.StageCopying && !r.Copied && doc.NextReplication.N == 0"},
		}},
	})
}
