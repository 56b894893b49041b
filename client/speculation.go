package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"
)

// lateError is the error of a request that the client has abandoned in favour of a speculative retry.
type lateError struct {
	next      int           // the endpoint for the retry
	lateAfter time.Duration // how long the request has waited
	sent      bool          // the request may have reached the node
}

func (lateError) Error() string { return "the response is late" }

// isMeasured reports whether the call should take about as long as the other calls of its kind.
func (cl *call) isMeasured() bool {
	return cl.routing.key.Bucket != "" && cl.object && len(cl.body) <= maxMeasuredBytes
}

func (cl *call) kind() callKind { return callKind{cl.routing.key.Type, cl.write} }

// allowsSpeculation reports whether the call may be sent again while its first attempt can still take effect. A write must
// have the same effect whenever it is executed. It must also have no condition, because a retry that fails its condition
// would leave the outcome unknown.
func (e *endpointPool) allowsSpeculation(cl *call) bool {
	key := cl.routing.key
	switch {
	case !cl.write:
		return true
	case cl.header.Get(headerAttempt) != "1" || cl.header.Get(headerRequestID) == "" || cl.hasLocalQuorum():
		return false // A conditional write has an idempotency key instead of a request id.
	case !cl.isPut || cl.v1 && cl.header.Get(headerContext) == "":
		return false // A late replacement, update or delete of a data type acts on the state that it finds.
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.speculativeBuckets[Bucket{key.Type, key.Bucket}]
}

// recordReceipt learns from a receipt whether the key's bucket allows speculative retries of writes. With zones, the
// bucket may have a local quorum. The pool forgets all buckets when it knows too many.
func (e *endpointPool) recordReceipt(key Key, receipt string) {
	if receipt == "" || len(e.baseURLs) < 2 {
		return
	}
	allowed := !strings.Contains(receipt, "lossy=true") && !strings.Contains(receipt, "consistency=linearizable") && !strings.Contains(receipt, "zones=")
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.speculativeBuckets) >= maxKnownBuckets {
		clear(e.speculativeBuckets)
	}
	e.speculativeBuckets[Bucket{key.Type, key.Bucket}] = allowed
}

// isMeasurable reports whether the latency of the result says anything about its endpoint.
func (o attemptResult) isMeasurable() bool {
	return o.err == nil && o.resp.status < http.StatusTooManyRequests && len(o.resp.body) <= maxMeasuredBytes
}

// trySpeculatively sends the first attempt of a call to endpoint i. If the response is late, it may abandon that request
// and return the result of another endpoint, which then replaces i in tried.
func (c *Client) trySpeculatively(ctx context.Context, cl call, i int, tried []bool) attemptResult {
	cl.speculateExcept = tried
	first := c.tryEndpoint(ctx, cl, i, tried)
	late, ok := errors.AsType[lateError](first.err)
	if !ok {
		return first
	}
	tried[i], tried[late.next], cl.speculateExcept = false, true, nil
	if cl.write && late.sent {
		cl.header = cl.header.Clone()
		cl.header.Set(headerAttempt, "2")
	}
	second := c.tryEndpoint(ctx, cl, late.next, tried)
	second.followsAbandoned = late.sent
	// If the retry is late too, the cause is the call and not the first endpoint.
	if second.isMeasurable() && time.Since(second.sentAt) < late.lateAfter {
		c.endpoints.recordLatency(cl.kind(), i, first.sentAt)
	}
	return second
}

// onLateLocked handles a request that has just become late. If the budget allows, it probes a silent endpoint, and
// abandons the request if a speculative retry is possible.
func (w *requestWatch) onLateLocked() {
	e, s := w.pool, &w.pool.liveness[w.endpoint]
	w.isLate = true
	s.late++
	next, canRetry := -1, false
	if w.speculateExcept != nil {
		excluded := slices.Clone(w.speculateExcept)
		for i := range excluded {
			excluded[i] = excluded[i] || e.liveness[i].late > 0
		}
		next, canRetry = e.pickHealthyLocked(time.Now(), excluded)
	}
	isSilent := !s.lastResponse.After(w.since)
	needsProbe := isSilent && s.probeStart.IsZero()
	if !canRetry && !needsProbe || !e.budget.spend(isSilent) {
		return
	}
	if needsProbe {
		e.startProbeLocked(w.endpoint)
	}
	if canRetry {
		w.abandoned = &lateError{next: next, lateAfter: w.lateAfter}
		w.abort()
	}
}

// recordLatency measures a request to endpoint i that has just ended.
func (e *endpointPool) recordLatency(kind callKind, i int, sentAt time.Time) {
	if len(e.baseURLs) < 2 {
		return
	}
	now := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.latencies[kind]
	if l == nil {
		if len(e.latencies) >= maxKinds {
			return
		}
		l = &latencies{windows: make([]latencyWindow, len(e.baseURLs))}
		e.latencies[kind] = l
	}
	e.budget.earn()
	if l.record(i, sentAt, now) {
		e.suspectSlowLocked(i, now)
	}
	if l.lateAfter > 0 {
		e.slowProbeAfter = max(2*l.lateAfter, minSlowProbe)
	}
}
