package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedRecoveryBugs reintroduces bugs that once lost data during a recovery, and
// expects the simulated operator to find each of them.
func TestSimulationFindsPlantedRecoveryBugs(t *testing.T) {
	findInSimulation(t, []string{"CARTWHEEL_SIM_RECOVERY=1"}, []simulatedBug{
		{"a stale store's reap epoch is trusted", `acknowledged value .* is lost|replaced value .* was resurrected`, []e2e.Edit{
			{File: "internal/cluster/view.go", Old: "return old != 0 && old+1 < current", New: "return false"},
			// Without this, the cluster would at least report the loss.
			{File: "node/reap.go", Old: "m.n.onRollback()", New: "m.n.repair.recovery.MarkAllRecovering()"},
		}},
		{"a restore keeps an older value after reaping", `the restore kept the old values`, []e2e.Edit{
			{File: "internal/data/backup/decide.go", Old: "return saved.Clock.Covers(s.Dot) }", New: "return false }"},
		}},
		{"the data loss check ignores fallbacks", `acknowledged value .* is lost`, []e2e.Edit{
			{File: "internal/repair/dataloss/assess.go", Old: "hasFallbacks := q.owners < q.nodes && (a.size > q.replicas || a.hasLeft)",
				New: "hasFallbacks := false"},
		}},
		{"the data loss check ignores a smaller n_val", `data loss is reported without a cause`, []e2e.Edit{
			{File: "internal/repair/dataloss/tracker.go", Old: "return a.assess(t.cfg.Buckets())",
				New: "return a.assess(slices.DeleteFunc(t.cfg.Buckets(), func(b props.Properties) bool { return b.NVal < r.N() }))"},
		}},
	})
}
