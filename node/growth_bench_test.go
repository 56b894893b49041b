//go:build unix

package node

import (
	"fmt"
	"runtime/metrics"
	"testing"
	"time"
)

// BenchmarkGrowth lets one thing grow at a time, and runs that cluster in turns with a small one: three nodes, 2,048 keys, one
// bucket, 64 connections. Values have 100 bytes, and 64 requests are under way. With CARTWHEEL_MANY_KEYS=10000000 there
// are also 1,000 buckets and 10,000 connections, with fewer keys fewer of them.
func BenchmarkGrowth(b *testing.B) {
	keys := manyKeys(b)
	for _, c := range []struct {
		name  string
		nodes int
		load  *order
	}{
		{"nodes", 7, &order{Span: benchKeys}},
		{"nodes-and-clients", 7, &order{Span: benchKeys, Clients: 7 * benchConns}},
		{"buckets", 3, &order{Span: benchKeys, Buckets: min(keys/100, 1000)}},
		{"connections", 3, &order{Span: benchKeys, Conns: min(keys/10, 10_000)}},
		{"keys", 3, &order{Span: keys}},
	} {
		b.Run("more="+c.name, func(b *testing.B) {
			if c.nodes > 3 && keys < benchKeys {
				c.nodes = 4 // a trial run
			}
			g := startGenerator(b)
			large, small := startLoaded(b, g, c.nodes, c.load), startLoaded(b, g, 3, &order{Span: benchKeys})
			for _, op := range []string{"GET100", "PUT100"} {
				b.Run("op="+op, func(b *testing.B) {
					var base, grown usage
					for left := b.N; left > 0; left -= benchKeys {
						small.turn(b, op, min(left, benchKeys), &base)
						large.turn(b, op, min(left, benchKeys), &grown)
					}
					base.report(b, "small")
					grown.report(b, "large")
					b.ReportMetric(float64(grown.cpu)/float64(max(base.cpu, 1)), "x-large")
				})
			}
		})
	}
}

// loaded is a cluster that has all keys of its load.
type loaded struct {
	nodes []*Node
	g     *generator
	load  *order
}

func startLoaded(b *testing.B, g *generator, count int, load *order) loaded {
	l := loaded{g: g, load: load}
	l.nodes, load.Addrs = startBenchNodes(b, count, func(c *Config) { c.Memory = 4 << 30 })
	for i := range load.Buckets {
		setBenchProps(b, load.Addrs[0], fmt.Sprint("bench", i), `{"props":{"last_write_wins":true}}`)
	}
	if load.Span > benchKeys {
		fillStores(b, l.nodes, "bench", load.Span)
		awaitIdle(b)
	} else {
		// Every connection gets a request: a node closes those that never send one.
		l.turn(b, "PUT100", max(load.Span, 5*load.Conns), new(usage))
	}
	load.Random = true
	return l
}

// usage is what requests have cost a cluster.
type usage struct {
	cpu, kernel, collector time.Duration // the last two are parts of the first
	commits, calls, writes int64
}

// turn makes n requests, and adds their cost to sum.
func (l loaded) turn(b *testing.B, op string, n int, sum *usage) {
	l.count(b, -1, sum)
	l.load.Op, l.load.N = op, n
	if _, err := l.g.send(l.load); err != nil {
		failed(b, err)
	}
	l.count(b, +1, sum)
}

func (l loaded) count(b *testing.B, sign int64, sum *usage) {
	user, kernel := cpuTimes(b)
	collector := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}}
	metrics.Read(collector)
	sum.cpu += time.Duration(sign) * (user + kernel)
	sum.kernel += time.Duration(sign) * kernel
	sum.collector += time.Duration(float64(sign) * collector[0].Value.Float64() * float64(time.Second))
	for _, n := range l.nodes {
		sent := n.transport.Stats()
		sum.commits += sign * n.store.Stats().Batches
		sum.calls += sign * int64(sent.Calls)
		sum.writes += sign * int64(sent.Writes)
	}
}

func (u usage) report(b *testing.B, name string) {
	for unit, d := range map[string]time.Duration{"-us/op": u.cpu, "-kernel-us/op": u.kernel, "-gc-us/op": u.collector} {
		b.ReportMetric(microseconds(d)/float64(b.N), name+unit)
	}
	for unit, n := range map[string]int64{"-commits/op": u.commits, "-calls/op": u.calls, "-socket-writes/op": u.writes} {
		b.ReportMetric(float64(n)/float64(b.N), name+unit)
	}
}
