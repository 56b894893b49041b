package pbs

import (
	"math"
	"math/rand/v2"
	"testing"
)

// These are the latency distributions that the paper fits to its three systems, in milliseconds.
var (
	ssdLeg = mixture(0.9122, pareto(0.235, 10), exponential(1.66))
	ssd    = Legs{ssdLeg, ssdLeg, ssdLeg, ssdLeg}
	disk   = Legs{mixture(0.38, pareto(1.05, 1.51), exponential(0.183)), ssdLeg, ssdLeg, ssdLeg}
	ymmr   = mixture(0.982, pareto(1.5, 3.8), exponential(0.0217))
	yammer = Legs{mixture(0.939, pareto(3, 3.35), exponential(0.0028)), ymmr, ymmr, ymmr}
)

// The paper publishes the share of reads that are fresh at once with R=W=1. Its distributions are
// printed with few digits, so the model can differ by more than the sampling error.
func TestFreshReadsMatchThePaper(t *testing.T) {
	const tolerance = 0.01
	for name, row := range map[string]struct {
		legs  Legs
		fresh float64
	}{"ssd": {ssd, .974}, "disk": {disk, .439}, "yammer": {yammer, .893}} {
		got := predict(Model{N: 3, R: 1, W: 1, ReadAll: true, Legs: row.legs}, 200_000).Fresh(0)
		if math.Abs(got-row.fresh) > tolerance {
			t.Errorf("%s: P(0) is %.4f, and the paper has %.3f", name, got, row.fresh)
		}
	}
}

// TestModelMatchesAnotherProgram compares the model with reference values for the paper's systems at N=3, which
// another program computed with 60,000 rounds. Both estimates come from that many rounds, so their
// difference has the standard deviation sqrt(p*(1-p)*2/60,000). The test allows four standard
// deviations, plus half a unit of the last printed digit.
//
// A quantile is compared through the probability that the model assigns to the reference time. The
// same binomial tolerance then applies, and the density of the tail is not needed.
func TestModelMatchesAnotherProgram(t *testing.T) {
	const referenceRounds, rounds = 60_000, 60_000
	noise := func(p float64) float64 { return 4 * math.Sqrt(p*(1-p)*(1./referenceRounds+1./rounds)) }
	// half is half a unit of the last digit. The zero value means "immediately".
	type printed struct{ value, half float64 }
	for _, row := range []struct {
		name                     string
		legs                     Legs
		r, w                     int
		fresh, within, get, sent printed // P(t=0); t for 99.9% fresh; p99.9 of reads; p99.9 of writes
	}{
		{"ssd", ssd, 1, 1, printed{.974, .0005}, printed{2.1, .05}, printed{.64, .005}, printed{.65, .005}},
		{"ssd", ssd, 2, 1, printed{.9994, .00005}, printed{}, printed{1.58, .005}, printed{.64, .005}},
		{"disk", disk, 1, 1, printed{.438, .0005}, printed{48, .5}, printed{.64, .005}, printed{10.9, .05}},
		{"disk", disk, 2, 1, printed{.764, .0005}, printed{13.9, .05}, printed{1.67, .005}, printed{10.7, .05}},
		{"yammer", yammer, 1, 1, printed{.885, .0005}, printed{1500, 50}, printed{5.6, .05}, printed{11.1, .05}},
		{"yammer", yammer, 2, 1, printed{.990, .0005}, printed{202, .5}, printed{37, .5}, printed{10.6, .05}},
		{"yammer", yammer, 2, 2, printed{1, 0}, printed{}, printed{34, .5}, printed{452, .5}},
	} {
		p := predict(Model{N: 3, R: row.r, W: row.w, ReadAll: true, Legs: row.legs}, rounds)
		if got, slack := p.Fresh(0), noise(row.fresh.value)+row.fresh.half; math.Abs(got-row.fresh.value) > slack {
			t.Errorf("%s R=%d W=%d: P(0) is %.4f, the reference is %.4f, tolerance %.4f", row.name, row.r, row.w, got, row.fresh.value, slack)
		}
		for _, q := range []struct {
			name  string
			want  printed
			share func(float64) float64
		}{
			{"fresh", row.within, p.Fresh},
			{"read", row.get, func(v float64) float64 { return fractionAtMost(p.reads, v) }},
			{"write", row.sent, func(v float64) float64 { return fractionAtMost(p.writes, v) }},
		} {
			low, high := q.share(q.want.value-q.want.half), q.share(q.want.value+q.want.half)
			if q.want.value == 0 {
				// "Immediately" means at least 99.9% at t=0.
				low = 0
			}
			if low > .999+noise(.999) || high < .999-noise(.999) {
				t.Errorf("%s R=%d W=%d: a share of %.5f to %.5f has %s within %v, want .999 +- %.5f",
					row.name, row.r, row.w, low, high, q.name, q.want.value, noise(.999))
			}
		}
	}
}

func predict(m Model, rounds int) *Prediction { return Predict(m, rounds, 1) }

func last(sorted []float64) float64 { return sorted[len(sorted)-1] }

// pareto returns a Pareto distribution: P(X > x) is (least/x)^alpha for x above least.
func pareto(least, alpha float64) Sampler {
	return func(r *rand.Rand) float64 { return least * math.Pow(1-r.Float64(), -1/alpha) }
}

func exponential(rate float64) Sampler {
	return func(r *rand.Rand) float64 { return r.ExpFloat64() / rate }
}

// mixture draws from body with the probability share, and otherwise from tail.
func mixture(share float64, body, tail Sampler) Sampler {
	return func(r *rand.Rand) float64 {
		if r.Float64() < share {
			return body(r)
		}
		return tail(r)
	}
}
