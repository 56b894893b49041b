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
	generator "cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// TestGrowUnderLoad lets three nodes with 500,000 keys grow to five while 32 clients read and write. No request may fail, and
// no more may move than the plan says. What the change costs the clients, the figures say.
//
// Five processes on one machine serve less than three, whatever they copy. So the figures have two more rows to compare
// with: the change while copying is paused, and the five nodes afterwards.
func TestGrowUnderLoad(t *testing.T) {
	if !e2e.IsLong() {
		t.Skip("it measures, and needs the machine to itself; make test-long runs it")
	}
	nodes, dir := lab.StartCluster(t, 3), t.TempDir()
	operator := func(args ...string) string { return turnover{lab: lab}.command(t, nodes[0], args...) }
	clients := newSteadyLoad(t, nodes, 500_000)
	for _, name := range []string{"n4", "n5"} {
		n := lab.NewNode(t, name, filepath.Join(dir, name), "--join", nodes[0].Peer, "--staged")
		n.Start(t)
		nodes = append(nodes, n)
	}
	clients.during(t, times(1)) // the stores compact what has filled them
	calm := clients.during(t, times(5))

	var plan struct{ Bytes float64 }
	if err := json.Unmarshal([]byte(operator("cluster", "plan", "--json")), &plan); err != nil {
		t.Fatal(err)
	}
	before := movedBytes(t, nodes[:3])
	operator("cluster", "pause")
	operator("cluster", "commit", "--yes")
	stage := func() string {
		var c client.Change
		nodes[0].GetJSON(t, "/cluster/change", &c)
		return c.Stage
	}
	clients.during(t, func() bool { return stage() != "copying" })
	paused := clients.during(t, times(2))
	operator("cluster", "resume")
	copying := clients.during(t, func() bool { return stage() == "copying" })
	dropping := clients.during(t, func() bool {
		return slices.ContainsFunc(nodes, func(n *e2e.Node) bool { return !n.ClusterView(t).Settled || n.Metric(t, "cartwheel_strays") > 0 })
	})
	moved := movedBytes(t, nodes) - before
	after := clients.during(t, times(2))

	t.Attr("three_nodes", calm.beside(calm))
	t.Attr("copying_paused", paused.beside(calm))
	t.Attr("copying", copying.beside(calm))
	t.Attr("dropping", dropping.beside(calm))
	t.Attr("five_nodes", after.beside(calm))
	t.Attr("moved", fmt.Sprintf("%.1f MB, %.3f of the plan", moved/1e6, moved/plan.Bytes))
	// Less may move: a key that a client writes before its turn reaches the new owners with that write. Without clients
	// the plan holds both ways, see TestPlanEstimatesTransferSize in package node.
	if moved == 0 || moved > 1.05*plan.Bytes {
		t.Errorf("%.0f bytes have moved, and the plan said %.0f", moved, plan.Bytes)
	}
}

// movedBytes returns the size of the objects that the nodes have got from each other, without the writes of clients.
func movedBytes(t *testing.T, nodes []*e2e.Node) (sum float64) {
	for _, n := range nodes {
		sum += n.Metric(t, "cartwheel_transfer_bytes_total")
	}
	return sum
}

// times returns a condition that holds n times.
func times(n int) func() bool { return func() bool { n--; return n >= 0 } }

// steadyLoad is 32 clients with one request under way each: half reads, half writes of 100 bytes.
type steadyLoad struct{ generator.Config }

// turnLasts is the time over which one rate and one p99 are taken.
const turnLasts = 5 * time.Second

// newSteadyLoad fills the bucket of the load.
func newSteadyLoad(t *testing.T, nodes []*e2e.Node, keys int64) *steadyLoad {
	s := &steadyLoad{generator.Config{Access: generator.Access{Bucket: "steady", Timeout: e2e.ShortTimeout}, Clients: 32, For: turnLasts, Interval: turnLasts}}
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
	turnover{lab: lab}.command(t, nodes[0], "props", s.Bucket, "allow_mult=false")
	filling := s.Config
	filling.Clients = 256 // more writes share a sync
	if err := generator.Fill(t.Context(), filling, new(atomic.Int64)); err != nil {
		t.Fatal(err)
	}
	return s
}

// turns are the figures of a load, one for each turn.
type turns struct{ rates, p99s []float64 }

// during loads the cluster turn by turn for as long as the condition holds.
func (s *steadyLoad) during(t *testing.T, holds func() bool) (all turns) {
	t.Helper()
	for began := time.Now(); holds(); s.Seed++ {
		out, err := generator.New(s.Config).Do(t.Context())
		if err != nil || time.Since(began) > 3*e2e.LongTimeout {
			t.Fatalf("the load ends after %v: %v", time.Since(began), err)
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

// beside says the median turn and the worst one, relative to the median of the calm turns.
func (u turns) beside(calm turns) string {
	if len(u.rates) == 0 {
		return "less than a turn"
	}
	median := func(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }
	rate, p99 := median(calm.rates), median(calm.p99s)
	return fmt.Sprintf("%v: %.0f/s, x%.2f, at worst x%.2f; p99 %.1f ms, x%.2f, at worst x%.2f", time.Duration(len(u.rates))*turnLasts,
		median(u.rates), median(u.rates)/rate, slices.Min(u.rates)/rate, median(u.p99s), median(u.p99s)/p99, slices.Max(u.p99s)/p99)
}
