package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/result"
)

// shortConfig returns the settings for a short run against c.
func shortConfig(c *fakeCluster) Config {
	return Config{
		Targets: c.urls(), Workload: "mixed:0.5", Keys: 50, Value: "10-20", Clients: 4,
		WarmUp: 20 * time.Millisecond, For: 200 * time.Millisecond, Seed: 7, Command: "the command", Version: "v9", dial: dial,
	}
}

func runBenchmark(t *testing.T, cfg Config) (*result.Run, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	return newRun(t, cfg).Do(ctx)
}

// runOnNewCluster runs a short benchmark on a new cluster. It fails the test unless every configuration completes at least
// ops operations.
func runOnNewCluster(t *testing.T, nodes int, ops int64, change func(*Config, *fakeCluster)) (*fakeCluster, *result.Run, time.Duration) {
	t.Helper()
	c := startCluster(t, nodes)
	cfg := shortConfig(c)
	change(&cfg, c)
	run, err := runBenchmark(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	if slices.ContainsFunc(run.Cells, func(cell result.Cell) bool { return cell.Ops[0].Count < ops }) {
		t.Fatalf("a configuration has fewer than %d operations: %+v", ops, run.Cells)
	}
	return c, run, cfg.For
}

// newRun is like New, but allows faults that are shorter than minFaultLength.
func newRun(t *testing.T, cfg Config) *Run {
	t.Helper()
	length := cfg.For
	if len(cfg.During) > 0 {
		cfg.For = time.Minute
	}
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r.cfg.For = length
	return r
}

func TestRunMeasuresEveryConfiguration(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, run, length := runOnNewCluster(t, 3, 30, func(cfg *Config, _ *fakeCluster) {
			cfg.N = []int{2, 3}
			cfg.Matrix = "r=1,w=1 r=2,w=2,sloppy=false r=3,n=3"
		})
		var cells []string
		for _, cell := range run.Cells {
			cells = append(cells, cell.Name)
			checkCell(t, cell, length)
			if want := cell.Levels.R != "1"; cell.Overlap != want || fmt.Sprint(cell.EffectiveR) != cell.Levels.R {
				t.Errorf("%s: R=%d W=%d, R+W>N is %v", cell.Name, cell.EffectiveR, cell.EffectiveW, cell.Overlap)
			}
		}
		want := []string{"N=2 R=1 W=1", "N=2 R=2 W=2 strict", "N=3 R=1 W=1", "N=3 R=2 W=2 strict", "N=3 R=3"}
		if !slices.Equal(cells, want) {
			t.Errorf("configurations %q, want %q", cells, want)
		}
		if err := CheckSuccesses(run); err != nil {
			t.Error(err)
		}
		checkDescription(t, run, length)
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, sent := range []string{
			"GET r=1", "PUT w=1", "GET r=2&sloppy_quorum=false", "PUT sloppy_quorum=false&w=2", "GET r=3", "PUT ",
			"GET /v1 r=1", "PUT /v1 r=1&w=1", "PUT /v1 r=2&sloppy_quorum=false&w=2", "PUT /v1 r=3",
		} {
			if c.queries[sent] == 0 {
				t.Errorf("nothing was sent with %q: %v", sent, c.queries)
			}
		}
		props := map[string]bool{}
		for path, body := range c.props {
			props[path[len(path)-len("-n3/props"):]+" "+body] = true
		}
		for _, want := range []string{
			`-n2/props {"props":{"allow_mult":false,"n_val":2}}`, `-n3/props {"props":{"allow_mult":false,"n_val":3}}`,
			`-v1/props {"props":{"n_val":2}}`, `-v1/props {"props":{"n_val":3}}`,
		} {
			if !props[want] || len(props) != 4 {
				t.Errorf("buckets %v, want %s", props, want)
			}
		}
		if keys := len(c.objects); keys != 4*50 {
			t.Errorf("%d objects, want 50 in each of four buckets", keys)
		}
		for i, n := range c.nodes {
			if n.requests.Load() == 0 {
				t.Errorf("n%d got no request", i+1)
			}
		}
	})
}

