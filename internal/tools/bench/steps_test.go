package bench

import (
	"strings"
	"testing"
)

func TestInvalidComparisonsOfSteps(t *testing.T) {
	for _, cfg := range []Config{
		{N: []int{3}}, {Quorums: []string{Strict}}, {During: Faults()[:1], Local: true}, {Workload: "increment"}, {Workload: CompareDataTypes},
		{R: []string{"1"}}, {Matrix: MatrixConsistency + " " + MatrixAll},
	} {
		if cfg.Matrix == "" {
			cfg.Matrix = MatrixConsistency
		}
		if err := cfg.WithDefaults().ValidateFor(threeNodes); err == nil || !strings.Contains(err.Error(), "cannot be combined with") {
			t.Errorf("%+v: got %v", cfg, err)
		}
	}
}

// A node that ignores the session header must not yield figures for the step session.
func TestSessionStepNeedsTokens(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := shortConfig(startCluster(t, 1))
		cfg.Matrix = MatrixConsistency
		run, err := runBenchmark(t, cfg)
		if err == nil || !strings.Contains(err.Error(), "does not support sessions") || run == nil || len(run.Cells) != 1 || run.Cells[0].Consistency != "eventual" {
			t.Errorf("got %v with the results %+v", err, run)
		}
	})
}
