//go:build unix

package node

import (
	"path/filepath"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
)

// BenchmarkHTTPS runs the requests of BenchmarkCluster without TLS, with TLS between the nodes, and with TLS for the clients
// too. The three take turns, so that a busy machine slows them alike. The figures are processor time of the servers.
func BenchmarkHTTPS(b *testing.B) {
	dir := b.TempDir()
	if _, err := certs.Init(dir, certs.Plan{Nodes: []certs.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}}); err != nil {
		b.Fatal(err)
	}
	_, plain := startBenchCluster(b)
	_, peers := startBenchCluster(b, func(c *Config) { c.Certs, c.TLS = filepath.Join(dir, c.Name), certs.Prefer })
	https := []string{"https://" + peers[0], "https://" + peers[1], "https://" + peers[2]}
	inTurns(b, variant{"plain", plain}, variant{"tls-peers", peers}, variant{"tls-all", https})
}

// BenchmarkLean measures the lean road beside net/http.
func BenchmarkLean(b *testing.B) {
	_, without := startBenchCluster(b, func(c *Config) { c.NoLeanHTTP = true })
	_, with := startBenchCluster(b)
	inTurns(b, variant{"net/http", without}, variant{"lean", with})
}

// BenchmarkDigests measures what digests in memory save where no record is cached.
func BenchmarkDigests(b *testing.B) {
	_, without := startBenchCluster(b, func(c *Config) { c.Storage.CacheBytes, c.Storage.DigestBytes = 1, 1 })
	_, with := startBenchCluster(b, func(c *Config) { c.Storage.CacheBytes = 1 })
	inTurns(b, variant{"without", without}, variant{"with", with})
}

type variant struct {
	name  string
	addrs []string
}

// inTurns reports the processor time of the first variant, and that of the others as its multiples.
func inTurns(b *testing.B, variants ...variant) {
	g := startGenerator(b)
	for _, op := range []string{"PUT", "GET", "GET1"} { // the first writes what the others read
		b.Run("op="+op, func(b *testing.B) {
			cpu := make([]time.Duration, len(variants))
			for left := b.N; left > 0; left -= benchKeys {
				for i, v := range variants {
					before := cpuTime(b)
					if err := g.run(op, v.addrs, 0, min(left, benchKeys)); err != nil {
						failed(b, err)
					}
					cpu[i] += cpuTime(b) - before
				}
			}
			b.ReportMetric(microseconds(cpu[0])/float64(b.N), variants[0].name+"-us/op")
			for i, v := range variants[1:] {
				b.ReportMetric(float64(cpu[i+1])/float64(max(cpu[0], 1)), "x-"+v.name)
			}
		})
	}
}
