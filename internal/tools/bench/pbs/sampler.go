package pbs

import "math/rand/v2"

// Sampler draws one latency from a distribution. The result is never negative.
type Sampler func(*rand.Rand) float64

// Constant returns a sampler that always returns v.
func Constant(v float64) Sampler { return func(*rand.Rand) float64 { return v } }

// Empirical returns a sampler that picks uniformly from the measured times, which must not be
// empty.
func Empirical(times []float64) Sampler {
	return func(r *rand.Rand) float64 { return times[r.IntN(len(times))] }
}

// Half returns a sampler for one direction of a round trip. It returns half of a draw from
// roundTrip.
func Half(roundTrip Sampler) Sampler { return func(r *rand.Rand) float64 { return roundTrip(r) / 2 } }

// Subtract returns a sampler for the rest of a round trip without one of its legs. It returns a
// draw from total minus a draw from part, but at least 0.
func Subtract(total, part Sampler) Sampler {
	return func(r *rand.Rand) float64 { return max(0, total(r)-part(r)) }
}
