//go:build unix

package nodebench

import (
	"runtime/metrics"
	"testing"
	"time"

	"cartwheel/internal/nodeparts"
	"cartwheel/node"
)

// BenchmarkNineNodes compares the CPU time per operation of nine nodes with that of three nodes, with 32 clients per node
// and values of 1 KiB. It alternates between three loads: the small cluster, the large cluster with clients that use any
// node, and the large cluster with ring-aware clients. Use -benchtime 40960x.
//
// All nodes share one process, so each figure also includes the background work of the cluster that is idle.
func BenchmarkNineNodes(b *testing.B) {
	const clientsPerNode, perTrial = 32, 8192
	nodes := 9
	if manyKeys(b) < benchKeys {
		nodes = 4 // This is only a smoke test.
	}
	clients := startClientProcess(b)
	start := func(count int) loadedCluster {
		nodes, addrs := startBenchNodes(b, count, func(c *node.Config) { c.Memory = 4 << 30 })
		l := loadedCluster{nodes, clients, target{Addrs: addrs, Clients: count * clientsPerNode}}
		clients.run(b, job{Target: l.to, Put: true, Requests: benchKeys})
		return l
	}
	small, large := start(3), start(nodes)
	for _, op := range []string{"PUT", "GET"} {
		b.Run("op="+op, func(b *testing.B) {
			var base, anyNode, ringAware resourceUsage
			for left := b.N; left > 0; left -= perTrial {
				n := min(left, perTrial)
				small.measure(b, op, n, &base)
				large.to.RingAware = false
				large.measure(b, op, n, &anyNode)
				large.to.RingAware = true
				large.measure(b, op, n, &ringAware)
			}
			base.report(b, "small")
			anyNode.report(b, "any-node")
			ringAware.report(b, "ring-aware")
			b.ReportMetric(float64(anyNode.cpu)/float64(max(base.cpu, 1)), "x-any-node")
			b.ReportMetric(float64(ringAware.cpu)/float64(max(base.cpu, 1)), "x-ring-aware")
		})
	}
}

// loadedCluster is a cluster that already stores all keys of its load.
type loadedCluster struct {
	nodes   []*node.Node
	clients clientProcess
	to      target
}

// resourceUsage is the cost of a cluster's requests.
type resourceUsage struct {
	cpu, kernel, collector time.Duration // cpu includes kernel and collector
	commits, calls, writes int64
}

// measure sends n requests, and adds their cost to sum.
func (l loadedCluster) measure(b *testing.B, op string, n int, sum *resourceUsage) {
	l.addCounters(b, -1, sum)
	l.clients.run(b, job{Target: l.to, Put: op == "PUT", Requests: n, Keys: benchKeys, Random: true})
	l.addCounters(b, +1, sum)
}

// addCounters adds the current counters, multiplied by sign, to sum.
func (l loadedCluster) addCounters(b *testing.B, sign int64, sum *resourceUsage) {
	user, kernel := cpuTimes(b)
	collector := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}}
	metrics.Read(collector)
	sum.cpu += time.Duration(sign) * (user + kernel)
	sum.kernel += time.Duration(sign) * kernel
	sum.collector += time.Duration(float64(sign) * collector[0].Value.Float64() * float64(time.Second))
	for _, n := range l.nodes {
		sent := nodeparts.Of(n).Transport.Stats()
		sum.commits += sign * nodeparts.Of(n).Store.Stats().Batches
		sum.calls += sign * int64(sent.Calls)
		sum.writes += sign * int64(sent.Writes)
	}
}

func (u resourceUsage) report(b *testing.B, name string) {
	for unit, d := range map[string]time.Duration{"-us/op": u.cpu, "-kernel-us/op": u.kernel, "-gc-us/op": u.collector} {
		b.ReportMetric(microseconds(d)/float64(b.N), name+unit)
	}
	for unit, n := range map[string]int64{"-commits/op": u.commits, "-calls/op": u.calls, "-socket-writes/op": u.writes} {
		b.ReportMetric(float64(n)/float64(b.N), name+unit)
	}
}
