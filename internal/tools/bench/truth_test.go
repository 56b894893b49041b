package bench

import (
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/staleness"
	"cartwheel/internal/tools/chaos/control"
)

const ms = time.Millisecond

// behaviour is how a node responds to a request: after a time, as the client sees it, and with a status.
// The status 0 stands for the normal response.
type behaviour struct {
	latency time.Duration
	status  int
}

// behave lets decide choose the behaviour for each measured request. Preparations have no such quorums.
func (c *fakeCluster) behave(decide func(node int, r *http.Request) behaviour) {
	for i, n := range c.nodes {
		n.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.Contains(r.URL.RawQuery, "=2") {
				return false
			}

			b := decide(i, r)
			time.Sleep(b.latency - 2*ms) // The network adds the rest.
			if b.status != 0 {
				w.Header().Set("X-Cartwheel-Receipt", "n=3")
				w.WriteHeader(b.status)
			}
			return b.status != 0
		}
	}
}

func (c *fakeControl) isDown(node string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state[node] != control.Running
}

func majorityConfig(c *fakeCluster) Config {
	cfg := shortConfig(c)
	cfg.Matrix = "r=2,w=2"
	cfg.Keys = 5
	return cfg
}

func faultConfig(c *fakeCluster, chaos *fakeControl, fault string) Config {
	cfg := majorityConfig(c)
	cfg.Writes = result.WithContext
	cfg.Chaos = chaos.url
	cfg.During = []string{fault}
	cfg.For = 9 * time.Second
	cfg.Rate = 24
	return cfg
}

func measureOne(t *testing.T, cfg Config) result.Cell {
	t.Helper()
	run, err := runBenchmark(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return run.Cells[0]
}

// checkTruth fails the test unless a reported figure is within 2% of the truth.
func checkTruth[T int64 | float64](t *testing.T, figure string, got T, truth float64) {
	t.Helper()
	if !(math.Abs(float64(got)-truth) <= 0.02*truth) {
		t.Errorf("%s: got %v, and the truth is %v", figure, got, truth)
	}
}

// runInVirtualTime runs test as a subtest with the given name.
func runInVirtualTime(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { inVirtualTime(t, test) })
}

func TestTrueRateAndLatency(t *testing.T) {
	equal := [3]time.Duration{300 * ms, 300 * ms, 300 * ms}
	oneDistant := [3]time.Duration{100 * ms, 150 * ms, 410 * ms}
	for name, tc := range map[string]struct {
		latencies      [3]time.Duration // ascending
		rate           float64
		clients        int
		warmUp, length time.Duration // The load below /v1 has a quarter of that length.
	}{
		"fixed rate, short window":           {equal, 40, 64, 500 * ms, time.Second},
		"fixed rate, no warm-up":             {equal, 40, 64, 0, time.Second},
		"fixed rate, distant node":           {oneDistant, 60, 15, 500 * ms, time.Second},
		"fixed rate, slower than the run":    {[3]time.Duration{1200 * ms, 1500 * ms, 1800 * ms}, 24, 64, 500 * ms, time.Second},
		"free rate, short window":            {equal, 0, 6, 500 * ms, time.Second},
		"free rate, no warm-up":              {equal, 0, 6, 0, time.Second},
		"free rate, distant node":            {oneDistant, 0, 30, time.Second, 3 * time.Second},
		"free rate, more nodes than clients": {oneDistant, 0, 2, 500 * ms, 30 * time.Second},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			c := startCluster(t, 3)
			c.behave(func(node int, _ *http.Request) behaviour { return behaviour{latency: tc.latencies[node]} })
			cfg := majorityConfig(c)
			cfg.Workload = "put"
			cfg.Rate, cfg.Clients = tc.rate, tc.clients
			cfg.WarmUp, cfg.For = tc.warmUp, tc.length
			cell := measureOne(t, cfg)

			mean := (tc.latencies[0] + tc.latencies[1] + tc.latencies[2]) / 3
			rate := tc.rate
			if rate == 0 {
				rate = float64(tc.clients) / mean.Seconds() // This is Little's law.
			}
			for _, all := range []result.Op{cell.Ops[0], cell.WithoutContext.Ops[0]} {
				checkTruth(t, "rate", all.Rate, rate)
				checkTruth(t, "errors", all.Failed(), 0)
				checkTruth(t, "mean", all.Latency.Mean, float64(mean.Microseconds()))
				checkTruth(t, "p50", all.Latency.P50, float64(tc.latencies[1].Microseconds()))
				checkTruth(t, "p90", all.Latency.P90, float64(tc.latencies[2].Microseconds()))
				checkTruth(t, "p99", all.Latency.P99, float64(tc.latencies[2].Microseconds()))
			}
		})
	}
}

// Each of five nodes gives its reads one outcome, so each outcome must have a fifth of the reads.
func TestTrueSharesOfOutcomes(t *testing.T) {
	nodes := []behaviour{
		{10 * ms, 0}, {50 * ms, http.StatusConflict}, {20 * ms, http.StatusNotFound}, {5 * ms, http.StatusServiceUnavailable}, {300 * ms, 0},
	}
	for _, rate := range []float64{0, 400} {
		runInVirtualTime(t, fmt.Sprint("rate ", rate), func(t *testing.T) {
			c := startCluster(t, len(nodes))
			c.behave(func(node int, _ *http.Request) behaviour { return nodes[node] })
			cfg := majorityConfig(c)
			cfg.Workload, cfg.Writes = "ycsb-b", result.WithoutContext
			cfg.Rate, cfg.Clients = rate, 24
			cfg.For, cfg.Timeout = 750*ms, 100*ms

			reads := measureOne(t, cfg).Ops[1]
			fifth := float64(reads.Count) / 5
			checkTruth(t, "siblings", reads.Siblings, fifth)
			checkTruth(t, "lost keys", reads.NotFound, fifth)
			checkTruth(t, "failed", reads.Errors["503"], fifth)
			checkTruth(t, "late", reads.Errors["timeout"]+reads.Errors["unfinished"], fifth)
			checkTruth(t, "mean of the successes", reads.Latency.Mean, (10e3+50e3+20e3)/3)
		})
	}
}

