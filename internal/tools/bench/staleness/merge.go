package staleness

import (
	"slices"
	"time"

	"cartwheel/internal/tools/bench/result"
)

// Merge sums up several results of [Run]. Delays and predictions become means over all reads.
func Merge(rounds []*result.Staleness) *result.Staleness {
	delays := defaultDelays()
	sum := &result.Staleness{
		Errors:   map[string]int64{},
		Times:    make([]result.Freshness, len(delays)),
		Versions: make([]result.VersionLag, maxK+1),
	}

	for _, s := range rounds {
		sum.Writes += s.Writes
		sum.Samples += s.Samples
		sum.SameZoneStale += s.SameZoneStale
		for kind, n := range s.Errors {
			sum.Errors[kind] += n
		}

		for _, f := range s.Times {
			bin := &sum.Times[nearestDelay(delays, time.Duration(f.Delay*float64(time.Microsecond)))]
			bin.Delay = weightedMean(bin.Delay, bin.Reads, f.Delay, f.Reads)
			bin.Predicted = weightedMean(bin.Predicted, bin.Reads, f.Predicted, f.Reads)
			bin.Reads += f.Reads
			bin.Fresh += f.Fresh
			bin.SameZoneReads += f.SameZoneReads
			bin.SameZoneFresh += f.SameZoneFresh
		}

		for _, v := range s.Versions {
			lag := &sum.Versions[v.K]
			lag.K = v.K
			lag.Predicted = weightedMean(lag.Predicted, lag.Reads, v.Predicted, v.Reads)
			lag.Reads += v.Reads
			lag.Fresh += v.Fresh
		}
	}

	sum.Times = slices.DeleteFunc(sum.Times, func(f result.Freshness) bool { return f.Reads == 0 })
	return sum
}

// weightedMean returns the mean of a and b, or noPrediction if either is unknown.
func weightedMean(a float64, readsOfA int64, b float64, readsOfB int64) float64 {
	switch {
	case readsOfA == 0:
		return b
	case a == noPrediction || b == noPrediction:
		return noPrediction
	}
	return (a*float64(readsOfA) + b*float64(readsOfB)) / float64(readsOfA+readsOfB)
}
