// Package lag finds the owner of a key that has recently been much slower than the other owners, so that a request which
// depends on a single owner can choose another one. See docs/design/overload.md#slow-owners.
//
// A [Meter] measures one member, [Members] compares the owners, and a [Budget] limits second attempts. The results affect
// only latency: any owner may coordinate any request.
package lag

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// minLag is the shortest delay that makes a member slow. Scheduling and garbage collection cause shorter ones everywhere.
	minLag = 20 * time.Millisecond
	// slowFactor is how many times slower than the median owner a slow owner is.
	slowFactor = 2
)

// Members holds the meters of a ring's members, by member index. If it is nil, no member is ever slow.
type Members []*Meter

// Begin is [Meter.Begin] for one member. A negative index stands for a node that is not a member.
func (ms Members) Begin(member int, lane Lane) Call {
	if ms == nil || member < 0 {
		return Call{}
	}
	return ms[member].Begin(lane)
}

// IsSlow reports whether member has recently been much slower than the median of the owners. At
// most half of the owners are therefore slow, even under overload. IsSlow does not block, but may probe a slow member,
// which would otherwise get no chance to recover.
func (ms Members) IsSlow(member int, owners []int) bool {
	return ms != nil && ms.isSlowBeyond(0, member, owners)
}

// IsSlowProposer is like IsSlow, but distance counts only if a majority of the owners is much nearer.
// If all owners are far apart, each of them would otherwise prefer itself.
func (ms Members) IsSlowProposer(member int, owners []int) bool {
	if !ms.IsSlow(member, owners) {
		return false
	}

	roundTrips := make([]time.Duration, len(owners))
	for i, owner := range owners {
		roundTrips[i] = ms[owner].usualRoundTrip()
	}
	slices.Sort(roundTrips)
	toMajority := roundTrips[len(owners)/2]

	explained := min(ms[member].usualRoundTrip(), slowFactor*toMajority)
	return ms.isSlowBeyond(explained, member, owners)
}

// isSlowBeyond is like IsSlow, and assumes that distance explains at least the given round trip.
func (ms Members) isSlowBeyond(roundTrip time.Duration, member int, owners []int) bool {
	now := time.Now()
	peak, distance := ms[member].read(now)
	distance = max(distance, roundTrip)
	if peak-distance <= minLag || peak-distance <= slowFactor*ms.medianPeak(owners, now) {
		return false
	}
	ms[member].probeIfIdle(now)
	return true
}

// HasStalled is like IsSlow for a member that has owed the response to a forwarded request for the time waited. That delay
// may be the fault of other nodes, so it does not count against the member, but an unusual delay causes a probe.
func (ms Members) HasStalled(member int, owners []int, waited time.Duration) bool {
	if ms == nil {
		return false
	}
	now := time.Now()
	if waited > slowFactor*ms.medianPeak(owners, now) {
		ms[member].probeAfterWait(waited, now)
	}

	// A very distant owner may be the last choice, but distance is no reason for a second attempt.
	return ms.isSlowBeyond(ms[member].usualRoundTrip(), member, owners)
}

// ProbeAfterTimeout probes a member for which a forwarded request has waited until its deadline. HasStalled may have
// taken that wait as usual, in which case later requests would time out on the same member.
func (ms Members) ProbeAfterTimeout(member int) {
	if ms != nil {
		ms[member].probeIfIdle(time.Now())
	}
}

// NextCheck returns when to call HasStalled next for a request that has waited for the given time.
func NextCheck(waited time.Duration) (after time.Duration) { return max(minLag/2, waited/4) }

func (ms Members) medianPeak(owners []int, now time.Time) time.Duration {
	peaks := make([]time.Duration, 0, 8)
	for _, m := range owners {
		peak, _ := ms[m].read(now)
		peaks = append(peaks, peak)
	}
	slices.Sort(peaks)
	return peaks[(len(peaks)-1)/2]
}

const (
	requestsPerAttempt = 100
	// maxBurst is well below the number of retries that a key remembers.
	maxBurst = 16
)

// Budget allows one early second attempt per requestsPerAttempt requests, and saves up at most maxBurst attempts. The zero
// value is a full budget. It is safe for concurrent use.
type Budget struct {
	debt atomic.Int64 // the number of requests after which the budget is full again
}

// Earn counts a request.
func (b *Budget) Earn() {
	for debt := b.debt.Load(); debt > 0 && !b.debt.CompareAndSwap(debt, debt-1); {
		debt = b.debt.Load()
	}
}

// Spend reports whether a second attempt is allowed, and counts it if so.
func (b *Budget) Spend() bool {
	for {
		debt := b.debt.Load()
		if debt > (maxBurst-1)*requestsPerAttempt {
			return false
		}
		if b.debt.CompareAndSwap(debt, debt+requestsPerAttempt) {
			return true
		}
	}
}