func checkCell(t *testing.T, c result.Cell, length time.Duration) {
	t.Helper()
	if len(c.Ops) != 3 || c.Ops[0].Kind != "all" || c.Ops[0].Count == 0 || c.Ops[0].Count != c.Ops[1].Count+c.Ops[2].Count || len(c.Ops[0].Errors) > 0 || c.Ops[0].NotFound > 0 {
		t.Errorf("%s: %+v", c.Name, c.Ops)
	}
	if c.Seconds != length.Seconds() || len(c.Timeline) == 0 || c.Staleness != nil || len(c.Events) > 0 {
		t.Errorf("%s: %v s, %v", c.Name, c.Seconds, c.Timeline)
	}
	if len(c.Nodes) != 3 || c.Nodes[2].Name != "n3" || c.Nodes[2].CPUSeconds != 1 || c.Nodes[2].RSSBytes != 1<<20 || c.Generator.CPUSeconds <= 0 {
		t.Errorf("%s: %+v, %+v", c.Name, c.Nodes, c.Generator)
	}
}

func checkDescription(t *testing.T, run *result.Run, length time.Duration) {
	t.Helper()
	if run.Schema != result.Schema || run.Command != "the command" || run.Software.Version != "v9" || run.Seconds < 1 || time.Since(run.Began) < time.Second {
		t.Errorf("%+v", run)
	}
	l := run.Load
	l.Bucket = ""
	want := result.Load{
		Workload: "mixed:0.5", Mix: map[string]float64{"get": .5, "put": .5}, Properties: map[string]any{"allow_mult": false, "n_val": []int{2, 3}},
		Keys: 50, Distribution: "uniform", ValueMin: 10, ValueMax: 20, Clients: 4, WarmUp: .02, For: length.Seconds(), Seed: 7,
	}
	if fmt.Sprint(l) != fmt.Sprint(want) {
		t.Errorf("%+v, want %+v", l, want)
	}
	if run.Cluster.Durability != "fsync" || run.Cluster.Members != 3 || len(run.Cluster.Nodes) != 3 {
		t.Errorf("%+v", run.Cluster)
	}
	if _, err := json.Marshal(run); err != nil {
		t.Error(err)
	}
}

// A single write-only load needs no preloaded keys. Without --n, the bucket keeps the cluster's
// n_val.
func TestWriteOnlyRunSkipsPreloading(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, run, length := runOnNewCluster(t, 2, 1, func(cfg *Config, _ *fakeCluster) { cfg.Workload, cfg.Rate = "put", 100 })
		most := int(100*length.Seconds()) + 20
		if cell := run.Cells[0]; cell.Name != "N=2 default" || cell.Levels != (result.Levels{N: 2, Sloppy: true}) || cell.Ops[0].Count > int64(most) {
			t.Errorf("%+v", cell)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for path, body := range c.props {
			if body != `{"props":{"allow_mult":false}}` && !strings.HasSuffix(path, "-v1/props") {
				t.Errorf("%s: %s", path, body)
			}
		}
		if len(c.objects) > most || len(c.queries) != 2 || c.queries["PUT /v1 "] == 0 {
			t.Errorf("%d objects, %v", len(c.objects), c.queries)
		}
	})
}

