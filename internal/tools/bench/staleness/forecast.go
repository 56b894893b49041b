package staleness

import (
	"slices"

	"cartwheel/internal/tools/bench/pbs"
)

const (
	// rounds of the Monte Carlo give a probability to about a percentage point, in some 30 ms.
	rounds = 30_000
	// leastWhole is from how many whole writes on these are drawn instead of single copies.
	leastWhole = 50
	// unknown stands for a probability that is not predicted.
	unknown = -1
)

// forecast is what the model says of one part.
type forecast struct {
	certain bool            // overlapping quorums: every read is fresh
	p       *pbs.Prediction // without clients; nil: none
	way     float64         // of a client, there and back
	model   pbs.Model       // with clients
	pause   pbs.Sampler     // between two writes of a writer that does not pause, beyond the model's
}

// forecast makes the model of a part from its samples, as the package document says.
func (r *run) forecast(t *tally, s samples) (f forecast) {
	if f.certain = r.R+r.W > r.N; f.certain || !s.enough() {
		return f
	}
	half, ownHalf := pbs.Half(pbs.Empirical(s.reads)), pbs.Half(pbs.Empirical(s.localReads))
	f.model = pbs.Model{
		N: r.N, R: r.R, W: r.W, Members: r.Members,
		Legs:  pbs.Legs{W: pbs.Less(pbs.Empirical(s.writes), half), A: half, R: half, S: half},
		Local: &pbs.Legs{W: pbs.Empirical(s.localWrites), A: pbs.Constant(0), R: ownHalf, S: ownHalf},
	}
	if len(s.whole) >= leastWhole {
		f.model.Writes = s.whole
	}
	f.p = pbs.Predict(f.model, rounds, r.Seed)
	f.way = max(0, median(t.gets)-f.p.ReadTime())
	f.model.Client = pbs.Constant(f.way / 2)
	// A write waits in its node before it is sent to the replicas. That delays no
	// acknowledgement that the model knows of, but the next write.
	f.pause = pbs.Constant(max(0, median(t.puts)-f.p.WriteTime()-f.way))
	return f
}

// fresh returns the probability over reads after these delays, in microseconds.
func (f *forecast) fresh(delays []float64) float64 {
	switch {
	case f.certain:
		return 1
	case f.p == nil:
		return unknown
	}
	sum := 0.0
	for _, d := range delays {
		sum += f.p.Fresh(d + f.way) // so much later at the node
	}
	return sum / float64(len(delays))
}

// versions returns the probability of at most k versions missing, for each k.
func (f forecast) versions(seed uint64) []float64 {
	switch {
	case f.certain:
		return slices.Repeat([]float64{1}, versions+1)
	case f.p == nil:
		return slices.Repeat([]float64{unknown}, versions+1)
	}
	return pbs.Versions(f.model, f.pause, versions, rounds, seed)
}

// median of some times; 0 of none.
func median(times []float64) float64 {
	if len(times) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(times))
	return sorted[len(sorted)/2]
}