// Three clients manage half of the rate. The requests that meet the fault fail, but none of the baseline does.
func TestEveryDueOperationCountsOnceWithAFault(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, chaos := startClusterWithControl(t)
		c.behave(func(int, *http.Request) behaviour {
			time.Sleep(248 * ms)
			if chaos.isDown("n3") {
				return behaviour{status: http.StatusServiceUnavailable}
			}
			return behaviour{}
		})
		cfg := faultConfig(c, chaos, "kill")
		cfg.Clients, cfg.WarmUp = 3, 0

		cell := measureOne(t, cfg)
		before, total := cell.BeforeFaults[0], cell.Ops[0]
		checkTruth(t, "sent before the fault", before.Count, 36)
		checkTruth(t, "unsent before the fault", before.Errors["unsent"], 36)
		checkTruth(t, "failed before the fault", before.Errors["503"], 0)
		checkTruth(t, "rate before the fault", before.Rate, 12)
		checkTruth(t, "due in total", total.Count+total.Errors["unsent"], 9*24)
	})
}

// During the fault, n1 has lost the stored keys, and the writes through n2 stall.
func TestTrueAvailabilityOfEachWorkload(t *testing.T) {
	for _, tc := range []struct{ workload, writes, stalls string }{
		{"mixed:0.5", result.WithContext, "PUT /buckets/"},
		{"put", result.WithoutContext, "PUT /v1/buckets/"},
		{"ycsb-f", result.WithContext, "GET /buckets/"},
		{"increment", result.WithContext, "POST /types/counters/"},
		{"set-add", result.WithContext, "POST /types/sets/"},
	} {
		runInVirtualTime(t, tc.workload, func(t *testing.T) {
			c, chaos := startClusterWithControl(t)
			c.behave(func(node int, r *http.Request) behaviour {
				isStored := strings.Contains(r.URL.Path, "stored")
				switch {
				case !chaos.isDown("n3"):
				case node == 0 && isStored:
					return behaviour{status: http.StatusNotFound}
				case node == 1 && !isStored && strings.HasPrefix(r.Method+" "+r.URL.Path, tc.stalls):
					return behaviour{latency: 760 * ms}
				case node == 2:
					t.Errorf("the paused node received %s", r.URL)
				}
				return behaviour{}
			})
			cfg := faultConfig(c, chaos, "pause")
			cfg.Workload, cfg.Writes = tc.workload, tc.writes

			got := measureOne(t, cfg).Events[0].Availability
			checkTruth(t, "probes in 1.5 s", got.Reads.Sent, 1.5*cfg.Rate/3)
			checkTruth(t, "reads served", got.Reads.Succeeded, 6)
			checkTruth(t, "reads of lost keys", got.Reads.Errors["404"], 6)
			checkTruth(t, "writes served", got.Writes.Succeeded, 6)
			checkTruth(t, "late writes", got.Writes.Errors["timeout"], 6)
		})
	}
}

func TestRateLimitsTheProbesForStaleReads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		perSecond := map[int64]int{}
		c.refuse = func(string, string) int {
			perSecond[time.Now().Unix()]++
			return 0
		}
		cfg := majorityConfig(c)
		cfg.Workload, cfg.Rate = "put", 20
		cfg.Staleness, cfg.StalenessFor = true, staleness.ShortestRun(cfg.Rate)
		if got := measureOne(t, cfg).StaleReads; !got.Enough {
			t.Errorf("only %d reads were sampled", got.Reads)
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		if most := slices.Max(slices.Collect(maps.Values(perSecond))); most > 24 { // Each phase may start with two requests.
			t.Errorf("the nodes received %d requests in one second", most)
		}
	})
}

func TestConfigurationsInheritFromTheBucketType(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.props["/types/counters/props"] = `{"props":{"datatype":"counter","n_val":2,"r":1,"w":"one","sloppy_quorum":false}}`
		cfg := shortConfig(c)
		cfg.Workload, cfg.Matrix, cfg.Rate = "get-counter", "default w=2,sloppy=true", 20
		cfg.Staleness, cfg.StalenessFor = true, 100*ms
		run, err := runBenchmark(t, cfg)
		if err != nil {
			t.Fatal(err)
		}

		got := fmt.Sprintln(run.Cells[0].Name, run.Cells[0].Overlap, run.Cells[1].Name, run.Cells[1].Overlap)
		if want := "N=2 R=1 W=1 strict false N=2 R=1 W=2 true\n"; got != want {
			t.Errorf("got %swant %s", got, want)
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		if c.queries["PUT sloppy_quorum=false&w=1"] == 0 {
			t.Errorf("the probes lack the quorums of the type: %v", c.queries)
		}
		if props := c.props["/types/counters/buckets/"+run.Load.Bucket+"/props"]; !strings.Contains(props, `"sloppy_quorum":true`) {
			t.Errorf("the bucket cannot serve sloppy quorums: %s", props)
		}
	})
}
