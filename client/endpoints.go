package client

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

// maxSlowCalls is the number of consecutive slow calls after which an endpoint enters a cooldown. A
// call is slow if a hedged request overtakes it, or if the caller's deadline expires. This catches
// an endpoint that responds to probes but hangs on real requests.
const maxSlowCalls = 3

// lateLoad is the number of outstanding requests that weigh as much as one late request.
const lateLoad = 8

// serverErrorCooldown limits the cooldown after a response such as a missed quorum. It is short,
// because the cause may lie with the key and not with the endpoint.
const serverErrorCooldown = 2 * time.Second

// probeFunc sends one probe. status is 0 if there was no response.
type probeFunc func(ctx context.Context, base string) (status int, timedOut bool)

// endpointPool chooses endpoints in round-robin order, and tracks their failures and liveness. It
// identifies an endpoint by its index in baseURLs. It is safe for concurrent use.
type endpointPool struct {
	baseURLs      []string
	cooldown      time.Duration
	probe         probeFunc
	watchRequests bool            // whether requests are watched to detect an unresponsive endpoint
	probeCtx      context.Context // canceled by close
	cancelProbes  context.CancelFunc
	probes        sync.WaitGroup
	// onUnresponsive is called with mu held when an endpoint becomes unresponsive. It may be nil.
	onUnresponsive func()

	mu       sync.Mutex
	next     int             // the next endpoint in round-robin order
	states   []endpointState // parallel to baseURLs
	liveness []livenessState // parallel to baseURLs

	feeds map[*response]struct{} // see watchFeed

	latencies          map[callKind]*latencies
	budget             budget
	speculativeBuckets map[Bucket]bool // see recordReceipt
	slowProbeAfter     time.Duration   // the latency above which a probe counts as slow
}

// endpointState records the outcomes of the recent requests to one endpoint.
type endpointState struct {
	cooldownUntil time.Time // zero unless the endpoint is suspect
	suspectSince  time.Time // when the latest cooldown began
	failures      int       // failures since the last response
	slowCalls     int       // slow calls since the last response; see maxSlowCalls
	unresponsive  bool      // a probe has timed out, and no response has arrived since

	hasLostRequest bool // a request has failed without a response, and none has arrived since
	isUnreachable  bool // see recordLostRequest
}

// suspect starts a cooldown.
func (s *endpointState) suspect(now time.Time, cooldown time.Duration) {
	s.suspectSince, s.cooldownUntil = now, now.Add(cooldown)
}

// EndpointHealth is the client's view of one endpoint. [Client.Health] returns it.
type EndpointHealth struct {
	URL string
	// Failures is the number of consecutive failed requests and probes.
	Failures int
	// RestsUntil is the end of the endpoint's cooldown, before which the client prefers other
	// endpoints. It is zero once the endpoint has passed its probes or has served a later call.
	RestsUntil time.Time
}

func newEndpointPool(bases []string, cooldown time.Duration, probe probeFunc) *endpointPool {
	e := &endpointPool{baseURLs: bases, cooldown: cooldown, probe: probe, states: make([]endpointState, len(bases)), liveness: make([]livenessState, len(bases))}
	e.latencies, e.budget, e.slowProbeAfter = map[callKind]*latencies{}, initialBudget, probeTimeout
	e.speculativeBuckets = map[Bucket]bool{}
	e.feeds = map[*response]struct{}{}
	e.probeCtx, e.cancelProbes = context.WithCancel(context.Background())
	return e
}

// Health returns the state of each endpoint, in the order of [Config.Endpoints]. It sends no
// requests, and reflects only the client's earlier calls. For the health of the cluster, use
// [Client.Cluster].
func (c *Client) Health() []EndpointHealth {
	e := c.endpoints
	e.mu.Lock()
	defer e.mu.Unlock()
	out := make([]EndpointHealth, len(e.baseURLs))
	for i, s := range e.states {
		out[i] = EndpointHealth{URL: e.baseURLs[i], Failures: s.failures, RestsUntil: s.cooldownUntil}
	}
	return out
}

// mark returns, for each endpoint, whether it is among the given base URLs.
func (e *endpointPool) mark(bases []string) []bool {
	marked := make([]bool, len(e.baseURLs))
	for i, base := range e.baseURLs {
		marked[i] = slices.Contains(bases, base)
	}
	return marked
}

