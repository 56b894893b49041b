package workload

import (
	"bytes"
	"compress/flate"
	"maps"
	"math"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// chiSquare compares observed counts with expected probabilities, merging adjacent bins with small
// expectations. It returns the number of standard deviations by which the chi-square statistic
// exceeds its mean.
func chiSquare(counts []int, probability func(i int) float64, draws int) float64 {
	var statistic, restSeen, restWant float64
	bins := 0
	for i, n := range counts {
		restSeen, restWant = restSeen+float64(n), restWant+probability(i)*float64(draws)
		if restWant >= 20 {
			statistic += (restSeen - restWant) * (restSeen - restWant) / restWant
			restSeen, restWant, bins = 0, 0, bins+1
		}
	}
	free := float64(bins - 1)
	return (statistic - free) / math.Sqrt(2*free)
}

const maxDeviations = 5 // The seeds are fixed, so the tests are not flaky.

func newTestStream(tb testing.TB, name, distribution string, n int64, seed uint64, client int) *Stream {
	tb.Helper()
	w, err := Parse(name)
	if err != nil {
		tb.Fatal(err)
	}
	keys, err := ParseKeys(distribution, n)
	if err != nil {
		tb.Fatal(err)
	}
	return NewStream(w, keys.NewSpace(), Sizes{100, 400}.Values(seed), seed, client)
}

// The frequencies of the keys match their distribution exactly. For Zipfian, scatterRank maps the
// ranks to keys.
func TestDistributions(t *testing.T) {
	longtest.Heavy(t)
	const draws = 200_000
	for _, n := range []int64{2, 3, 1000, 100_003} {
		zeta := 0.0
		for i := n; i >= 1; i-- { // Add the small terms first, for precision.
			zeta += math.Pow(float64(i), -theta)
		}
		law := func(rank int) float64 { return math.Pow(float64(rank+1), -theta) / zeta }
		step := scatterStep(n)
		for distribution, c := range map[string]struct {
			key func(rank int) int
			law func(rank int) float64
		}{
			Uniform: {func(rank int) int { return rank }, func(int) float64 { return 1 / float64(n) }},
			Zipfian: {func(rank int) int { return int(scatterRank(int64(rank), step, n)) }, law},
			Latest:  {func(rank int) int { return int(n) - 1 - rank }, law},
		} {
			byKey, byRank := make([]int, n), make([]int, n)
			s := newTestStream(t, "get", distribution, n, 11, 0)
			for range draws {
				byKey[s.Next().Key]++
			}
			for rank := range byRank {
				byRank[rank] = byKey[c.key(rank)]
			}
			if z := chiSquare(byRank, c.law, draws); math.Abs(z) > maxDeviations {
				t.Errorf("%s n=%d: %.1f standard deviations from the expected frequencies", distribution, n, z)
			}
		}
	}
}

// Every rank maps to a different key.
func TestScatterIsAPermutation(t *testing.T) {
	for _, n := range []int64{1, 2, 3, 4, 5, 6, 60, 97, 65_536, 100_003} {
		seen, step := make([]bool, n), scatterStep(n)
		for rank := range n {
			key := scatterRank(rank, step, n)
			if key < 0 || key >= n || seen[key] {
				t.Fatalf("n=%d: rank %d has key %d, outside or taken", n, rank, key)
			}
			seen[key] = true
		}
	}
	// The largest key space causes no overflow.
	if key := scatterRank(MaxKeys-1, scatterStep(MaxKeys), MaxKeys); key < 0 || key >= MaxKeys {
		t.Errorf("key %d", key)
	}
}

// While clients insert keys, Latest chooses only keys that exist, and prefers the newest keys.
func TestLatestFollowsInserts(t *testing.T) {
	const clients, each, n = 8, 2000, 100
	first := newTestStream(t, "ycsb-d", Latest, n, 3, clients)
	var mu sync.Mutex
	exists := map[int64]bool{}
	for i := range int64(n) {
		exists[i] = true
	}
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			s := NewStream(first.mix, first.space, first.values, 3, client)
			for range each {
				op := s.Next()
				mu.Lock()
				if op.Kind == Insert {
					exists[op.Key] = true
				} else if !exists[op.Key] {
					t.Errorf("read of key %d, which is not there", op.Key)
				}
				mu.Unlock()
				s.Done(op)
			}
		})
	}
	wg.Wait()
	limit, newest := first.space.limit.Load(), 0
	if limit != int64(len(exists)) || limit == n {
		t.Errorf("limit %d, want %d", limit, len(exists))
	}
	for range 1000 {
		if first.chooseKey() >= limit-10 {
			newest++
		}
	}
	// The first ten ranks have a weight of about 2.9, out of a total of 7.4.
	if newest < 250 || newest > 550 {
		t.Errorf("%d of 1000 reads are of the ten newest keys", newest)
	}
}

