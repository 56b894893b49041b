package timeseries

import "math"

// Latency counts requests by how long they took. Count i is of those up to [Bound](i); the last has the rest.
// Trailing zeros may be left out.
type Latency []int64

// Bounds is how many bounds there are: 0.1 ms, and each twice the one before.
const Bounds = 20

// Bound returns a bound in milliseconds.
func Bound(i int) float64 { return 0.1 * math.Pow(2, float64(i)) }

// since returns what was counted after before.
func (l Latency) since(before Latency) Latency {
	var d Latency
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

// Plus returns the counts of both.
func (l Latency) Plus(o Latency) Latency {
	sum := make(Latency, max(len(l), len(o)))
	copy(sum, l)
	for i, n := range o {
		sum[i] += n
	}
	return sum
}

// Quantile returns how long a share of the requests took at most, in milliseconds, with straight lines between
// the bounds; 0 without any. What is beyond the last bound counts as that.
func (l Latency) Quantile(share float64) float64 {
	all := int64(0)
	for _, n := range l {
		all += n
	}
	want, below, from := share*float64(all), 0.0, 0.0
	for i, n := range l {
		if n > 0 && below+float64(n) >= want {
			if i >= Bounds {
				return from
			}
			return from + (Bound(i)-from)*(want-below)/float64(n)
		}
		below += float64(n)
		from = Bound(min(i, Bounds-1))
	}
	return 0
}
