package staleness

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

func TestNearestDelayAgainstNaive(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		delays := []time.Duration{0}
		for range rng.IntN(6) {
			delays = append(delays, delays[len(delays)-1]+1+time.Duration(rng.IntN(10)))
		}
		elapsed := time.Duration(rng.IntN(60))
		want := slices.MinFunc(delays, func(a, b time.Duration) int { return int((elapsed - a).Abs() - (elapsed - b).Abs()) })
		if got := delays[nearestDelay(delays, elapsed)]; (got - elapsed).Abs() != (want - elapsed).Abs() {
			t.Fatalf("%d of %v: %d, want %d", elapsed, delays, got, want)
		}
	}
}

func TestSlowClustersGetMoreProbers(t *testing.T) {
	for cycle, want := range map[time.Duration]int{0: 16, 10 * ms: 16, 40 * ms: 64, time.Minute: 96} {
		if got := proberCount(cycle); got != want {
			t.Errorf("a cycle of %v gets %d probers, want %d", cycle, got, want)
		}
	}
}

func TestImmediateCountsOnlyReadsWithoutDelay(t *testing.T) {
	later := result.Freshness{Delay: 104, Reads: 500, Fresh: 1}
	for _, tc := range []struct {
		times []result.Freshness
		want  result.StaleReads
	}{
		{[]result.Freshness{{Delay: 2, Reads: 100, Fresh: 97}, later}, result.StaleReads{Stale: 3, Reads: 100, Enough: true}},
		{[]result.Freshness{{Delay: 2, Reads: 99, Fresh: 99}}, result.StaleReads{Reads: 99}},
		{[]result.Freshness{later}, result.StaleReads{}},
		{nil, result.StaleReads{}},
	} {
		if got := ImmediateStaleReads(&result.Staleness{Times: tc.times}, false); got != tc.want {
			t.Errorf("%+v: got %+v, want %+v", tc.times, got, tc.want)
		}
	}
}

func TestVersionEncoding(t *testing.T) {
	for _, v := range []int64{1, 12, 1 << 62} {
		if got := decodeVersion(encodeVersion(v)); got != v || len(encodeVersion(v)) != valueBytes {
			t.Errorf("version %d in %d bytes: %d", v, len(encodeVersion(v)), got)
		}
	}
	if got := decodeVersion([]byte("not found\n")); got != 0 {
		t.Errorf("version %d of something else", got)
	}
}

func TestSamplesSince(t *testing.T) {
	all := []float64{1, 2, 3, 4}
	for _, c := range []struct {
		before, now uint64
		want        []float64
	}{
		{0, 4, all}, {10, 12, all[2:]}, {10, 10, nil}, {10, 5000, all}, {10, 2, all[2:]}, {0, 0, nil},
	} {
		if got := samplesSince(all, c.before, c.now); !slices.Equal(got, c.want) {
			t.Errorf("from %d to %d: %v, want %v", c.before, c.now, got, c.want)
		}
	}
}

// Versions 1 and 5 were acknowledged and versions 2 to 4 failed, so a reader that sees version 1
// misses only one version.
func TestFailedWritesDoNotCountAsMissed(t *testing.T) {
	w := writeLog{failed: []int64{2, 3, 4}}
	for seen, want := range map[int64]int64{0: 2, 1: 1, 4: 1, 5: 0, 6: 0} {
		if got := w.countMissed(seen, 5); got != want {
			t.Errorf("a reader that sees version %d misses %d, want %d", seen, got, want)
		}
	}
}

// The model draws complete writes if it has enough of them. Here a slow write is slow on all
// replicas, so no read is stale.
func TestPredictorDrawsCompleteWrites(t *testing.T) {
	r := newRun(Config{Access: load.Access{Targets: []string{"a", "b", "c"}}, N: 3, R: 1, W: 1, Members: 3})
	s := samples{reads: make([]float64, 100), localReads: make([]float64, 100)}
	for i := range 100 {
		us := float64(1 + i%2*999) // 1 or 1000
		s.writes, s.localWrites = append(s.writes, us, us), append(s.localWrites, us)
	}
	apart := r.newPredictor(newTally(1), s)
	for i := range s.localWrites {
		s.completeWrites = append(s.completeWrites, []float64{s.localWrites[i], s.writes[2*i], s.writes[2*i+1]})
	}
	together := r.newPredictor(newTally(1), s)
	if a, b := apart.freshProbability([]float64{0}), together.freshProbability([]float64{0}); a > 0.7 || b != 1 {
		t.Errorf("fresh at once: independent %v, correlated %v, want about 0.6 and 1", a, b)
	}
}

// Samples may arrive in any order. A write with too few or too many samples is omitted.
func TestGroupByWrite(t *testing.T) {
	got := groupByWrite(3, []uint32{7, 8, 9, 5}, []float64{1, 2, 3, 4}, []uint32{9, 7, 5, 9, 7, 6, 6, 5, 5}, []float64{30, 10, 40, 31, 11, 60, 61, 41, 42})
	if len(got) != 2 || !slices.Equal(got[0], []float64{1, 10, 11}) || !slices.Equal(got[1], []float64{3, 30, 31}) {
		t.Errorf("%v", got)
	}
	if got = groupByWrite(2, []uint32{1, 1}, []float64{5, 6}, nil, nil); len(got) != 1 {
		t.Errorf("duplicate write id: %v", got)
	}
}
