package workload

import (
	"math"
	"math/bits"
	"math/rand/v2"
)

// theta is the exponent of the zipfian distribution. YCSB and Gray et al. (SIGMOD 1994) use the
// same value.
const theta = 0.99

// zipf draws ranks from 0 to n-1 with probabilities proportional to 1/(rank+1)^theta. It uses
// rejection-inversion sampling (Hörmann and Derflinger, 1996).
//
// YCSB uses the method of Gray et al., which needs a sum over all n ranks and is off by several
// percent after the second rank. Rejection-inversion is exact and needs no sum, so adapting to a
// growing n costs only a few calls of math.Pow.
type zipf struct {
	n int64
	// low and high bound the range of zipfIntegral that is sampled. high is zipfIntegral(n+1/2).
	// low is near zipfIntegral(1/2), adjusted so that rank 0 has its exact probability.
	low, high float64
	// A point that is at most squeeze below its nearest integer is accepted without the full test.
	squeeze float64
}

// zipfIntegral returns the integral of zipfDensity from 1 to x. It is negative for x below 1.
func zipfIntegral(x float64) float64 { return (math.Pow(x, 1-theta) - 1) / (1 - theta) }

// inverseZipfIntegral is the inverse function of zipfIntegral. It raises 1+a*(1-theta) to the power
// 1/(1-theta), which is 100. It uses repeated squaring, because [math.Pow] would dominate the cost
// of a draw.
func inverseZipfIntegral(a float64) float64 {
	x := 1 + a*(1-theta)
	x *= x
	x *= x
	x4 := x
	x *= x
	x *= x
	x *= x
	x32 := x
	return x * x * x32 * x4
}

// zipfDensity returns 1/x^theta, the unnormalized weight of the x-th most popular key.
func zipfDensity(x float64) float64 { return math.Pow(x, -theta) }

// resize sets the number of ranks to n, and recomputes the sampling bounds.
func (z *zipf) resize(n int64) {
	z.n = n
	z.low = zipfIntegral(1.5) - 1
	z.high = zipfIntegral(float64(n) + 0.5)
	z.squeeze = 2 - inverseZipfIntegral(zipfIntegral(2.5)-zipfDensity(2))
}

// drawRank returns a random rank from 0 to n-1. Each iteration accepts its candidate with a
// probability above 0.9.
func (z *zipf) drawRank(r *rand.Rand) int64 {
	for {
		u := z.high + r.Float64()*(z.low-z.high)
		x := inverseZipfIntegral(u)
		k := math.Floor(x + 0.5)
		k = min(max(k, 1), float64(z.n)) // Rounding may push k out of range.
		if k-x <= z.squeeze || u >= zipfIntegral(k+0.5)-zipfDensity(k) {
			return int64(k) - 1
		}
	}
}

// scatterStep returns a number that is coprime to n and close to n divided by the golden ratio. Its
// multiples modulo n visit every key once, and consecutive multiples lie far apart.
func scatterStep(n int64) int64 {
	step := max(int64(float64(n)/math.Phi), 1)
	for gcd(step, n) != 1 {
		step++
	}
	return step
}

// scatterRank maps the ranks 0 to n-1 one-to-one to the keys 0 to n-1, so that popular keys are not
// adjacent. The step must come from scatterStep(n).
func scatterRank(rank, step, n int64) int64 {
	high, low := bits.Mul64(uint64(rank+1), uint64(step))
	return int64(bits.Rem64(high, low, uint64(n)))
}

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
