package quorum

import (
	"math/bits"
	"time"

	"cartwheel/internal/base/valuesize"
)

// These constants bound the delay before a hedged read. Below a millisecond, a second request costs
// more than it saves. A peer that takes more than a second will soon be reported as down by gossip.
const (
	minHedgeDelay = time.Millisecond
	maxHedgeDelay = time.Second

	// unknownHedgeDelay is the latency that is assumed for a peer with too few samples. It covers a
	// round trip across a continent and a disk read.
	unknownHedgeDelay = 50 * time.Millisecond
	// minLatencySamples is the number of samples that an estimate needs. With fewer samples, one
	// slow first read would be the p95.
	minLatencySamples = 16
	// latencyWindow is the number of samples at which all counts are halved, so that the estimate
	// follows a change within a few hundred reads.
	latencyWindow = 512
	// latencyMaxAge is how long an average stays valid without new samples. After that time the
	// peer ranks by its distance alone, so a peer that was once slow is tried again.
	latencyMaxAge = 10 * time.Second

	latencyUnit               = 64 * time.Microsecond          // width of the narrowest histogram buckets
	latencyBucketsPerDoubling = 4                              // buckets per doubling, so estimates are at most 25% too high
	latencyBuckets            = latencyBucketsPerDoubling * 13 // up to 64 µs * 2^14, which is just over a second
)

// latencyEstimator estimates the read latency of one peer. It keeps a moving average and a
// histogram of recent samples, whose buckets grow exponentially. It reads no clock and is not safe
// for concurrent use.
type latencyEstimator struct {
	counts  [latencyBuckets]uint16
	total   int
	average time.Duration
	last    time.Duration // time of the latest sample, on the caller's clock
}

// latencyBucket returns the histogram bucket for d. The first four buckets are latencyUnit wide.
// After them, each doubling of the latency is divided into four buckets of equal width:
//
//	bucket       0    1    2    3  |   4    5    6    7  |   8    9   10    11  | ...
//	below (µs)  64  128  192  256  | 320  384  448  512  | 640  768  896  1024  | ...
//
// For example, 600 µs is in bucket 8.
func latencyBucket(d time.Duration) int {
	units := uint64(max(d, 0) / latencyUnit)
	if units < latencyBucketsPerDoubling {
		return int(units)
	}
	// Choose shift so that units>>shift is between one and two times latencyBucketsPerDoubling.
	shift := bits.Len64(units) - bits.Len64(latencyBucketsPerDoubling)
	return min(latencyBucketsPerDoubling*(shift+1)+int(units>>shift)-latencyBucketsPerDoubling, latencyBuckets-1)
}

// latencyCeiling returns the exclusive upper bound of a histogram bucket.
func latencyCeiling(bucket int) time.Duration {
	if bucket < latencyBucketsPerDoubling {
		return time.Duration(bucket+1) * latencyUnit
	}
	shift := bucket/latencyBucketsPerDoubling - 1
	return time.Duration(bucket%latencyBucketsPerDoubling+latencyBucketsPerDoubling+1) << shift * latencyUnit
}

// add records the latency sample d at the time now.
func (l *latencyEstimator) add(d, now time.Duration) { l.addTransfer(d, 0, now) }

// addTransfer records a read that has returned size bytes after the time d. A large object enters
// the average with its time per 64 KiB. Otherwise the nearest peer, which sends the objects, would
// seem slower than the distant peers, which send only digests.
func (l *latencyEstimator) addTransfer(d time.Duration, size int64, now time.Duration) {
	sample := d
	if size > valuesize.MaxOrdinary {
		sample /= time.Duration(size / valuesize.MaxSmall)
	}

	// Restart the average at the first sample, and after a long period without samples.
	if l.total == 0 || now-l.last > latencyMaxAge {
		l.average = sample
	}
	l.average += (sample - l.average) / 8
	l.last = now
	l.counts[latencyBucket(d)]++
	if l.total++; l.total < latencyWindow {
		return
	}
	// The window is full, so halve the weight of all samples so far.
	l.total = 0
	for i := range l.counts {
		l.counts[i] /= 2
		l.total += int(l.counts[i])
	}
}

// penalize raises the average after a failed call, so that the peer ranks last until new samples
// arrive. It does not change the histogram, because a failure says nothing about the latency of
// successful calls.
func (l *latencyEstimator) penalize(now time.Duration) {
	l.average = max(l.average, maxHedgeDelay)
	l.last = now
}

// p95 returns the 95th percentile of the recent samples, clamped between minHedgeDelay and
// maxHedgeDelay. It returns unknownHedgeDelay if there are too few samples.
func (l *latencyEstimator) p95() time.Duration {
	if l.total < minLatencySamples {
		return unknownHedgeDelay
	}
	slower := l.total / 20 // number of samples that may exceed the result
	// Skip the slowest 5% of the samples, starting at the slowest bucket.
	for bucket := latencyBuckets - 1; bucket >= 0; bucket-- {
		if slower -= int(l.counts[bucket]); slower < 0 {
			return min(max(latencyCeiling(bucket), minHedgeDelay), maxHedgeDelay)
		}
	}
	return minHedgeDelay
}

// rank returns a coarse measure of the average latency for sorting peers. It is 0 if the average is
// unknown or below 256 µs, and grows by one per doubling. Peers with similar latencies get the
// same rank, so the preference list decides between them and spreads the load.
func (l *latencyEstimator) rank(now time.Duration) int {
	if now-l.last > latencyMaxAge {
		return 0
	}
	return rankOfLatency(l.average)
}

func rankOfLatency(d time.Duration) int { return bits.Len64(uint64(d / (4 * latencyUnit))) }

// recentPeak remembers the longest latency for latencyMaxAge, even if shorter ones follow. It keeps one peak for each half
// of that time, so that a later peak is known when the highest one expires.
type recentPeak [3]struct{ latency, at time.Duration }

func (r *recentPeak) add(latency, now time.Duration) {
	if p := &r[int(now/(latencyMaxAge/2))%len(r)]; latency >= p.latency || now-p.at > latencyMaxAge {
		p.latency, p.at = latency, now
	}
}

func (r *recentPeak) get(now time.Duration) (longest time.Duration) {
	for _, p := range r {
		if now-p.at <= latencyMaxAge {
			longest = max(longest, p.latency)
		}
	}
	return longest
}
