package timeseries

import "math"

// Histogram counts requests by latency. Element i counts the requests that took at most
// [UpperBound](i) and are not in an earlier element. Element [NumBounds] counts all slower
// requests. Trailing zeros may be omitted.
type Histogram []int64

// NumBounds is the number of histogram buckets that have an upper bound.
const NumBounds = 20

// UpperBound returns the upper bound of bucket i in milliseconds. The first bound is 0.1 ms, and
// each further bound is twice the previous one.
func UpperBound(i int) float64 { return 0.1 * math.Pow(2, float64(i)) }

// subtract returns the counts that l has gained since the earlier histogram before, without
// trailing zeros.
func (l Histogram) subtract(before Histogram) Histogram {
	var d Histogram
	for i, n := range l {
		if i < len(before) {
			n -= before[i]
		}
		if n > 0 {
			for len(d) <= i {
				d = append(d, 0)
			}
			d[i] = n
		}
	}
	return d
}

// Plus returns a new histogram with the sum of both.
func (l Histogram) Plus(o Histogram) Histogram {
	sum := make(Histogram, max(len(l), len(o)))
	copy(sum, l)
	for i, n := range o {
		sum[i] += n
	}
	return sum
}

// Quantile estimates, in milliseconds, the latency that the given fraction of the requests did not
// exceed. It interpolates linearly within a bucket, and treats latencies beyond the last bound as
// equal to that bound. It returns 0 for an empty histogram.
func (l Histogram) Quantile(fraction float64) float64 {
	all := int64(0)
	for _, n := range l {
		all += n
	}
	want, below, from := fraction*float64(all), 0.0, 0.0
	for i, n := range l {
		if n > 0 && below+float64(n) >= want {
			if i >= NumBounds {
				return from
			}
			return from + (UpperBound(i)-from)*(want-below)/float64(n)
		}
		below += float64(n)
		from = UpperBound(min(i, NumBounds-1))
	}
	return 0
}