func TestRunWithFaults(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, chaos := startClusterWithControl(t)
		cfg := shortConfig(c)
		cfg.Matrix, cfg.Chaos, cfg.During, cfg.For = "r=1,w=1 r=2,w=2", chaos.url, []string{"pause"}, 600*time.Millisecond
		run, err := runBenchmark(t, cfg)
		if err != nil {
			t.Fatal(err)
		}
		chaos.checkRestored(t)
		if got := chaos.receivedRequests(); !slices.Equal(got, []string{"pause n3", "resume n3", "pause n3", "resume n3"}) {
			t.Errorf("requests %q", got)
		}
		for _, cell := range run.Cells {
			if len(cell.Events) != 1 || cell.Events[0].Name != "pause" || cell.Events[0].Begin < .2 || cell.Events[0].End < .4 {
				t.Fatalf("%s: %+v", cell.Name, cell.Events)
			}
			if a := cell.Events[0].Availability; a == nil || a.Deadline != 50_000 || a.Reads.Sent != a.Writes.Sent || a.StaleReads.Stale > 0 {
				t.Errorf("%s: availability %+v", cell.Name, a)
			}
			if len(cell.BeforeFaults) == 0 || cell.BeforeFaults[0].Count > cell.Ops[0].Count {
				t.Errorf("%s: %+v before the faults, %+v in total", cell.Name, cell.BeforeFaults, cell.Ops)
			}
		}
	})
}

// The next configuration does not start while a replica needs repair.
func TestRunWaitsForRepairBetweenConfigurations(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, chaos := startClusterWithControl(t)
		c.nodes[0].status["repair"] = map[string]any{"dirty": []any{map[string]any{"owner": "n3"}}}
		cfg := shortConfig(c)
		cfg.Matrix, cfg.Chaos, cfg.During = "r=1 r=2", chaos.url, []string{"pause"}
		r := newRun(t, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		var watcher sync.WaitGroup
		watcher.Go(func() {
			defer cancel()
			for !strings.Contains(r.Progress().Phase, "repair") {
				if timeutil.Sleep(ctx, time.Millisecond) != nil {
					return
				}
			}
		})
		run, err := r.Do(ctx)
		cancel()
		watcher.Wait()
		if err == nil || run == nil || len(run.Cells) != 1 {
			t.Errorf("got %+v, %v", run, err)
		}
	})
}

// A fault that cannot be injected aborts the run, because results without the fault would be
// misleading.
func TestRunFailsIfFaultCannotBeInjected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, chaos := startClusterWithControl(t)
		chaos.failingOperation = "kill"
		cfg := shortConfig(c)
		cfg.Chaos, cfg.During, cfg.For = chaos.url, []string{"kill"}, 300*time.Millisecond
		r := newRun(t, cfg)
		start := time.Now()
		if run, err := r.Do(t.Context()); err == nil || run != nil || !strings.Contains(err.Error(), "inject a fault: kill") {
			t.Errorf("%v, %v", run, err)
		}
		if took := time.Since(start); took >= recoveryTimeout {
			t.Errorf("it took %v", took)
		}
	})
}

// A canceled run returns the completed configurations, undoes the faults, and reports the
// cancellation.
func TestCanceledRunReturnsCompletedConfigurations(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, chaos := startClusterWithControl(t)
		cfg := shortConfig(c)
		cfg.Matrix, cfg.Chaos, cfg.During, cfg.For = "r=1 r=2 r=3", chaos.url, []string{"kill"}, 600*time.Millisecond
		r := newRun(t, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		chaos.onApplied = func(requests int) {
			if requests == 3 && r.Progress().Fault == "kill n3" { // the fault of the second configuration
				cancel()
			}
		}
		run, err := r.Do(ctx)
		if err == nil || !strings.Contains(err.Error(), "canceled") || run == nil || len(run.Cells) != 1 || run.Seconds == 0 {
			t.Errorf("%+v, %v", run, err)
		}
		if got := chaos.receivedRequests(); len(got) < 4 || got[2] != "kill n3" {
			t.Errorf("requests %q", got)
		}
		chaos.checkRestored(t)
	})
}

// The progress never moves backwards, and it names the current phase and configuration.
func TestProgress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		if phases := watchProgress(t); !phases["measuring"] || !phases["reading the cluster status"] {
			t.Errorf("phases %v", phases)
		}
	})
}

