package bench

import (
	"net/http"
	"slices"
	"testing"
	"time"
)

func TestRoundsAreInterleavedAndMerged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, chaos := startClusterWithControl(t)
		cfg := faultConfig(c, chaos, "kill:2")
		cfg.Workload, cfg.Writes = "put", BothWrites
		cfg.N, cfg.Count = []int{2, 3}, 3
		cfg.For, cfg.Rate, cfg.Clients = 3*time.Second, 12, 12
		cfg.Staleness, cfg.StalenessFor = true, time.Second
		r := newRun(t, cfg)

		// The latency depends on the position in the run, so the medians show the order.
		latencies := []time.Duration{100 * ms, 240 * ms, 200 * ms, 150 * ms, 110 * ms, 140 * ms}
		c.behave(func(int, *http.Request) behaviour { return behaviour{latency: latencies[r.Progress().Cell-1]} })
		run, err := r.Do(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		chaos.checkRestored(t)

		for i, median := range []float64{110e3, 150e3} {
			cell := run.Cells[i]
			if len(cell.Rounds) != 3 || cell.Tolerates != i || !slices.Equal(cell.Events[0].Nodes, []string{"n2", "n3"}) {
				t.Fatalf("got %+v", cell)
			}
			checkTruth(t, "mean", cell.BeforeFaults[0].Latency.Mean, median)
			checkTruth(t, "p50 without a context", cell.WithoutContext.Ops[1].Latency.P50, median)
			checkTruth(t, "rate", cell.Ops[0].Rate, 12)
			checkTruth(t, "operations", cell.Ops[0].Count, 3*36)
			checkTruth(t, "CPU time", cell.WithoutContext.Nodes[0].CPUSeconds, 3)
			checkTruth(t, "probes", cell.Events[0].Availability.Reads.Succeeded, 3*2)
			checkTruth(t, "probes of the first round", cell.Rounds[0].Events[0].Availability.Reads.Succeeded, 2)

			var sampled float64
			for _, round := range cell.Rounds {
				sampled += float64(round.StaleReads.Reads)
			}
			checkTruth(t, "sampled reads", cell.StaleReads.Reads, sampled)
			checkTruth(t, "reads without a delay", cell.Staleness.Times[0].Reads, sampled)
		}
	})
}
