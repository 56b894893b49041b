//go:build unix

package nodebench

import (
	"fmt"
	"runtime/metrics"
	"testing"
	"time"

	"cartwheel/internal/nodeparts"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/node"
)

// BenchmarkGrowth scales up one dimension at a time, and alternates between that cluster and a
// small one with three nodes, 2,048 keys, one bucket and 64 connections. Values have 100 bytes, and
// 64 requests are in flight. The numbers of buckets and connections grow with CARTWHEEL_MANY_KEYS,
// up to 1,000 buckets and 10,000 connections.
func BenchmarkGrowth(b *testing.B) {
	keys := manyKeys(b)
	for _, c := range []struct {
		name  string
		nodes int
		load  *loadJob
	}{
		{"nodes", 7, &loadJob{Span: benchKeys}},
		{"nodes-and-clients", 7, &loadJob{Span: benchKeys, Clients: 7 * benchConns}},
		{"buckets", 3, &loadJob{Span: benchKeys, Buckets: min(keys/100, 1000)}},
		{"connections", 3, &loadJob{Span: benchKeys, Conns: min(keys/10, 10_000)}},
		{"keys", 3, &loadJob{Span: keys}},
	} {
		b.Run("more="+c.name, func(b *testing.B) {
			if keys < benchKeys && c.name != "buckets" {
				longtest.SkipUnlessEnabled(b, "more=buckets")
			}
			if c.nodes > 3 && keys < benchKeys {
				c.nodes = 4 // This is only a smoke test.
			}
			g := startGenerator(b)
			large, small := startLoaded(b, g, c.nodes, c.load), startLoaded(b, g, 3, &loadJob{Span: benchKeys})
			for _, op := range []string{"GET100", "PUT100"} {
				b.Run("op="+op, func(b *testing.B) {
					var base, grown resourceUsage
					for left := b.N; left > 0; left -= benchKeys {
						small.measure(b, op, min(left, benchKeys), &base)
						large.measure(b, op, min(left, benchKeys), &grown)
					}
					base.report(b, "small")
					grown.report(b, "large")
					b.ReportMetric(float64(grown.cpu)/float64(max(base.cpu, 1)), "x-large")
				})
			}
		})
	}
}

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
	g := startGenerator(b)
	start := func(count int) loadedCluster {
		l := startLoaded(b, g, count, &loadJob{Span: benchKeys, Clients: count * clientsPerNode})
		l.load.Random = false
		l.measure(b, "PUT", benchKeys, new(resourceUsage))
		l.load.Random = true
		return l
	}
	small, large := start(3), start(nodes)
	for _, op := range []string{"PUT", "GET"} {
		b.Run("op="+op, func(b *testing.B) {
			var base, anyNode, ringAware resourceUsage
			for left := b.N; left > 0; left -= perTrial {
				n := min(left, perTrial)
				small.measure(b, op, n, &base)
				large.load.RingAware = false
				large.measure(b, op, n, &anyNode)
				large.load.RingAware = true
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
	nodes []*node.Node
	g     *generator
	load  *loadJob
}

func startLoaded(b *testing.B, g *generator, count int, load *loadJob) loadedCluster {
	l := loadedCluster{g: g, load: load}
	l.nodes, load.Addrs = startBenchNodes(b, count, func(c *node.Config) { c.Memory = 4 << 30 })
	for i := range load.Buckets {
		setBenchProps(b, load.Addrs[0], fmt.Sprint("bench", i), `{"props":{"last_write_wins":true}}`)
	}
	if load.Span > benchKeys {
		fillStores(b, l.nodes, "bench", load.Span)
		awaitIdle(b)
	} else {
		// Send a request on every connection, because a node closes connections that never send
		// one.
		l.measure(b, "PUT100", max(load.Span, 5*load.Conns), new(resourceUsage))
	}
	load.Random = true
	return l
}

// resourceUsage is the cost of a cluster's requests.
type resourceUsage struct {
	cpu, kernel, collector time.Duration // cpu includes kernel and collector
	commits, calls, writes int64
}

// measure sends n requests, and adds their cost to sum.
func (l loadedCluster) measure(b *testing.B, op string, n int, sum *resourceUsage) {
	l.addCounters(b, -1, sum)
	l.load.Op, l.load.N = op, n
	if _, err := l.g.send(l.load); err != nil {
		failOrSkip(b, err)
	}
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
