package bench

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// configRefusingW3 measures three configurations, of which the second gets the given status for its writes.
func configRefusingW3(t *testing.T, status int) Config {
	c := startCluster(t, 3)
	c.refuse = func(_, query string) int {
		if strings.Contains(query, "w=3") {
			return status
		}
		return 0
	}

	cfg := shortConfig(c)
	cfg.Matrix = "r=1,w=2 r=1,w=3 r=2,w=2"
	cfg.Staleness = true
	cfg.StalenessFor = 100 * time.Millisecond
	return cfg
}

func TestDownTargetAndUnmetQuorumAreResults(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		down := []string{"http://127.0.0.1:1"}
		cfg := configRefusingW3(t, http.StatusServiceUnavailable)
		cfg.Targets = slices.Concat(down, cfg.Targets)

		run, err := runBenchmark(t, cfg)
		if err != nil || len(run.Cells) != 3 || run.Unfinished != "" {
			t.Fatalf("got %+v, %v", run, err)
		}
		if !slices.Equal(run.Cluster.Unreachable, down) {
			t.Errorf("the unreachable targets are %q", run.Cluster.Unreachable)
		}
		if unmet, met := run.Cells[1].Staleness.Errors, run.Cells[2].Staleness.Errors; unmet["503"] == 0 || met["connection"] > 0 {
			t.Errorf("W=3 has the errors %v, and W=2 has %v", unmet, met)
		}
	})
}

func TestAbortedRunIsMarkedAsUnfinished(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		run, err := runBenchmark(t, configRefusingW3(t, http.StatusInternalServerError))
		if err == nil || run == nil || !strings.Contains(run.Unfinished, "W=3") {
			t.Errorf("got %+v, %v", run, err)
		}
	})
}
