package tools

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// benchRun is the part of the benchmark's documented JSON output that these tests check.
type benchRun struct {
	Schema  string
	Seconds float64
	Command string
	Cluster struct {
		Members, N int
		Durability string
		Nodes      []struct {
			Name, Version, Durability string
			Cores                     int
		}
	}
	Load struct {
		Workload, Bucket, Distribution string
		Properties                     map[string]any
		Keys, Clients                  int
		Seed                           uint64
		WarmUp                         float64 `json:"warm_up_seconds"`
	}
	Cells []benchConfigResult
}

// benchConfigResult is the result for one configuration of N, R and W, which the JSON calls a cell.
type benchConfigResult struct {
	Name     string
	Levels   struct{ R, W string }
	Seconds  float64
	Ops      []benchOp
	Timeline []struct {
		At            float64 `json:"at_seconds"`
		Count, Errors int64
	}
	Events []struct {
		Name  string
		Nodes []string
		Begin float64 `json:"begin_seconds"`
		End   float64 `json:"end_seconds"`
	}
	Nodes     []resourceUsage
	Generator resourceUsage
	Staleness *struct {
		Writes          int64
		Times, Versions []struct {
			Reads, Fresh int64
			Predicted    float64
		}
	}
}

type benchOp struct {
	Kind     string
	Count    int64
	Rate     float64
	NotFound int64 `json:"not_found"`
	Errors   map[string]int64
	Latency  struct {
		Min float64 `json:"min_us"`
		P50 float64 `json:"p50_us"`
		P90 float64 `json:"p90_us"`
		P99 float64 `json:"p99_us"`
		Max float64 `json:"max_us"`
	}
}

type resourceUsage struct {
	Name string
	CPU  float64 `json:"cpu_seconds"`
	RSS  int64   `json:"rss_bytes"`
}

// runBench runs "cartwheel bench" against the endpoints with additional flags, and returns its JSON
// result and its standard output.
func runBench(t *testing.T, endpoints []string, flags ...string) (benchRun, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "run.json")
	args := append([]string{"bench", "--keep", "--endpoint", strings.Join(endpoints, ","), "--seed", "11", "--json", file}, flags...)
	p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: args})
	if code != 0 {
		t.Fatalf("exit code %d:\n%s%s", code, p.Stdout.String(), p.Stderr.String())
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var run benchRun
	if err := json.Unmarshal(text, &run); err != nil {
		t.Fatal(err)
	}
	if run.Schema != "cartwheel-bench/1" || run.Load.Seed != 11 || !strings.HasPrefix(run.Command, "cartwheel bench --") || run.Seconds <= 0 {
		t.Errorf("%+v", run)
	}
	return run, p.Stdout.String()
}

// TestBenchReportsPlausibleResults measures two configurations on a real cluster. It checks that
// the results are consistent, but assumes no particular speed.
func TestBenchReportsPlausibleResults(t *testing.T) {
	var endpoints []string
	for _, n := range lab.StartCluster(t, 3) {
		endpoints = append(endpoints, "http://"+n.HTTP)
	}
	page := filepath.Join(t.TempDir(), "report.html")
	var run benchRun
	var table string
	for _, length := range []string{"1s", "4s", "16s"} { // A busy machine may stall for the whole of a short run.
		run, table = runBench(t, endpoints, "--matrix", "r=1,w=1 r=2,w=2", "--workload", "mixed:0.5", "--keys", "500", "--clients", "16",
			"--for", length, "--warm-up", "200ms", "--staleness", "--staleness-for", length, "--report", page)
		if !slices.ContainsFunc(run.Cells, benchConfigResult.isTooShort) {
			break
		}
	}
	for _, want := range []string{"N=3 R=1 W=1", "N=3 R=2 W=2"} {
		if !strings.Contains(table, want) {
			t.Errorf("the table has no %s:\n%s", want, table)
		}
	}
	if html, err := os.ReadFile(page); err != nil || !strings.Contains(string(html), "</html>") || !strings.Contains(string(html), "<svg") {
		t.Errorf("the report: %v, %d bytes", err, len(html))
	}
	c := run.Cluster
	if c.Durability != "fsync" || c.Members != 3 || c.N != 3 || len(c.Nodes) != 3 || c.Nodes[2].Version != "e2e" || c.Nodes[2].Cores < 1 {
		t.Errorf("cluster: %+v", c)
	}
	if run.Load.Keys != 500 || run.Load.Clients != 16 || run.Load.Distribution != "uniform" || run.Load.Properties["allow_mult"] != false {
		t.Errorf("load: %+v", run.Load)
	}
	if len(run.Cells) != 2 || run.Cells[0].Levels.R != "1" || run.Cells[1].Levels.W != "2" {
		t.Fatalf("cells: %+v", run.Cells)
	}
	for _, cell := range run.Cells {
		cell.checkInvariants(t)
		cell.checkTimeline(t, run)
		for _, o := range cell.Ops {
			if len(o.Errors) > 0 || o.NotFound > 0 {
				t.Errorf("%s: %s: %v, %d not found", cell.Name, o.Kind, o.Errors, o.NotFound)
			}
		}
		for _, u := range append(cell.Nodes, cell.Generator) {
			if e2e.HasProc() && (u.CPU <= 0 || u.RSS < 1<<20) {
				t.Errorf("%s: %+v", cell.Name, u)
			}
		}
		cell.checkStaleness(t, cell.Levels.R == "2")
	}
	t.Log("\n" + strings.TrimSpace(table))
}

