//go:build unix

package node

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// BenchmarkCluster runs requests against three nodes of one process, N=3, R=W=2, fsync on, over real sockets, in turns with the
// floor: three servers that do only what such a request cannot do without. GET1 is a GET with r=1. cpu-us/op is user and system
// time of the servers; the generator is another process.
func BenchmarkCluster(b *testing.B) {
	for _, c := range []struct {
		name string
		keys int
		ops  []string
	}{
		{"few", benchKeys, []string{"PUT", "GET", "GET1"}},
		{"many", manyKeys(b), []string{"PUT"}},
	} {
		b.Run("keys="+c.name, func(b *testing.B) {
			g := startGenerator(b)
			nodes, addrs := startBenchCluster(b, func(c *Config) { c.Memory = 4 << 30 })
			cluster, floor := contender{addrs, batchesOf(nodes)}, startFloor(b)
			for _, servers := range []contender{cluster, floor} {
				servers.turn(b, g, &order{Op: "PUT", Span: c.keys, N: c.keys}, new(spent))
			}
			for _, op := range c.ops {
				b.Run("op="+op, func(b *testing.B) {
					const turns = 5
					var whole, least spent
					for left, each := b.N, b.N/turns+1; left > 0; left -= each {
						cluster.turn(b, g, &order{Op: op, Span: c.keys, Random: true, N: min(left, each)}, &whole)
						floor.turn(b, g, &order{Op: op, Span: c.keys, Random: true, N: min(left, each)}, &least)
					}
					whole.report(b, "")
					least.report(b, "floor-")
					b.ReportMetric(float64(least.cpu)/float64(max(whole.cpu, 1)), "floor-x-cpu")
					b.ReportMetric(float64(whole.took)/float64(least.took), "floor-x-rate")
				})
			}
		})
	}
}

// contender is three servers.
type contender struct {
	addrs   []string
	batches func() (batches, writes int64) // so far
}

// spent is what the turns of a contender have taken.
type spent struct {
	cpu, took       time.Duration
	batches, writes int64
}

// turn has the servers carry out an order, and adds the cost to sum. Compactions that outlast the requests belong to it.
func (c contender) turn(b *testing.B, g *generator, o *order, sum *spent) {
	batches, writes := c.batches()
	cpu, start := cpuTime(b), time.Now()
	o.Addrs = c.addrs
	if _, err := g.send(o); err != nil {
		failed(b, err)
	}
	sum.took += time.Since(start)
	awaitIdle(b)
	sum.cpu += cpuTime(b) - cpu
	batchesNow, writesNow := c.batches()
	sum.batches, sum.writes = sum.batches+batchesNow-batches, sum.writes+writesNow-writes
}

func (s spent) report(b *testing.B, prefix string) {
	b.ReportMetric(microseconds(s.cpu)/float64(b.N), prefix+"cpu-us/op")
	b.ReportMetric(float64(b.N)/s.took.Seconds(), prefix+"ops/s")
	if s.batches > 0 {
		b.ReportMetric(float64(s.writes)/float64(s.batches), prefix+"writes/batch")
	}
}

// awaitIdle waits until this process uses less than a fifth of a core, or for a minute.
func awaitIdle(b *testing.B) {
	const pause = 50 * time.Millisecond
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for range time.Minute / pause {
		before := cpuTime(b)
		if <-tick.C; cpuTime(b)-before < pause/5 {
			return
		}
	}
}

// batchesOf returns a count of the batches of all nodes, and of the writes in them.
func batchesOf(nodes []*Node) func() (batches, writes int64) {
	return func() (batches, writes int64) {
		for _, n := range nodes {
			s := n.store.Stats()
			batches, writes = batches+s.Batches, writes+s.Puts+s.Merges
		}
		return batches, writes
	}
}

func microseconds(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1000 }

// cpuTime is the processor time that this process has used so far.
func cpuTime(b *testing.B) time.Duration {
	user, kernel := cpuTimes(b)
	return user + kernel
}

func cpuTimes(b *testing.B) (user, kernel time.Duration) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano()), time.Duration(u.Stime.Nano())
}

// startBenchCluster returns three nodes that serve and their HTTP addresses.
func startBenchCluster(b *testing.B, change ...func(*Config)) ([]*Node, []string) {
	return startBenchNodes(b, 3, change...)
}

func startBenchNodes(b *testing.B, count int, change ...func(*Config)) ([]*Node, []string) {
	dir := b.TempDir() // its removal is the last thing to happen
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	b.Cleanup(func() { cancel(); running.Wait() })
	var nodes []*Node
	var addrs []string
	for i := range count {
		cfg := Config{
			Name: fmt.Sprintf("n%d", i+1), DataDir: filepath.Join(dir, fmt.Sprint(i)),
			HTTP: "127.0.0.1:0", Peer: "127.0.0.1:0", Expect: count, Logger: slog.New(slog.DiscardHandler),
		}
		for _, other := range nodes {
			cfg.Join = append(cfg.Join, other.Self().Peer)
		}
		for _, f := range change {
			f(&cfg)
		}
		n, err := New(cfg)
		if err != nil {
			b.Fatal(err)
		}
		running.Go(func() {
			if err := n.Run(ctx); err != nil {
				b.Error(err)
			}
		})
		nodes, addrs = append(nodes, n), append(addrs, n.Self().HTTP)
	}
	for _, addr := range addrs {
		awaitReady(b, addr)
	}
	// One value per key, so that objects keep their size.
	setBenchProps(b, addrs[0], "bench", `{"props":{"last_write_wins":true}}`)
	return nodes, addrs
}

func setBenchProps(b *testing.B, addr, bucket, props string) {
	req, err := http.NewRequest("PUT", "http://"+addr+"/buckets/"+bucket+"/props", strings.NewReader(props))
	if err != nil {
		b.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		b.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		b.Fatalf("set properties: %s", resp.Status)
	}
}

func awaitReady(b *testing.B, addr string) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for limit := time.Now().Add(2 * time.Minute); time.Now().Before(limit); <-tick.C {
		if resp, err := http.Get("http://" + addr + "/readyz"); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return
			}
		}
	}
	b.Fatalf("%s is not ready", addr)
}