// pick returns an endpoint that the call has not tried, or false if there is none. It prefers the
// result of pickHealthy, with the same side effects, and otherwise takes the best of the unhealthy
// endpoints. The caller marks the endpoint in tried.
func (e *endpointPool) pick(now time.Time, tried []bool) (int, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if i, ok := e.pickHealthyLocked(now, tried); ok {
		return i, true
	}
	best := -1
	for k := range e.baseURLs {
		i := (e.next + k) % len(e.baseURLs)
		if !tried[i] && (best < 0 || e.states[i].isBetterThan(e.states[best])) {
			best = i
		}
	}
	return best, best >= 0
}

// isBetterThan ranks two unhealthy endpoints. A responsive endpoint is better than an unresponsive
// one, and otherwise the endpoint whose cooldown ends first is better.
func (s endpointState) isBetterThan(other endpointState) bool {
	if s.unresponsive != other.unresponsive {
		return other.unresponsive
	}
	return s.cooldownUntil.Before(other.cooldownUntil)
}

// pickHealthy returns the next healthy endpoint in round-robin order that the call has not tried,
// or false if there is none. It skips endpoints with many more outstanding requests than the
// others, or with late requests. It may start probes of suspect endpoints.
func (e *endpointPool) pickHealthy(now time.Time, tried []bool) (int, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.pickHealthyLocked(now, tried)
}

// firstHealthy returns the first of the given endpoints that is healthy and that the call has not tried,
// or false if there is none.
func (e *endpointPool) firstHealthy(now time.Time, order []int, tried []bool) (int, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, i := range order {
		if e.isCandidateLocked(i, now, tried) {
			return i, true
		}
	}
	return -1, false
}

// isCandidateLocked reports whether endpoint i is healthy and the call has not tried it. It starts
// probes if the endpoint is suspect and its cooldown has ended.
func (e *endpointPool) isCandidateLocked(i int, now time.Time, tried []bool) bool {
	switch s := &e.states[i]; {
	case tried[i] || s.cooldownUntil.After(now) || e.liveness[i].isSuspect():
		return false
	case !s.cooldownUntil.IsZero():
		return !e.startRecoveryLocked(i) // Probes test the endpoint, so that no call has to.
	}
	return true
}

// pickHealthyLocked implements pickHealthy. The caller must hold e.mu.
func (e *endpointPool) pickHealthyLocked(now time.Time, tried []bool) (int, bool) {
	fewest := math.MaxInt / 4
	for i := range e.baseURLs {
		if e.isCandidateLocked(i, now, tried) {
			fewest = min(fewest, e.liveness[i].load())
		}
	}
	for k := range e.baseURLs {
		i := (e.next + k) % len(e.baseURLs)
		// An endpoint with many more outstanding requests than the others may be unresponsive.
		// Avoid it until it responds.
		if !e.isCandidateLocked(i, now, tried) || e.liveness[i].load() > 2*fewest+1 {
			continue
		}
		e.next = (i + 1) % len(e.baseURLs)
		return i, true
	}
	return -1, false
}

// recordFailure counts a failure of endpoint i, and starts its cooldown.
func (e *endpointPool) recordFailure(i int, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.states[i].failures++
	e.states[i].suspect(now, e.cooldown)
}

// recordServerError starts a short cooldown of endpoint i. A node behind a network partition responds
// quickly, but may store a copy of each write that it fails, and turns that write into a retry.
func (e *endpointPool) recordServerError(i int, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.states[i].suspect(now, min(e.cooldown, serverErrorCooldown))
}

// recordSlowCall records that a hedged request overtook endpoint i, or that the caller's deadline
// expired first. It starts a cooldown after maxSlowCalls such calls.
func (e *endpointPool) recordSlowCall(i int, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := &e.states[i]
	if s.slowCalls++; s.slowCalls >= maxSlowCalls {
		s.slowCalls = 0
		s.suspect(now, e.cooldown)
	}
}

// recordResponse marks endpoint i as healthy, unless the request was sent before the endpoint became suspect.
func (e *endpointPool) recordResponse(i int, sentAt time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !sentAt.Before(e.states[i].suspectSince) {
		e.states[i] = endpointState{}
	}
	e.states[i].markResponsive()
	e.liveness[i].lastResponse, e.liveness[i].outstanding = time.Now(), 0
}
