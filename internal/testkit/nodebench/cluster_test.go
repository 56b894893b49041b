//go:build unix

package nodebench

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

	"cartwheel/node"
)

// BenchmarkCluster sends requests to three nodes in one process, with N=3, R=W=2, fsync and real
// sockets. GET1 is a GET with r=1. It reports the servers' CPU time. The clients run in a
// separate process, so a profile shows only the nodes.
func BenchmarkCluster(b *testing.B) {
	_, addrs := startBenchCluster(b, func(c *node.Config) { c.Memory = 4 << 30 })
	compareVariants(b, variant{"cpu", target{Addrs: addrs}})
}

func microseconds(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1000 }

// cpuTime returns the CPU time that this process has used so far.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// startBenchCluster starts three nodes, waits until they are ready, and returns them with their
// HTTP addresses.
func startBenchCluster(b *testing.B, change ...func(*node.Config)) ([]*node.Node, []string) {
	const count = 3
	dir := b.TempDir() // created first, so that it is removed last
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	b.Cleanup(func() { cancel(); running.Wait() })
	var nodes []*node.Node
	var addrs []string
	for i := range count {
		cfg := node.Config{
			Name: fmt.Sprintf("n%d", i+1), DataDir: filepath.Join(dir, fmt.Sprint(i)),
			HTTP: "127.0.0.1:0", Peer: "127.0.0.1:0", Expect: count, Logger: slog.New(slog.DiscardHandler),
		}
		for _, other := range nodes {
			cfg.Join = append(cfg.Join, other.Self().Peer)
		}
		for _, f := range change {
			f(&cfg)
		}
		n, err := node.New(cfg)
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
	// Last write wins keeps one value per key, so objects do not grow.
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