func TestParse(t *testing.T) {
	for name, want := range map[string]struct {
		mix          map[string]float64
		distribution string
	}{
		"put":        {map[string]float64{"put": 1}, Uniform},
		"get":        {map[string]float64{"get": 1}, Uniform},
		"mixed:0.75": {map[string]float64{"get": .75, "put": .25}, Uniform},
		"mixed:0":    {map[string]float64{"put": 1}, Uniform},
		// These mixes come from the table in the YCSB paper.
		"ycsb-a": {map[string]float64{"get": .5, "put": .5}, Zipfian},
		"ycsb-b": {map[string]float64{"get": .95, "put": .05}, Zipfian},
		"ycsb-c": {map[string]float64{"get": 1}, Zipfian},
		"ycsb-d": {map[string]float64{"get": .95, "insert": .05}, Latest},
		"ycsb-f": {map[string]float64{"get": .5, "update": .5}, Zipfian},
	} {
		w, err := Parse(name)
		if err != nil || !maps.Equal(w.Mix(), want.mix) || w.String() != name || w.Distribution() != want.distribution {
			t.Errorf("Parse(%q) = %v, %v", name, w, err)
		}
	}
	for _, name := range Names() {
		if _, err := Parse(name); err != nil {
			t.Errorf("a name of Names: %v", err)
		}
	}
	for name, want := range map[string]string{
		"": "the workloads are put, get", "Put": "the workloads are put, get", "ycsb-e": "needs range scans", "mixed": "the workloads are",
		"mixed:": "from 0 to 1", "mixed:1.01": "from 0 to 1", "mixed:-0.1": "from 0 to 1", "mixed:NaN": "from 0 to 1",
	} {
		if w, err := Parse(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, %v; want an error with %q", name, w, err, want)
		}
	}
	for distribution, n := range map[string]int64{"": 1, "zipf": 1, Uniform: 0, Latest: MaxKeys + 1} {
		if k, err := ParseKeys(distribution, n); err == nil {
			t.Errorf("ParseKeys(%q, %d) = %v, nil", distribution, n, k)
		}
	}
}

func TestParseSizes(t *testing.T) {
	for text, want := range map[string]Sizes{"1024": {1024, 1024}, "0": {0, 0}, "100-4096": {100, 4096}, "8000000": {MaxValueBytes, MaxValueBytes}} {
		if got, err := ParseSizes(text); err != nil || got != want {
			t.Errorf("ParseSizes(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "1-", "-1", "5-4", "1k", "+1", "1-2-3", "8000001", "99999999999999999999"} {
		if got, err := ParseSizes(text); err == nil {
			t.Errorf("ParseSizes(%q) = %v", text, got)
		}
	}
}

// Each kind of operation occurs with the share that the mix specifies.
func TestStreamKeepsTheMix(t *testing.T) {
	const draws = 100_000
	for _, name := range append(Names(), "mixed:0.01") {
		s := newTestStream(t, name, Uniform, 1000, 7, 0)
		seen := map[string]float64{}
		for range draws {
			op := s.Next()
			seen[op.Kind.String()]++
			if (op.Value == nil) != (op.Kind == Get || op.Kind.DataType() != "") {
				t.Fatalf("%s: a %s with %d bytes", name, op.Kind, len(op.Value))
			}
			s.Done(op)
		}
		for kind, n := range seen {
			p := s.mix.Mix()[kind]
			if off := math.Abs(n - p*draws); off > maxDeviations*math.Sqrt(p*(1-p)*draws) {
				t.Errorf("%s: %v of %d are %s, want a share of %v", name, n, draws, kind, p)
			}
		}
	}
}

func TestStreamIsDeterministic(t *testing.T) {
	run := func(seed uint64, client int) (trace string) {
		s := newTestStream(t, "ycsb-f", Zipfian, 10_000, seed, client)
		for range 200 {
			op := s.Next()
			trace += op.Kind.String() + string(rune(op.Key)) + string(op.Value)
			s.Done(op)
		}
		return trace
	}
	if one, again := run(1, 3), run(1, 3); one != again || one == run(1, 4) || one == run(2, 3) {
		t.Error("the stream must depend on exactly the seed and the client")
	}
}

// Value sizes are uniformly distributed in the requested range, and values are incompressible.
func TestValues(t *testing.T) {
	r, v := Rand(1, 0), Sizes{10, 29}.Values(1)
	counts := make([]int, 20)
	const draws = 50_000
	for range draws {
		counts[len(v.Next(r))-10]++ // Panics if the size is out of range.
	}
	if z := chiSquare(counts, func(int) float64 { return 1.0 / 20 }, draws); z > maxDeviations {
		t.Errorf("%.1f standard deviations from uniform: %v", z, counts)
	}
	for _, size := range []int{0, 1024, MaxValueBytes} {
		value := Sizes{size, size}.Values(1).Next(r)
		var packed bytes.Buffer
		w, err := flate.NewWriter(&packed, flate.BestSpeed)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(value[:min(size, 1024)]); err != nil || w.Close() != nil || len(value) != size || packed.Len() < min(size, 1024) {
			t.Errorf("%d bytes, want %d; the first became %d, %v", len(value), size, packed.Len(), err)
		}
	}
}

func BenchmarkStream(b *testing.B) {
	for name, distribution := range map[string]string{"put": Uniform, "ycsb-a": Zipfian, "ycsb-d": Latest} {
		b.Run(name, func(b *testing.B) {
			s := newTestStream(b, name, distribution, 10_000_000, 1, 0)
			b.ReportAllocs()
			for b.Loop() {
				s.Done(s.Next())
			}
		})
	}
}
