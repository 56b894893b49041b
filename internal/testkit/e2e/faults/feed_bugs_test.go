package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedFeedBugs breaks two rules of package feed, and expects the simulation to
// find each bug.
func TestSimulationFindsPlantedFeedBugs(t *testing.T) {
	t.Run("random histories", func(t *testing.T) {
		findInSimulation(t, nil, []simulatedBug{
			// A reader skips a lost part of a log, and does not count the loss.
			{"nocount", `differs from its bucket`, []e2e.Edit{
				{File: "internal/data/feed/losses.go", Old: "\tc.markLost(p)\n\treturn true", New: "\treturn true"},
			}},
		})
	})
	t.Run("directed scenarios", func(t *testing.T) {
		findWithTests(t, "^TestFeedScenario", nil, []simulatedBug{
			// A reader skips the entries of a version that it has sent, although no majority had that version.
			{"anydigest", `the cache stays stale`, []e2e.Edit{
				{File: "internal/data/feed/backlog.go", Old: "b.sent.record(c.key, c.version, c.isAgreed)", New: "b.sent.record(c.key, c.version, true)"},
			}},
		})
	})
}
