package pbs

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

const manyRounds = 10_000

// withinNoise reports whether a share that was observed in manyRounds rounds is consistent with the
// probability p. It allows five standard deviations plus one round.
func withinNoise(got, p float64) bool {
	return math.Abs(got-p) <= 5*math.Sqrt(p*(1-p)/manyRounds)+1./manyRounds
}

// If acknowledgements and read requests take no time, and W is exponential with rate 1, the
// probabilities have closed forms. The write reaches the j-th of n replicas a time Exp(n-j+1) after
// it reached the previous replica.
func TestAgainstClosedForms(t *testing.T) {
	legs := Legs{W: exponential(1), A: Constant(0), R: Constant(0), S: exponential(3)}
	for _, c := range []struct {
		n, r, w int
		fresh   func(t float64) float64
	}{
		{1, 1, 1, func(float64) float64 { return 1 }},
		{2, 1, 1, func(t float64) float64 { return 1 - math.Exp(-t)/2 }},
		{2, 1, 2, func(float64) float64 { return 1 }},
		// The replica that is read is the first, the second or the last of the three to store the
		// write.
		{3, 1, 1, func(t float64) float64 {
			return 1 - (math.Exp(-2*t)+1-(1-math.Exp(-t))*(1-math.Exp(-t)))/3
		}},
		{3, 2, 1, func(t float64) float64 { return 1 - math.Exp(-2*t)/3 }}, // stale if the second and the last are read
		{3, 1, 2, func(t float64) float64 { return 1 - math.Exp(-t)/3 }},   // stale if the last is read
		{3, 2, 2, func(float64) float64 { return 1 }},
	} {
		for _, all := range []bool{false, true} {
			p := predict(Model{N: c.n, R: c.r, W: c.w, ReadAll: all, Legs: legs}, manyRounds)
			for _, at := range []float64{0, 0.1, 0.5, 1, 3} {
				if got, want := p.Fresh(at), c.fresh(at); !withinNoise(got, want) {
					t.Errorf("N=%d R=%d W=%d all=%v: fresh at %v with %.4f, want %.4f", c.n, c.r, c.w, all, at, got, want)
				}
			}
		}
	}
}

// With constant and exponential legs, a request's latency is an order statistic with a known
// distribution.
func TestLatencyQuantiles(t *testing.T) {
	legs := Legs{W: exponential(1), A: Constant(2), R: exponential(1), S: Constant(1)}
	for _, q := range []float64{0.1, 0.5, 0.99} {
		first, any := -math.Log(1-q)/3, -math.Log(1-q)
		last := -math.Log(1 - math.Pow(q, 1./3))
		for _, c := range []struct {
			name       string
			m          Model
			read, sent float64
		}{
			{"1 1", Model{N: 3, R: 1, W: 1, Legs: legs}, 1 + any, 2 + first},
			{"1 1 all", Model{N: 3, R: 1, W: 1, Legs: legs, ReadAll: true}, 1 + first, 2 + first},
			{"3 3", Model{N: 3, R: 3, W: 3, Legs: legs}, 1 + last, 2 + last},
		} {
			p := predict(c.m, manyRounds)
			if got := fractionAtMost(p.reads, c.read); !withinNoise(got, q) {
				t.Errorf("%s: %.4f of the reads took %v, want %v", c.name, got, c.read, q)
			}
			if got := fractionAtMost(p.writes, c.sent); !withinNoise(got, q) {
				t.Errorf("%s: %.4f of the writes took %v, want %v", c.name, got, c.sent, q)
			}
		}
	}
}

// In every model, a longer delay, a larger R or a larger W never makes a read less likely to be
// fresh, and reads with overlapping quorums are always fresh. This holds for each round, so the
// test needs no tolerance.
func TestFreshnessIsMonotonic(t *testing.T) {
	heavy := mixture(0.9, pareto(1, 1.5), exponential(0.01))
	base := Model{Legs: Legs{heavy, exponential(1), exponential(2), heavy}}
	local := base
	local.Local = &Legs{exponential(0.5), Constant(0), Constant(0.1), Constant(0.1)}
	crowd := local
	crowd.Members, crowd.Client = 9, exponential(4)
	for name, m := range map[string]Model{"plain": base, "local": local, "more members": crowd} {
		for _, m.ReadAll = range []bool{false, true} {
			for m.N = 1; m.N <= 4; m.N++ {
				checkMonotonic(t, fmt.Sprint(name, " all=", m.ReadAll, " N=", m.N), m)
			}
		}
	}
}

func checkMonotonic(t *testing.T, name string, m Model) {
	const rounds = 500
	made := map[[2]int]*Prediction{}
	got := func(r, w int, at float64) float64 {
		return made[[2]int{r, w}].Fresh(at)
	}
	for m.R = 1; m.R <= m.N; m.R++ {
		for m.W = 1; m.W <= m.N; m.W++ {
			made[[2]int{m.R, m.W}] = predict(m, rounds)
			r, w := m.R, m.W
			for i, at := range []float64{0, 0.3, 2, 20} {
				p := got(r, w, at)
				switch {
				case r+w > m.N && p != 1:
					t.Errorf("%s R=%d W=%d: quorums overlap, fresh at %v with %v", name, r, w, at, p)
				case r > 1 && p < got(r-1, w, at), w > 1 && p < got(r, w-1, at):
					t.Errorf("%s R=%d W=%d: a smaller quorum is fresher than %v", name, r, w, p)
				case i > 0 && p < got(r, w, at/20):
					t.Errorf("%s R=%d W=%d: freshness decreases before %v", name, r, w, at)
				}
			}
		}
	}
}