// watchProgress checks the progress of a short run, and returns the phases that it observed.
func watchProgress(t *testing.T) map[string]bool {
	c := startCluster(t, 3)
	cfg := shortConfig(c)
	cfg.Matrix = "r=1,w=1 r=2,w=2"
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	last := r.Progress() // Read before the run starts, because its first phase may be short.
	phases := map[string]bool{last.Phase: true}
	done := make(chan error, 1)
	go func() {
		_, err := r.Do(t.Context())
		done <- err
	}()
	for {
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
			if p := r.Progress(); p.Cell != 2 || p.Cells != 2 || p.Share != 1 || p.Left != 0 {
				t.Errorf("in the end %+v", p)
			}
			return phases
		case <-time.After(2 * time.Millisecond):
		}
		p := r.Progress()
		phases[p.Phase] = true
		if p.Share < last.Share || p.Cell < last.Cell || p.Share > 1 || p.Left < 0 || p.Cell > 0 && p.Name == "" {
			t.Fatalf("%+v after %+v", p, last)
		}
		last = p
	}
}

// A configuration in which no operation succeeded is reported as an error.
func TestConfigurationWithoutSuccessesIsAnError(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, run, _ := runOnNewCluster(t, 3, 1, func(cfg *Config, c *fakeCluster) {
			c.refuse = func(method, query string) int {
				if query == "r=3" {
					return http.StatusServiceUnavailable
				}
				return 0
			}
			cfg.Workload, cfg.Matrix = "get", "r=1 r=3"
		})
		if all := run.Cells[0].Ops[0]; all.NotFound > 0 || all.Count == 0 {
			t.Errorf("the keys were not preloaded: %+v", all)
		}
		err := CheckSuccesses(run)
		if err == nil || !strings.HasPrefix(err.Error(), "no operation succeeded for N=3 R=3; errors: 503 ") {
			t.Errorf("got %v", err)
		}
		ops := func(count int64, errs map[string]int64) *result.Run {
			return &result.Run{Cells: []result.Cell{{Name: "c", Ops: []result.Op{{Kind: "all", Count: count, Errors: errs}}}}}
		}
		for want, run := range map[string]*result.Run{
			"":                            ops(2, map[string]int64{"503": 1, "unsent": 9}),
			"no operation was sent for c": {Cells: []result.Cell{{Name: "c"}}},
			"c; errors: timeout (2 times), 503 (once), connection (once)": ops(4, map[string]int64{"connection": 1, "503": 1, "timeout": 2}),
		} {
			if err := CheckSuccesses(run); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
	})
}

func TestRunErrors(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for want, change := range map[string]func(*Config, *fakeCluster){
			"N=5 needs at least 5 nodes, and the cluster has 3": func(cfg *Config, _ *fakeCluster) { cfg.N = []int{3, 5} },
			"R=4 is above N=3":           func(cfg *Config, _ *fakeCluster) { cfg.Matrix = "r=4" },
			"N=4 needs at least 4 nodes": func(cfg *Config, _ *fakeCluster) { cfg.Matrix = "r=1 r=1,n=4" },
			"with the chaos controller at": func(cfg *Config, c *fakeCluster) {
				cfg.Chaos, cfg.During, cfg.For = c.nodes[0].url, []string{"kill"}, 2*time.Second
			},
			"write the keys": func(_ *Config, c *fakeCluster) { c.refuse = func(string, string) int { return http.StatusBadRequest } },
		} {
			c := startCluster(t, 3)
			cfg := shortConfig(c)
			change(&cfg, c)
			if run, err := runBenchmark(t, cfg); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, %v", want, run, err)
			}
		}
		if _, err := New(Config{Workload: "x"}); err == nil {
			t.Error("New accepted an invalid workload")
		}
	})
}

// The result or the error mentions that the cluster was degraded, so that the figures are not
// mistaken for those of a healthy cluster.
func TestRunOnADegradedCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const problem = "n1 cannot reach n2"
		degrade := func(c *fakeCluster) {
			c.nodes[1].status["verdict"] = map[string]any{"state": "trouble", "text": problem}
		}
		if _, run, _ := runOnNewCluster(t, 3, 1, func(_ *Config, c *fakeCluster) { degrade(c) }); run.Cluster.Problem != problem {
			t.Errorf("the result has the problem %q", run.Cluster.Problem)
		}
		c := startCluster(t, 3)
		degrade(c)
		c.refuse = func(string, string) int { return http.StatusBadRequest }
		if _, err := runBenchmark(t, shortConfig(c)); err == nil || !strings.Contains(err.Error(), problem) {
			t.Errorf("the error is %v", err)
		}
	})
}

