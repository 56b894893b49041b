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
	g := startGenerator(b)
	for _, size := range []string{"100KB", "1MB"} {
		valueBytes := benchRequests["PUT"+size].size
		run := func(b *testing.B, op string, n int) {
			if _, err := g.send(&loadJob{Op: op + size, Addrs: addrs, Span: min(n, keys), N: n, Clients: 16}); err != nil {
				failOrSkip(b, err)
			}
		}
		for _, op := range []string{"PUT", "GET"} {
			b.Run("size="+size+"/op="+op, func(b *testing.B) {
				if op == "GET" {
					run(b, "PUT", min(b.N, keys))
				}
				awaitIdle(b)
				b.ResetTimer()
				cpu, allocated := cpuTime(b), allocatedBytes()
				run(b, op, b.N)
				b.ReportMetric(microseconds(cpuTime(b)-cpu)/float64(b.N), "cpu-us/op")
				b.ReportMetric(float64(allocatedBytes()-allocated)/float64(b.N*valueBytes), "allocated/value")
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