// Coordinators access their local replica without the network. With a slow network, a read of only
// the reader's local replica is fast but stale.
func TestLocalReplicaBypassesTheNetwork(t *testing.T) {
	legs := Legs{W: Constant(10), A: Constant(10), R: Constant(10), S: Constant(10)}
	own := &Legs{W: Constant(1), A: Constant(0), R: Constant(0), S: Constant(0)}
	m := Model{N: 3, R: 1, W: 1, Legs: legs, Local: own}
	p := predict(m, 1000)
	if last(p.writes) != 1 || last(p.reads) != 0 || p.Fresh(8.99) != 0 || p.Fresh(9) != 1 {
		t.Errorf("local replicas: write %v, read %v, fresh at 8.99 %v and at 9 %v", last(p.writes), last(p.reads), p.Fresh(8.99), p.Fresh(9))
	}
	m.W = 2
	if p = predict(m, 1000); p.writes[0] != 20 || p.Fresh(0) != 1 {
		t.Errorf("W=2: write %v, fresh %v", p.writes[0], p.Fresh(0))
	}
	// The second replica of the read is either the writer's or the third replica.
	m.W, m.R, m.Legs.R = 1, 2, Constant(1)
	if p = predict(m, manyRounds); !withinNoise(p.Fresh(0), 0.5) || p.Fresh(8) != 1 {
		t.Errorf("R=2: fresh at once with %v, at 8 with %v", p.Fresh(0), p.Fresh(8))
	}
	// The acknowledgement takes 3 to reach the client and the read takes 3 to reach its node, which
	// adds 6 to the delay.
	m.R, m.Client = 1, Constant(3)
	if p = predict(m, 1000); p.Fresh(2.99) != 0 || p.Fresh(3) != 1 {
		t.Errorf("with clients: fresh at 2.99 with %v, at 3 with %v", p.Fresh(2.99), p.Fresh(3))
	}
}

// If all replicas of a measured write are slow together, fewer reads are stale than if the same
// times are drawn independently.
func TestMeasuredWritesKeepTheirCorrelation(t *testing.T) {
	none := Constant(0)
	m := Model{N: 3, R: 1, W: 1, Legs: Legs{W: Empirical([]float64{1, 9}), A: none, R: none, S: none}, Writes: [][]float64{{1, 1, 1}, {9, 9, 9}}}
	if p := predict(m, manyRounds); p.Fresh(0) != 1 || !withinNoise(fractionAtMost(p.writes, 1), 0.5) || last(p.writes) != 9 {
		t.Errorf("correlated: fresh with %v", p.Fresh(0))
	}
	m.Writes = nil
	// Six of the eight cases have both fast and slow replicas, and on average half of those reads
	// are stale.
	if p := predict(m, manyRounds); !withinNoise(p.Fresh(0), 1-6./8/2) {
		t.Errorf("independent: fresh with %v", p.Fresh(0))
	}
	// The first time is that of the writer's local replica. The reader has either of the other two
	// replicas.
	m.Local = &Legs{none, none, none, none}
	m.Legs.A = Constant(2)
	m.Writes = [][]float64{{1, 5, 8}}
	p := predict(m, manyRounds)
	// The thresholds are 5-2-1 and 8-2-1.
	for _, c := range []struct{ at, want float64 }{{1.99, 0}, {2, 0.5}, {4.99, 0.5}, {5, 1}} {
		if got := p.Fresh(c.at); !withinNoise(got, c.want) {
			t.Errorf("fresh at %v with %v, want %v", c.at, got, c.want)
		}
	}
	if p.writes[0] != 1 || last(p.writes) != 1 {
		t.Errorf("the write took %v", last(p.writes))
	}
}

// With more members than replicas, some coordinators have no local replica.
func TestCoordinatorsWithoutAReplica(t *testing.T) {
	legs := Legs{W: Constant(10), A: Constant(5), R: Constant(2), S: Constant(2)}
	own := &Legs{W: Constant(1), A: Constant(0), R: Constant(0), S: Constant(0)}
	p := predict(Model{N: 3, R: 1, W: 1, Legs: legs, Local: own, Members: 9}, manyRounds)
	// The reader owns a replica in three of nine cases.
	if got := fractionAtMost(p.reads, 0); !withinNoise(got, 1./3) {
		t.Errorf("%v of the reads are local, want a third", got)
	}
	// An immediate read is fresh only if it reads the replica of the write's coordinator. That is
	// the reader's local replica if the write was forwarded (6/9) and the reader is that owner
	// (1/8). Otherwise the reader must have no replica (2/3) and choose that replica out of three
	// (1/3).
	if got, want := p.Fresh(0), 6./9/8+2./9; !withinNoise(got, want) {
		t.Errorf("fresh at once with %v, want %v", got, want)
	}
}

func TestSameSeedSameResult(t *testing.T) {
	m := Model{N: 3, R: 1, W: 1, Legs: yammer}
	a, b := predict(m, 500), predict(m, 500)
	if !slices.Equal(a.fresh, b.fresh) || !slices.Equal(a.reads, b.reads) {
		t.Error("the same seed gave different results")
	}
	if c := Predict(m, 500, 2); slices.Equal(a.fresh, c.fresh) {
		t.Error("different seeds gave the same result")
	}
}

func BenchmarkPredict(b *testing.B) {
	m := Model{N: 3, R: 2, W: 2, ReadAll: true, Legs: yammer}
	b.ReportAllocs()
	for b.Loop() {
		Predict(m, 10_000, 1)
	}
}