// transientProblem is a health summary that reports a problem only the first time that it is
// encoded.
type transientProblem struct{ calls atomic.Int64 }

func (v *transientProblem) MarshalJSON() ([]byte, error) {
	if v.calls.Add(1) == 1 {
		return []byte(`{"state":"trouble","text":"n2 is down"}`), nil
	}
	return []byte(`{"state":"well"}`), nil
}

func TestSurveyWaitsForLocalClusterToBecomeHealthy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.nodes[0].status["verdict"] = &transientProblem{}
		cfg := shortConfig(c)
		cfg.Local = true
		if s, err := cfg.surveyAfterStartup(t.Context()); err != nil || s.cluster.Problem != "" {
			t.Errorf("got %+v, %v", s, err)
		}
	})
}

func TestTimelineInterval(t *testing.T) {
	for length, want := range map[time.Duration]time.Duration{
		10 * time.Millisecond: 100 * time.Millisecond, time.Second: 100 * time.Millisecond, 10 * time.Second: 200 * time.Millisecond,
		time.Minute: time.Second, time.Hour: time.Minute, maxDuration: 30 * time.Minute,
	} {
		if got := timelineInterval(length); got != want {
			t.Errorf("%v: %v, want %v", length, got, want)
		}
	}
}

func TestEffectiveQuorums(t *testing.T) {
	for text, want := range map[string][2]int{
		"default": {2, 2}, "r=1,w=1": {1, 1}, "r=1": {1, 2}, "w=1": {2, 1}, "r=1,pr=2,w=1,pw=3": {2, 3}, "w=1,dw=2": {2, 2}, "w=3,dw=1": {2, 3},
		"dw=1": {2, 2}, "dw=3": {2, 3}, "r=all,w=one": {3, 1},
	} {
		m, err := ParseMatrix(text)
		if err != nil {
			t.Fatal(err)
		}
		cells, err := m.Configurations(3)
		if err != nil {
			t.Fatal(err)
		}
		if r, w := effectiveQuorums(cells[0], threeNodes); [2]int{r, w} != want {
			t.Errorf("%s: R=%d W=%d, want %v", text, r, w, want)
		}
	}
}

// Without --n, an entry of the matrix that names its own N gets a bucket with that N instead of being skipped.
func TestMatrixEntryWithItsOwnNGetsABucket(t *testing.T) {
	m, err := ParseMatrix("r=1 N=5,R=2,W=2 r=2,n=3")
	if err != nil {
		t.Fatal(err)
	}
	all, err := Config{}.groupByBucket(m, "b", result.Cluster{Members: 5, N: 3})
	var got []string
	for _, s := range all {
		got = append(got, fmt.Sprint(s.bucket, " ", s.props["n_val"], ": ", describeConfigurations(s.configurations)))
	}
	want := []string{"b-n3 <nil>: N=3 R=1 [r=1|]; N=3 R=2 [r=2|]", "b-n5 5: N=5 R=2 W=2 [r=2|w=2]"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestImpossibleCombinationsAreSkipped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, run, _ := runOnNewCluster(t, 3, 1, func(cfg *Config, _ *fakeCluster) {
			cfg.N, cfg.R, cfg.W = []int{1, 3}, []string{"1", "2"}, []string{"2"}
			cfg.Rate = 20
		})
		if len(run.Cells) != 2 || !slices.Equal(run.Skipped, []string{"N=1 R=1 W=2", "N=1 R=2 W=2"}) {
			t.Errorf("%d configurations were measured, and %q skipped", len(run.Cells), run.Skipped)
		}
	})
}
