package sizebench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

const cpuMetric = "process_cpu_seconds_total"

var operations = []string{"put", "get"}

// BenchmarkScaling measures the throughput of 3, 6 and 9 nodes, each of which has the same CPU quota.
func BenchmarkScaling(b *testing.B) {
	binary, percent := labFor(b, "BINARY"), setting(b, "CPU_PERCENT", 15)
	smallest := map[string]float64{}
	for _, count := range []int{3, 6, 9} {
		b.Run(fmt.Sprint("nodes=", count), func(b *testing.B) {
			c := startLoaded(b, binary, count)
			for _, n := range c.nodes {
				limitCPU(b, n, percent)
			}
			for _, op := range operations {
				var rates []float64
				for range setting(b, "ROUNDS", 1) {
					t := c.measure(b, op)
					rates = append(rates, t.rate)
					report("%d nodes, %s: %v; %.0f%% of the quota used", count, op, t, t.rate*t.cpuMicros/100/float64(count*percent))
				}
				if count == 3 {
					smallest[op] = median(rates)
				} else if smallest[op] > 0 {
					report("%d nodes, %s: %.2f times the median throughput of 3 nodes", count, op, median(rates)/smallest[op])
				}
				if dir := os.Getenv("CARTWHEEL_BENCH_PROFILES"); dir != "" && count == 9 {
					c.profile(b, op, dir)
				}
			}
		})
	}
}

// BenchmarkRelativeCPU compares the CPU time per request of two binaries, in trials that alternate between two clusters.
func BenchmarkRelativeCPU(b *testing.B) {
	clusters := [2]loadedCluster{startLoaded(b, labFor(b, "BASELINE"), 3), startLoaded(b, labFor(b, "BINARY"), 3)}
	for _, op := range operations {
		var ratios []float64
		var sums [2]float64
		for round := range setting(b, "ROUNDS", 1) {
			var trials [2]trial
			for _, i := range []int{round % 2, 1 - round%2} {
				trials[i] = clusters[i].measure(b, op)
				sums[i] += trials[i].cpuMicros
			}
			ratios = append(ratios, trials[1].cpuMicros/trials[0].cpuMicros)
			report("%s: baseline %v | binary %v", op, trials[0], trials[1])
		}
		report("%s: %.3f times the baseline's CPU time (pairs: median %.3f, from %.3f to %.3f)",
			op, sums[1]/sums[0], median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// loadedCluster is a cluster that stores all keys of its ring-aware load.
type loadedCluster struct {
	nodes []*e2e.Node
	load  load.Config
}

func startLoaded(b *testing.B, binary *e2e.Lab, count int) loadedCluster {
	nodes := startCluster(b, binary, count, "--memory=1GiB")
	if period(b) >= time.Second { // The first anti-entropy sessions would disturb a measurement, but not a smoke test.
		awaitHealthy(b, nodes)
	}
	access := load.Access{Bucket: bucket, N: 3, Timeout: e2e.ShortTimeout}
	for _, n := range nodes {
		access.Targets = append(access.Targets, n.HTTP)
	}
	api, err := client.New(client.Config{Endpoints: access.Targets})
	check(b, err)
	defer api.Close()
	routes, err := api.Routes(b.Context())
	check(b, err)
	access.Routing = access.NewRouting(b.Context(), routes)
	if reached := len(access.Routing.Reachable()); reached != count {
		b.Fatalf("the load reaches only %d of %d nodes", reached, count)
	}
	keys, err := workload.ParseKeys(workload.Uniform, int64(keyCount(b)*count/3))
	check(b, err)
	config := load.Config{
		Access: access, Keys: keys, Sizes: workload.Sizes{Min: smallBytes, Max: smallBytes},
		Clients: count * setting(b, "CLIENTS", 32), For: period(b), Interval: time.Second,
	}
	check(b, load.Fill(b.Context(), config, new(atomic.Int64)))
	return loadedCluster{nodes, config}
}

// trial holds the rate of successful requests, and the costs per successful request on all nodes together.
type trial struct {
	rate, cpuMicros, syncs, peerCalls, writeCalls, allocations float64
	failed                                                     int64
}

func (t trial) String() string {
	return fmt.Sprintf("%.0f/s, %d failed, each %.1f µs of CPU, %.3f syncs, %.2f peer requests, %.2f write calls, %.1f allocations",
		t.rate, t.failed, t.cpuMicros, t.syncs, t.peerCalls, t.writeCalls, t.allocations)
}

func (c loadedCluster) measure(b *testing.B, op string) trial {
	var t trial
	addCounters := func(sign float64) {
		for _, n := range c.nodes {
			values := n.Metrics(b, cpuMetric, "cartwheel_storage_commits_total", "cartwheel_peer_calls_total", "go_memstats_mallocs_total")
			t.cpuMicros += sign * values[0] * 1e6
			t.syncs += sign * values[1]
			t.peerCalls += sign * values[2]
			t.allocations += sign * values[3]
			t.writeCalls += sign * procField(b, n, "io", "syscw")
		}
	}
	var err error
	c.load.Workload, err = workload.Parse(op)
	check(b, err)
	addCounters(-1)
	outcome, err := load.New(c.load).Do(b.Context())
	check(b, err)
	addCounters(+1)
	all := outcome.Ops[0]
	done := float64(all.Count - all.Failed())
	if all.Errors["unfinished"] == all.Count {
		b.Skip("this machine is too busy to finish a request within the trial")
	} else if done == 0 || all.NotFound > 0 {
		b.Fatalf("of %d requests, %d found no value, and these failed: %v", all.Count, all.NotFound, all.Errors)
	}
	return trial{all.Rate, t.cpuMicros / done, t.syncs / done, t.peerCalls / done, t.writeCalls / done, t.allocations / done, all.Failed()}
}

// profile saves a CPU profile of each node during a trial of its own, because profiling uses some of the quota.
func (c loadedCluster) profile(b *testing.B, op, dir string) {
	var fetching sync.WaitGroup
	defer fetching.Wait()
	for _, n := range c.nodes {
		fetching.Go(func() {
			data, err := lab.Get(fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", n.HTTP, max(1, c.load.For.Seconds())))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, op+"-"+n.Name+".pprof"), data, 0o644)
			}
			if err != nil {
				b.Error(err)
			}
		})
	}
	c.measure(b, op)
}
