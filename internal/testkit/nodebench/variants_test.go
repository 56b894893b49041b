//go:build unix

package nodebench

import (
	"path/filepath"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/server/auth"
	"cartwheel/node"
)

// BenchmarkHTTPS runs the requests of BenchmarkCluster without TLS, with TLS between the nodes, and
// with TLS for clients too. The three variants alternate, so that a busy machine slows them
// equally. It reports the servers' CPU time.
func BenchmarkHTTPS(b *testing.B) {
	dir := b.TempDir()
	if _, err := certs.Init(dir, certs.Plan{Nodes: []certs.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}}); err != nil {
		b.Fatal(err)
	}
	_, plain := startBenchCluster(b)
	_, peers := startBenchCluster(b, func(c *node.Config) { c.Certs, c.TLS, c.Auth = filepath.Join(dir, c.Name), certs.Prefer, auth.Off })
	compareVariants(b, variant{"plain", target{Addrs: plain}}, variant{"tls-peers", target{Addrs: peers}},
		variant{"tls-all", target{Addrs: peers, TLS: true}})
}

// BenchmarkLean compares the HTTP fast path with net/http.
func BenchmarkLean(b *testing.B) {
	_, without := startBenchCluster(b, func(c *node.Config) { c.NoLeanHTTP = true })
	_, with := startBenchCluster(b)
	compareVariants(b, variant{"net/http", target{Addrs: without}}, variant{"lean", target{Addrs: with}})
}

// BenchmarkDigests measures how much CPU time the digest cache saves when no records are cached.
func BenchmarkDigests(b *testing.B) {
	_, without := startBenchCluster(b, func(c *node.Config) { c.Storage.CacheBytes, c.Storage.DigestBytes = 1, 1 })
	_, with := startBenchCluster(b, func(c *node.Config) { c.Storage.CacheBytes = 1 })
	compareVariants(b, variant{"without", target{Addrs: without}}, variant{"with", target{Addrs: with}})
}

type variant struct {
	name string
	to   target
}

// compareVariants alternates between the variants. It reports the CPU time of the first variant,
// and that of the others relative to the first.
func compareVariants(b *testing.B, variants ...variant) {
	clients := startClientProcess(b)
	for _, op := range []string{"PUT", "GET", "GET1"} { // The PUTs write the keys that the GETs read.
		b.Run("op="+op, func(b *testing.B) {
			cpu := make([]time.Duration, len(variants))
			for left := b.N; left > 0; left -= benchKeys {
				for i, v := range variants {
					if op == "GET1" {
						v.to.Query = "r=1"
					}
					cpu[i] += clients.run(b, job{Target: v.to, Put: op == "PUT", Requests: min(left, benchKeys)}).cpu
				}
			}
			b.ReportMetric(microseconds(cpu[0])/float64(b.N), variants[0].name+"-us/op")
			for i, v := range variants[1:] {
				b.ReportMetric(float64(cpu[i+1])/float64(max(cpu[0], 1)), "x-"+v.name)
			}
		})
	}
}
