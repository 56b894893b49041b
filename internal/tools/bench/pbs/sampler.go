package pbs

import "math/rand/v2"

// Sampler draws one latency, at least 0.
type Sampler func(*rand.Rand) float64

// Constant is a latency that is always the same.
func Constant(v float64) Sampler { return func(*rand.Rand) float64 { return v } }

// Empirical draws one of the measured latencies, of which there is at least one, each as likely as the others.
func Empirical(times []float64) Sampler {
	return func(r *rand.Rand) float64 { return times[r.IntN(len(times))] }
}

// Half draws from a whole and returns half of it, as one way of a round trip.
func Half(whole Sampler) Sampler { return func(r *rand.Rand) float64 { return whole(r) / 2 } }

// Less draws from whole and takes away a draw from part, down to 0: what remains of a round
// trip when a leg of it is taken out.
func Less(whole, part Sampler) Sampler {
	return func(r *rand.Rand) float64 { return max(0, whole(r)-part(r)) }
}
