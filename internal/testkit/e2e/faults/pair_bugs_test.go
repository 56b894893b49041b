package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedPairBugs reintroduces bugs that lay between two features, and expects the pair
// histories to find each bug.
func TestSimulationFindsPlantedPairBugs(t *testing.T) {
	findInSimulation(t, []string{"CARTWHEEL_SIM_PAIRS=1"}, []simulatedBug{
		{"a cursor forgets that keys had fewer owners", `the feed's copy .*differs from the documents`, []e2e.Edit{
			{File: "internal/data/feed/losses.go", Old: "min(c.fewestOwners, owners)", New: "owners"},
		}},
		{"the value that a write returns ignores the session", `a write in session .* misses the element`, []e2e.Edit{
			{File: "internal/data/keyops/session.go", Old: "len(r.Session) == 0 {", New: "true {"},
		}},
		{"a bucket's ttl shortens a lease", `two clients held the lock`, []e2e.Edit{
			{File: "internal/data/keyops/linearizable.go", Old: "limit = 0", New: "limit = op.Bucket.TTL"},
		}},
	})
}
