//go:build unix

package nodebench

import (
	"runtime/metrics"
	"testing"

	"cartwheel/node"
)

// BenchmarkLargeValues sends PUTs and GETs of large values from 16 clients to three nodes in one
// process. It reports the servers' CPU time, and the bytes that the three nodes allocate together
// for each byte of a value.
func BenchmarkLargeValues(b *testing.B) {
	const keys = 64
	_, addrs := startBenchCluster(b, func(c *node.Config) { c.Memory = 4 << 30 })
	clients := startClientProcess(b)
	for _, size := range []struct {
		name  string
		bytes int
	}{{"100KB", 100_000}, {"1MB", 1_000_000}} {
		run := func(b *testing.B, op string, n int) requestCost {
			return clients.run(b, job{Target: target{Addrs: addrs, Clients: 16}, Put: op == "PUT", Bytes: size.bytes, Requests: n, Keys: keys})
		}
		for _, op := range []string{"PUT", "GET"} {
			b.Run("size="+size.name+"/op="+op, func(b *testing.B) {
				if op == "GET" {
					run(b, "PUT", min(b.N, keys))
				}
				awaitIdle(b)
				b.ResetTimer()
				allocated := allocatedBytes()
				b.ReportMetric(microseconds(run(b, op, b.N).cpu)/float64(b.N), "cpu-us/op")
				b.ReportMetric(float64(allocatedBytes()-allocated)/float64(b.N*size.bytes), "allocated/value")
			})
		}
	}
}

// allocatedBytes returns the number of bytes that this process has allocated on the heap so far.
func allocatedBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
