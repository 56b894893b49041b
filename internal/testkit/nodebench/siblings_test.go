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
	s := siblingBench{g: startGenerator(b)}
	_, s.cluster = startBenchCluster(b)
	setBenchProps(b, s.cluster[0], "many", `{"props":{"allow_mult":true,"last_write_wins":false}}`)
	// Use every connection, because a stopping server waits a long time for a connection that has
	// never sent a request.
	if err := s.g.run("PUT", s.cluster, 0, benchKeys); err != nil {
		failOrSkip(b, err)
	}
	b.Run("op=GET", func(b *testing.B) {
		var plain, many requestCost
		keys := min(b.N, benchTurn)
		s.createObjects(b, keys)
		for done := 0; done < b.N; done += benchTurn {
			n := min(benchTurn, b.N-done)
			plain.add(s.measure(b, "PLAIN", plainKeys+s.first, keys, n))
			many.add(s.measure(b, "SIBLINGS", s.first, keys, n))
		}
		reportSiblingCosts(b, plain, many)
	})
	b.Run("op=PUT", func(b *testing.B) {
		var plain, many requestCost
		for done := 0; done < b.N; done += benchTurn {
			n := min(benchTurn, b.N-done)
			s.createObjects(b, n)
			s.measure(b, "PLAIN", plainKeys+s.first, n, n) // fetches their contexts
			s.measure(b, "SIBLINGS", s.first, n, n)
			plain.add(s.measure(b, "RESOLVE", plainKeys+s.first, n, n))
			many.add(s.measure(b, "RESOLVE", s.first, n, n))
			s.measure(b, "PLAIN", s.first, n, n) // checks that they are resolved
		}
		reportSiblingCosts(b, plain, many)
	})
}

type siblingBench struct {
	g       *generator
	cluster []string
	first   int // the first of the keys that were created last
	keys    int // the number of those keys
}

// createObjects creates n new objects with siblings and n plain objects, and updates s.first.
func (s *siblingBench) createObjects(b *testing.B, n int) {
	s.first, s.keys = s.first+s.keys, n
	s.measure(b, "ADD", plainKeys+s.first, n, n)
	s.measure(b, "ADD", s.first, n, n*benchSiblings)
}

// requestCost is the total CPU time and latency of n requests.
type requestCost struct {
	n            int
	cpu, latency time.Duration
}

func (c *requestCost) add(d requestCost) {
	*c = requestCost{c.n + d.n, c.cpu + d.cpu, c.latency + d.latency}
}

func (s *siblingBench) measure(b *testing.B, op string, first, span, n int) requestCost {
	b.Helper()
	before := cpuTime(b)
	mean, err := s.g.runTimed(op, s.cluster, first, span, n)
	if err != nil {
		failOrSkip(b, err)
	}
	return requestCost{n, cpuTime(b) - before, mean * time.Duration(n)}
}

func reportSiblingCosts(b *testing.B, plain, many requestCost) {
	each := func(d time.Duration) float64 { return microseconds(d) / float64(many.n) }
	b.ReportMetric(0, "ns/op") // Suppress ns/op, which mixes both kinds of objects and their creation.
	b.ReportMetric(each(many.cpu), "cpu-us/op")
	b.ReportMetric(each(many.latency), "latency-us")
	b.ReportMetric(each(plain.cpu), "plain-us/op")
	b.ReportMetric(each(plain.latency), "plain-latency-us")
	b.ReportMetric(float64(many.cpu)/float64(max(plain.cpu, 1)), "x-of-plain")
	b.ReportMetric(float64(many.latency)/float64(max(plain.latency, 1)), "x-of-plain-latency")
}