// isTooShort reports whether the run ended before every kind of operation had completed.
func (c benchConfigResult) isTooShort() bool {
	return c.Staleness == nil || c.Staleness.Writes == 0 || len(c.Staleness.Times) == 0 ||
		slices.ContainsFunc(c.Ops, func(o benchOp) bool { return o.Count == 0 || o.Errors["unfinished"] > 0 })
}

// checkInvariants checks the counts and latencies for properties that hold in every run with
// successful operations.
func (c benchConfigResult) checkInvariants(t *testing.T) {
	t.Helper()
	var sum int64
	for i, o := range c.Ops {
		if want := []string{"all", "get", "put"}; i >= len(want) || o.Kind != want[i] || o.Count == 0 || o.Rate <= 0 {
			t.Errorf("%s: operations %+v", c.Name, o)
		}
		if i > 0 {
			sum += o.Count
		}
		l := o.Latency
		if order := []float64{l.Min, l.P50, l.P90, l.P99, l.Max}; l.Min <= 0 || !slices.IsSorted(order) {
			t.Errorf("%s: %s took %v", c.Name, o.Kind, order)
		}
	}
	if len(c.Ops) != 3 || c.Ops[0].Count != sum || c.Seconds < .9 {
		t.Fatalf("%s: %v s, %d operations, %+v", c.Name, c.Seconds, sum, c.Ops)
	}
}

// checkTimeline compares the operations that finished in the measured time with those that started
// in it. Each client can have one operation in flight at the end, and one at the end of a warm-up.
func (c benchConfigResult) checkTimeline(t *testing.T, run benchRun) {
	t.Helper()
	var finished int64
	for _, p := range c.Timeline {
		finished += p.Count + p.Errors
	}

	started, clients := c.Ops[0].Count, int64(run.Load.Clients)
	least, most := max(started-clients, 1), started
	if run.Load.WarmUp > 0 {
		most += clients
	}

	if finished < least || finished > most {
		t.Errorf("%s: the timeline has %d operations, want %d to %d", c.Name, finished, least, most)
	}
}

// checkStaleness checks that the staleness results are valid probabilities. If the quorums overlap,
// the prediction must be 1, and at least 99% of the reads must be fresh.
func (c benchConfigResult) checkStaleness(t *testing.T, quorumsOverlap bool) {
	t.Helper()
	s := c.Staleness
	if s == nil || s.Writes == 0 || len(s.Times) == 0 || len(s.Versions) == 0 {
		t.Errorf("%s: staleness %+v", c.Name, s)
		return
	}
	for _, p := range append(s.Times, s.Versions...) {
		if p.Reads < p.Fresh || p.Fresh < 0 || p.Predicted > 1 || p.Predicted < 0 && p.Predicted != -1 {
			t.Errorf("%s: %+v", c.Name, p)
		}
		// No node fails here, so every quorum consists of owners. The 1% margin allows for a slow
		// node that is wrongly marked as down.
		if quorumsOverlap && (p.Fresh < p.Reads*99/100 || p.Predicted != 1) {
			t.Errorf("%s: quorums overlap, and %d of %d reads are fresh, predicted %v", c.Name, p.Fresh, p.Reads, p.Predicted)
		}
	}
}

// TestBenchDuringKill runs the benchmark while a node is killed and restarted.
func TestBenchDuringKill(t *testing.T) {
	d := startChaos(t)
	var endpoints []string
	for i := range 3 {
		endpoints = append(endpoints, "http://"+d.HTTPAddr(i))
	}
	run, table := runBench(t, endpoints, "--workload", "mixed:0.5", "--keys", "200", "--clients", "12", "--warm-up", "0s", "--for", "3s",
		"--chaos", d.controlURL(), "--during", "kill")
	if len(run.Cells) != 1 {
		t.Fatalf("cells: %+v", run.Cells)
	}
	cell := run.Cells[0]
	cell.checkInvariants(t)
	cell.checkTimeline(t, run)
	if len(cell.Events) != 1 {
		t.Fatalf("events: %+v", cell.Events)
	}
	e := cell.Events[0]
	if e.Name != "kill" || !slices.Equal(e.Nodes, []string{"n3"}) || e.Begin < 1 || e.End <= e.Begin {
		t.Errorf("the fault %+v", e)
	}
	if e2e.HasProc() && (cell.Nodes[2].Name != "n3" || cell.Nodes[2].CPU != 0 || cell.Nodes[0].CPU <= 0) {
		t.Errorf("want CPU time for n1, and none for n3, whose process exited: %+v", cell.Nodes)
	}
	for _, n := range d.nodeStates(t) {
		if n.State != "running" {
			t.Errorf("%s is still %s", n.Name, n.State)
		}
	}
	t.Log("\n" + strings.TrimSpace(table))
}
