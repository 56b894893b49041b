//go:build unix

package nodebench

import (
	"testing"
	"time"
)

const (
	// benchSiblings is the number of values in an object with siblings.
	benchSiblings = 20
	// plainKeys is the first key of the objects that have a single value.
	plainKeys = 500_000
	// benchTurn is the number of requests after which the benchmark switches between the two kinds
	// of objects.
	benchTurn = 256
)

// BenchmarkSiblings compares objects that have 20 siblings of 1 KiB with objects that have one
// value, on the same three nodes with N=3. It measures a GET of all values with r=2, and a PUT that
// resolves them with the context of that read.
//
// cpu-us/op is the servers' CPU time for objects with siblings, and latency-us is their latency
// with 64 requests in flight. The "plain" metrics are the same for single values, and the "x-of"
// metrics are the ratios. Creating the objects takes 20 writes per measured PUT. That is excluded
// from the metrics but counts toward the benchmark's time, so prefer -benchtime 1000x to a
// duration.
func BenchmarkSiblings(b *testing.B) {
	s := siblingBench{clients: startClientProcess(b), bucket: startSiblingBucket(b)}
	b.Run("op=GET", func(b *testing.B) {
		var plain, many requestCost
		s.createObjects(b, min(b.N, benchTurn))
		for done := 0; done < b.N; done += benchTurn {
			n := min(benchTurn, b.N-done)
			plain.add(s.read(b, plainKeys+s.first, n, 1))
			many.add(s.read(b, s.first, n, benchSiblings))
		}
		reportSiblingCosts(b, plain, many)
	})
	b.Run("op=PUT", func(b *testing.B) {
		var plain, many requestCost
		for done := 0; done < b.N; done += benchTurn {
			n := min(benchTurn, b.N-done)
			s.createObjects(b, n)
			s.read(b, plainKeys+s.first, n, 1) // fetches their contexts
			s.read(b, s.first, n, benchSiblings)
			plain.add(s.resolve(b, plainKeys+s.first, n))
			many.add(s.resolve(b, s.first, n))
			s.read(b, s.first, n, 1) // checks that they are resolved
		}
		reportSiblingCosts(b, plain, many)
	})
}

// startSiblingBucket starts three nodes with a bucket that keeps siblings.
func startSiblingBucket(b *testing.B) target {
	_, addrs := startBenchCluster(b)
	setBenchProps(b, addrs[0], "many", `{"props":{"allow_mult":true,"last_write_wins":false}}`)
	return target{Addrs: addrs, Bucket: "many"}
}

type siblingBench struct {
	clients clientProcess
	bucket  target
	first   int // the first of the keys that were created last
	keys    int // the number of those keys
}

// createObjects creates n new objects with siblings and n plain objects, and updates s.first.
func (s *siblingBench) createObjects(b *testing.B, n int) {
	s.first, s.keys = s.first+s.keys, n
	s.clients.run(b, job{Target: s.bucket, Put: true, First: plainKeys + s.first, Requests: n})
	s.clients.run(b, job{Target: s.bucket, Put: true, First: s.first, Keys: n, Requests: n * benchSiblings})
}

// read reads n keys, each of which must have the given number of values.
func (s *siblingBench) read(b *testing.B, first, n, values int) requestCost {
	return s.clients.run(b, job{Target: s.bucket, Values: values, First: first, Requests: n})
}

// resolve writes n keys with the contexts of their last reads.
func (s *siblingBench) resolve(b *testing.B, first, n int) requestCost {
	return s.clients.run(b, job{Target: s.bucket, Put: true, WithContext: true, First: first, Requests: n})
}

func reportSiblingCosts(b *testing.B, plain, many requestCost) {
	each := func(d time.Duration) float64 { return microseconds(d) / float64(b.N) }
	b.ReportMetric(0, "ns/op") // Suppress ns/op, which mixes both kinds of objects and their creation.
	b.ReportMetric(each(many.cpu), "cpu-us/op")
	b.ReportMetric(each(many.latency), "latency-us")
	b.ReportMetric(each(plain.cpu), "plain-us/op")
	b.ReportMetric(each(plain.latency), "plain-latency-us")
	b.ReportMetric(float64(many.cpu)/float64(max(plain.cpu, 1)), "x-of-plain")
	b.ReportMetric(float64(many.latency)/float64(max(plain.latency, 1)), "x-of-plain-latency")
}
