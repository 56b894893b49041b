//go:build unix

package node

import (
	"path/filepath"
	"testing"
	"time"

	"cartwheel/internal/certs"
)

// BenchmarkHTTPS runs the GET of BenchmarkCluster without TLS, with TLS between the nodes, and with TLS for the clients
// too. The three take turns, so that a busy machine slows them alike. The figures are processor time of the servers.
func BenchmarkHTTPS(b *testing.B) {
	g, dir := startGenerator(b), b.TempDir()
	if _, err := certs.Init(dir, certs.Plan{Nodes: []certs.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}}); err != nil {
		b.Fatal(err)
	}
	_, plain := startBenchCluster(b)
	_, peers := startBenchCluster(b, func(c *Config) { c.Certs, c.TLS = filepath.Join(dir, c.Name), certs.Prefer })
	ways := [][]string{plain, peers, {"https://" + peers[0], "https://" + peers[1], "https://" + peers[2]}}
	for _, addrs := range ways {
		if err := g.run("PUT", addrs, 0, benchKeys); err != nil {
			failed(b, err)
		}
	}
	for _, op := range []string{"GET", "GET1"} {
		b.Run("op="+op, func(b *testing.B) {
			var cpu [3]time.Duration
			for left := b.N; left > 0; left -= benchKeys {
				for i, addrs := range ways {
					before := cpuTime(b)
					if err := g.run(op, addrs, 0, min(left, benchKeys)); err != nil {
						failed(b, err)
					}
					cpu[i] += cpuTime(b) - before
				}
			}
			for i, name := range []string{"plain", "tls-peers", "tls-all"} {
				b.ReportMetric(microseconds(cpu[i])/float64(b.N), name+"-us/op")
			}
			b.ReportMetric(float64(cpu[2])/float64(max(cpu[0], 1)), "x-of-plain")
		})
	}
}
