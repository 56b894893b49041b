package client

import (
	"slices"
	"time"
)

// This file decides when a request is late, when an endpoint is slow, and whether the client can afford an extra request.
// It does no I/O. The Python and JavaScript packages have the same rules, which docs/develop/clients.md#failover describes.

const (
	// maxMeasuredBytes is the largest body of a measured request or response. Larger ones are slow by nature.
	maxMeasuredBytes = 64 << 10
	// maxKinds limits the kinds of calls that are measured. Calls of further kinds are never late.
	maxKinds = 64

	windowSamples    = 128
	samplesPerUpdate = 8
	minLateAfter     = 5 * time.Millisecond

	// A late request adds strikeWeight to the score of its endpoint, and a timely request subtracts 1.
	strikeWeight = 4
	slowScore    = 3 * strikeWeight

	// The budget is counted in measured responses. One speculation pays for a probe and a speculative retry.
	speculationCost = 100
	initialBudget   = 20 * speculationCost
	maxBudget       = 32 * speculationCost
	budgetReserve   = 10 * speculationCost
)

// callKind identifies calls whose latencies are comparable.
type callKind struct {
	bucketType string
	write      bool
}

// latencies holds the recent latencies of one kind of call.
type latencies struct {
	windows    []latencyWindow // by endpoint
	lateAfter  time.Duration   // 0 until enough requests have been measured
	lastTimely time.Time       // when the latest timely request was sent
}

// latencyWindow is the share of one endpoint in latencies.
type latencyWindow struct {
	samples    [windowSamples]time.Duration
	count      uint64
	p98        time.Duration
	score      int
	lastStrike time.Time
}

// record adds the latency of a request to endpoint i, and reports whether that endpoint has now proved slow.
func (l *latencies) record(i int, sentAt, now time.Time) (isSlow bool) {
	w, latency := &l.windows[i], now.Sub(sentAt)
	switch {
	case l.lateAfter == 0 || latency < l.lateAfter:
		w.score, l.lastTimely = max(w.score-1, 0), sentAt
	case !sentAt.Before(w.lastStrike) || l.lastTimely.After(sentAt):
		// Requests that one pause of the client or the cluster has delayed together count only once.
		w.score, w.lastStrike = w.score+strikeWeight, now
	}
	w.samples[w.count%windowSamples] = latency
	if w.count++; w.count%samplesPerUpdate == 0 {
		l.update(w)
	}
	if w.score < slowScore {
		return false
	}
	w.score = 0
	return true
}

// update recomputes lateAfter after a change of w. It uses the median endpoint, which a failing minority cannot move.
func (l *latencies) update(w *latencyWindow) {
	var highest [3]time.Duration // in descending order
	for _, sample := range &w.samples {
		for k := range highest {
			highest[k], sample = max(highest[k], sample), min(highest[k], sample)
		}
	}
	w.p98 = highest[min(w.count, windowSamples)/50]
	all := make([]time.Duration, 0, 16)
	for i := range l.windows {
		if other := &l.windows[i]; other.count >= samplesPerUpdate {
			all = append(all, other.p98)
		}
	}
	slices.Sort(all)
	l.lateAfter = max(2*all[(len(all)-1)/2], minLateAfter)
}

// budget limits the extra requests that late requests cause.
type budget int

func (b *budget) earn() { *b = min(*b+1, maxBudget) }

// spend pays for one speculation if it can. The reserve is kept for endpoints that respond to nothing, so that calls that
// are slow by nature cannot use up the whole budget.
func (b *budget) spend(useReserve bool) bool {
	if rest := *b - speculationCost; rest >= budgetReserve || useReserve && rest >= 0 {
		*b = rest
		return true
	}
	return false
}
