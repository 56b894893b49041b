package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	generator "cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// TestGrowUnderLoad grows a cluster with 500,000 keys from three nodes to five, while 32 clients
// read and write. No request may fail, and no more data may move than the plan predicts. The test
// reports the effect on the clients.
//
// On one machine, five processes serve fewer requests than three even when they copy nothing. For
// comparison, the test therefore also measures the change while copying is paused, and the five
// nodes afterwards.
func TestGrowUnderLoad(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("this test measures throughput and needs an idle machine; make test-long runs it")
	}
	nodes, dir := lab.StartCluster(t, 3), t.TempDir()
	runCommand := func(args ...string) string { return membershipScenario{lab: lab}.runCommand(t, nodes[0], args...) }
	clients := newBenchLoad(t, nodes, 500_000)
	for _, name := range []string{"n4", "n5"} {
		n := lab.NewNode(t, name, filepath.Join(dir, name), "--join", nodes[0].Peer, "--staged")
		n.Start(t)
		nodes = append(nodes, n)
	}
	clients.measureWhile(t, forIntervals(1)) // Let the stores compact the initial data.
	baseline := clients.measureWhile(t, forIntervals(5))

	var plan struct{ Bytes float64 }
	if err := json.Unmarshal([]byte(runCommand("cluster", "plan", "--json")), &plan); err != nil {
		t.Fatal(err)
	}
	before := transferredBytes(t, nodes[:3])
	runCommand("cluster", "pause")
	runCommand("cluster", "commit", "--yes")
	stage := func() string {
		var c client.Change
		nodes[0].GetJSON(t, "/cluster/change", &c)
		return c.Stage
	}
	clients.measureWhile(t, func() bool { return stage() != "copying" })
	paused := clients.measureWhile(t, forIntervals(2))
	runCommand("cluster", "resume")
	copying := clients.measureWhile(t, func() bool { return stage() == "copying" })
	dropping := clients.measureWhile(t, func() bool {
		return slices.ContainsFunc(nodes, func(n *e2e.Node) bool { return !n.ClusterView(t).Settled || n.Metric(t, "cartwheel_strays") > 0 })
	})
	moved := transferredBytes(t, nodes) - before
	after := clients.measureWhile(t, forIntervals(2))

	t.Attr("three_nodes", baseline.compareTo(baseline))
	t.Attr("copying_paused", paused.compareTo(baseline))
	t.Attr("copying", copying.compareTo(baseline))
	t.Attr("dropping", dropping.compareTo(baseline))
	t.Attr("five_nodes", after.compareTo(baseline))
	t.Attr("moved", fmt.Sprintf("%.1f MB, %.3f of the plan", moved/1e6, moved/plan.Bytes))
	// Less data may move than planned, because a key that a client writes before its transfer
	// reaches the new owners with that write. TestPlanEstimatesTransferSize in package rebalance checks
	// both bounds without clients.
	if moved == 0 || moved > 1.05*plan.Bytes {
		t.Errorf("%.0f bytes have moved, but the plan predicted %.0f", moved, plan.Bytes)
	}
}

// transferredBytes returns the total size of the objects that the nodes have transferred to each
// other. Client writes are not included.
func transferredBytes(t *testing.T, nodes []*e2e.Node) (sum float64) {
	for _, n := range nodes {
		sum += n.Metric(t, "cartwheel_transfer_bytes_total")
	}
	return sum
}

// forIntervals returns a condition for measureWhile that is true for its first n calls.
func forIntervals(n int) func() bool { return func() bool { n--; return n >= 0 } }

// benchLoad is a closed-loop load of 32 clients, with half reads and half writes of 100 bytes.
type benchLoad struct{ generator.Config }

// measureInterval is the time over which one rate and one p99 latency are measured.
const measureInterval = 5 * time.Second

// newBenchLoad configures the load and fills its bucket with the given number of keys.
func newBenchLoad(t *testing.T, nodes []*e2e.Node, keys int64) *benchLoad {
	s := &benchLoad{generator.Config{Access: generator.Access{Bucket: "steady", Timeout: e2e.ShortTimeout}, Clients: 32, For: measureInterval, Interval: measureInterval}}
	for _, n := range nodes {
		s.Targets = append(s.Targets, n.HTTP)
	}
	var errs [3]error
	s.Workload, errs[0] = workload.Parse("mixed:0.5")
	s.Keys, errs[1] = workload.ParseKeys(workload.Uniform, keys)
	s.Sizes, errs[2] = workload.ParseSizes("100")
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	membershipScenario{lab: lab}.runCommand(t, nodes[0], "props", s.Bucket, "allow_mult=false")
	filling := s.Config
	filling.Clients = 256 // With more clients, more writes share each fsync.
	if err := generator.Fill(t.Context(), filling, new(atomic.Int64)); err != nil {
		t.Fatal(err)
	}
	return s
}

// measurements has the rate (requests per second) and the p99 latency (milliseconds) of each
// interval.
type measurements struct{ rates, p99s []float64 }

// measureWhile runs the load for one interval after another while the condition is true, and
// returns the measurements. The test fails if a request fails.
func (s *benchLoad) measureWhile(t *testing.T, condition func() bool) (all measurements) {
	t.Helper()
	for start := time.Now(); condition(); s.Seed++ {
		out, err := generator.New(s.Config).Do(t.Context())
		if err != nil || time.Since(start) > 3*e2e.LongTimeout {
			t.Fatalf("the load stopped after %v: %v", time.Since(start), err)
		}
		op := out.Ops[0]
		if op.Failed() > 0 || op.NotFound > 0 {
			t.Errorf("failed requests: %v; %d keys were not found", op.Errors, op.NotFound)
		}
		t.Logf("%6.0f/s, p99 %.1f ms", op.Rate, op.Latency.P99/1000)
		all.rates, all.p99s = append(all.rates, op.Rate), append(all.p99s, op.Latency.P99/1000)
	}
	return all
}

// compareTo formats the median and the worst interval, relative to the median of the baseline.
func (m measurements) compareTo(baseline measurements) string {
	if len(m.rates) == 0 {
		return "shorter than one interval"
	}
	median := func(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }
	rate, p99 := median(baseline.rates), median(baseline.p99s)
	return fmt.Sprintf("%v: %.0f/s, x%.2f, at worst x%.2f; p99 %.1f ms, x%.2f, at worst x%.2f", time.Duration(len(m.rates))*measureInterval,
		median(m.rates), median(m.rates)/rate, slices.Min(m.rates)/rate, median(m.p99s), median(m.p99s)/p99, slices.Max(m.p99s)/p99)
}
