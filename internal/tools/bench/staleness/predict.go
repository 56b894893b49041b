package staleness

import (
	"slices"

	"cartwheel/internal/tools/bench/pbs"
)

const (
	// simulationRounds Monte Carlo rounds estimate a probability to about one percentage point, and
	// take about 30 ms.
	simulationRounds = 30_000
	// minCompleteWrites is the number of writes with samples from all replicas that the model needs
	// in order to draw complete writes instead of independent latencies.
	minCompleteWrites = 50
	// noPrediction is reported in place of a probability that cannot be predicted.
	noPrediction = -1
)

// predictor predicts the results of one phase with the PBS model. Its times are in microseconds.
type predictor struct {
	alwaysFresh bool            // R+W>N, or reads have the session tokens of the writes, so no model is needed
	prediction  *pbs.Prediction // without client latency; nil if there are too few samples
	clientRTT   float64         // round-trip time between client and node
	model       pbs.Model       // includes client latency
	pause       pbs.Sampler     // time between consecutive writes that the model does not cover
}

// newPredictor builds the model of one phase from the client latencies in t and the replica
// latencies in s, and simulates it. It builds no model if R+W>N, for zone quorums, or if there are too few samples.
// The package comment explains how the one-way latencies are derived.
func (r *run) newPredictor(t *tally, s samples) (f predictor) {
	f.alwaysFresh = r.R+r.W > r.N || r.Overlap || r.Session
	if f.alwaysFresh || r.Zoned || !s.hasEnough() {
		return f
	}
	half, localHalf := pbs.Half(pbs.Empirical(s.reads)), pbs.Half(pbs.Empirical(s.localReads))
	f.model = pbs.Model{
		N: r.N, R: r.R, W: r.W, Members: r.Members,
		Legs:  pbs.Legs{W: pbs.Subtract(pbs.Empirical(s.writes), half), A: half, R: half, S: half},
		Local: &pbs.Legs{W: pbs.Empirical(s.localWrites), A: pbs.Constant(0), R: localHalf, S: localHalf},
	}
	if len(s.completeWrites) >= minCompleteWrites {
		f.model.Writes = s.completeWrites
	}
	f.prediction = pbs.Predict(f.model, simulationRounds, r.Seed)
	f.clientRTT = max(0, median(t.gets)-f.prediction.ReadTime())
	f.model.Client = pbs.Constant(f.clientRTT / 2)
	// A write waits in its coordinator before it is sent to the replicas. That wait is not part of
	// any modelled latency, but it delays the next write.
	f.pause = pbs.Constant(max(0, median(t.puts)-f.prediction.WriteTime()-f.clientRTT))
	return f
}

// freshProbability returns the mean predicted probability that a read is fresh, over reads with the
// given delays in microseconds. It returns noPrediction if there were too few samples.
func (f *predictor) freshProbability(delays []float64) float64 {
	switch {
	case f.alwaysFresh:
		return 1
	case f.prediction == nil:
		return noPrediction
	}
	sum := 0.0
	for _, d := range delays {
		sum += f.prediction.Fresh(d + f.clientRTT) // At the nodes, the delay is one client round trip longer.
	}
	return sum / float64(len(delays))
}

// versionProbabilities returns, for each k from 0 to maxK, the predicted probability that a read
// misses at most k versions. All elements are noPrediction if there were too few samples.
func (f predictor) versionProbabilities(seed uint64) []float64 {
	switch {
	case f.alwaysFresh:
		return slices.Repeat([]float64{1}, maxK+1)
	case f.prediction == nil:
		return slices.Repeat([]float64{noPrediction}, maxK+1)
	}
	return pbs.PredictVersions(f.model, f.pause, maxK, simulationRounds, seed)
}

// median returns the median of times, or 0 if times is empty.
func median(times []float64) float64 {
	if len(times) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(times))
	return sorted[len(sorted)/2]
}
