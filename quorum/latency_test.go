package quorum

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestLatencyBuckets(t *testing.T) {
	last := -1
	for d := time.Duration(0); d < 2*maxHedgeDelay; d = d + d/50 + time.Microsecond {
		c := latencyBucket(d)
		if c < last || c >= latencyBuckets {
			t.Fatalf("%v is in bucket %d after %d", d, c, last)
		}
		last = c
		if ceiling := latencyCeiling(c); c < latencyBuckets-1 && (d >= ceiling || d > 4*latencyUnit && ceiling > d+d/4+1) {
			t.Fatalf("%v is in bucket %d, which ends at %v", d, c, ceiling)
		}
	}
	if latencyCeiling(latencyBuckets-1) < maxHedgeDelay || latencyBucket(-1) != 0 {
		t.Error("the buckets do not span the range")
	}
}

// The estimate is between the exact p95 of a window and 25% above it.
func TestLatencyP95AgainstNaive(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var l latencyEstimator
		var all []time.Duration
		scale := time.Millisecond * time.Duration(1+rnd.IntN(200))
		for range minLatencySamples + rnd.IntN(latencyWindow-minLatencySamples-1) {
			d := time.Duration(rnd.ExpFloat64() * float64(scale))
			l.add(d, 0)
			all = append(all, d)
		}
		slices.Sort(all)
		exact := all[len(all)-1-len(all)/20]
		low := min(max(exact, minHedgeDelay), maxHedgeDelay)
		high := min(max(exact+exact/4+latencyUnit, minHedgeDelay), maxHedgeDelay)
		if got := l.p95(); got < low || got > high {
			t.Fatalf("p95 of %d samples is %v, want %v to %v", len(all), got, low, high)
		}
	}
}

func TestLatencyBounds(t *testing.T) {
	var l latencyEstimator
	for range minLatencySamples {
		if got := l.p95(); got != unknownHedgeDelay {
			t.Fatalf("unknown: %v", got)
		}
		l.add(0, 0)
	}
	if got := l.p95(); got != minHedgeDelay {
		t.Errorf("fast: %v", got)
	}
	for range latencyWindow {
		l.add(time.Hour, 0)
	}
	if got := l.p95(); got != maxHedgeDelay {
		t.Errorf("slow: %v", got)
	}
}

// The estimate follows a change in either direction within a few hundred samples.
func TestLatencyFollows(t *testing.T) {
	var l latencyEstimator
	for _, d := range []time.Duration{2 * time.Millisecond, 100 * time.Millisecond, 2 * time.Millisecond} {
		for range 3 * latencyWindow {
			l.add(d, 0)
		}
		if got := l.p95(); got < d || got > d+d/4 {
			t.Errorf("after many of %v: %v", d, got)
		}
	}
}

func TestLatencyRank(t *testing.T) {
	at := func(d, now time.Duration) int {
		var l latencyEstimator
		l.add(d, 0)
		return l.rank(now)
	}
	if at(200*time.Microsecond, 0) != 0 || at(300*time.Microsecond, 0) != 1 || at(30*time.Millisecond, 0) <= at(3*time.Millisecond, 0) {
		t.Error("ranks do not follow the averages")
	}
	if at(time.Millisecond, 0) != at(1010*time.Microsecond, 0) {
		t.Error("ranks are not coarse")
	}
	if at(30*time.Millisecond, latencyMaxAge+1) != 0 {
		t.Error("an old average is not forgotten")
	}
	var l latencyEstimator
	l.add(time.Millisecond, 0)
	l.penalize(0)
	if l.rank(0) <= at(500*time.Millisecond, 0) {
		t.Error("one that failed is not the last choice")
	}
	l.add(time.Millisecond, latencyMaxAge+1)
	if l.rank(latencyMaxAge+1) != at(time.Millisecond, 0) {
		t.Error("tried again, it keeps its old average")
	}
}

// The size of an object does not make its sender rank lower, but a narrow link does.
func TestLargeTransferRanksByItsRate(t *testing.T) {
	var wide, narrow latencyEstimator
	for range minLatencySamples {
		wide.addTransfer(200*time.Millisecond, 8_000_000, 0)
		narrow.addTransfer(16*time.Second, 8_000_000, 0)
	}

	distant := rankOfLatency(30 * time.Millisecond)
	if wide.rank(0) >= distant || narrow.rank(0) <= distant {
		t.Errorf("the wide link has rank %d, a distant peer has %d, and the narrow link has %d", wide.rank(0), distant, narrow.rank(0))
	}
	if wide.p95() < 200*time.Millisecond {
		t.Errorf("a hedged read would start after %v, before the usual end of the transfer", wide.p95())
	}
}

// A member's statistics survive a ring change, but those of a former member do not.
func TestPeersAcrossRings(t *testing.T) {
	small, large := newCluster(t, 3, 3, Config{}).ring, newCluster(t, 5, 3, Config{}).ring
	p := newPeers()
	p.forRing(large)[1].recordRead(30*time.Millisecond, 0)
	p.forRing(large)[4].recordRead(30*time.Millisecond, 0)
	if p.forRing(small)[1].latencyRank(0) == 0 || p.forRing(small)[0].latencyRank(0) != 0 {
		t.Error("the change lost a latency, or mixed them up")
	}
	if p.forRing(large)[4].latencyRank(0) == 0 {
		t.Error("the table of the previous ring has lost a latency")
	}
	p.forRing(newCluster(t, 3, 3, Config{}).ring)
	if back := p.forRing(large); len(back) != 5 || back[1].latencyRank(0) == 0 || back[4].latencyRank(0) != 0 {
		t.Error("a former member is remembered, or a present one is not")
	}
}
