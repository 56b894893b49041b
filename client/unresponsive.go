package client

import (
	"context"
	"slices"
	"time"
)

// This file keeps calls away from an unresponsive endpoint while another endpoint responds, and has
// probes find out when the endpoint returns. The Python and JavaScript packages have the same
// rules, which docs/develop/clients.md#failover describes.

// responds reports whether a call can expect a response, which may be an error status.
func (s endpointState) responds() bool { return !s.unresponsive && !s.isUnreachable }

func (s *endpointState) markResponsive() {
	s.unresponsive = false
	s.hasLostRequest = false
	s.isUnreachable = false
}

// isSkippedLocked reports whether no call may wait for endpoint i. A closed pool skips nothing,
// because no probe would notice that the endpoint has returned.
func (e *endpointPool) isSkippedLocked(i int) bool {
	return e.states[i].unresponsive && e.probeCtx.Err() == nil && slices.ContainsFunc(e.states, endpointState.responds)
}

// exclude marks the endpoints that a call has tried or must skip. The result may be tried itself.
// isOutdated means that the cooldown of a skipped endpoint has ended, as it has in an idle client.
//
// A retry probes the unresponsive endpoints at once, because only they may be able to serve the
// call. So does any call while no endpoint responds.
func (e *endpointPool) exclude(tried []bool, isRetry bool) (excluded []bool, isOutdated bool) {
	e.mu.Lock()
	defer e.mu.Unlock()

	excluded = tried
	for i, state := range e.states {
		if !state.unresponsive || tried[i] || len(tried) == 1 {
			continue
		}

		isSkipped := e.isSkippedLocked(i)
		if isRetry || !isSkipped {
			e.startProbeLocked(i)
		}
		if !isSkipped {
			continue
		}

		excluded = slices.Clone(excluded)
		excluded[i] = true
		if !state.cooldownUntil.After(time.Now()) {
			isOutdated = true
			e.startRecoveryLocked(i)
		}
	}
	return excluded, isOutdated
}

// excludeForAttempt is like exclude. If outdated knowledge leaves the call no endpoint, it blocks
// for the shortest backoff, in which a node that has returned can respond to its probe.
func (e *endpointPool) excludeForAttempt(ctx context.Context, tried []bool, isRetry bool) []bool {
	excluded, isOutdated := e.exclude(tried, isRetry)
	switch {
	case slices.Contains(excluded, false):
	case !isRetry:
		return tried // The last endpoint that call.avoid allows has only just become unresponsive.
	case isOutdated && sleepBackoff(ctx, 0) == nil:
		excluded, _ = e.exclude(tried, isRetry)
	}
	return excluded
}

// sendProbe probes endpoint i, and records whether the endpoint is responsive. A probe that fails
// quickly changes nothing, because a router may report a dead host only now and then.
func (e *endpointPool) sendProbe(i int) (status int, timedOut bool) {
	sentAt := time.Now()
	status, timedOut = e.probe(e.probeCtx, e.baseURLs[i])

	e.mu.Lock()
	defer e.mu.Unlock()

	state := &e.states[i]
	isSilent := timedOut && !e.liveness[i].lastResponse.After(sentAt)
	switch {
	case status != 0:
		state.markResponsive()
	case isSilent && !state.unresponsive:
		state.unresponsive = true
		if e.onUnresponsive != nil {
			e.onUnresponsive()
		}
	}

	e.abortFeedsLocked()
	return status, timedOut
}

// probeAll probes every endpoint in the background. A ring-aware client rarely uses its endpoints,
// and cannot tell which of them leads to a member that has failed.
func (e *endpointPool) probeAll() {
	if !e.watchRequests || len(e.baseURLs) == 1 {
		return
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range e.baseURLs {
		e.startProbeLocked(i)
	}
}

// recordLostRequest records that endpoint i has not responded to a request. If the request was sent,
// only its connection may have broken, so it takes a second loss to make the endpoint unreachable.
func (e *endpointPool) recordLostRequest(i int, wasSent bool) {
	e.mu.Lock()
	defer e.mu.Unlock()

	state := &e.states[i]
	state.isUnreachable = state.hasLostRequest || !wasSent
	state.hasLostRequest = true
}

// watchFeed has the stream of resp canceled when its endpoint must be skipped. It may be called
// more than once, and the caller must call unwatchFeed. A quiet feed causes no probes itself.
func (e *endpointPool) watchFeed(resp *response) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.feeds[resp] = struct{}{}
}

func (e *endpointPool) unwatchFeed(resp *response) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.feeds, resp)
}

func (e *endpointPool) abortFeedsLocked() {
	for resp := range e.feeds {
		if body, ok := resp.stream.(*streamBody); ok && e.isSkippedLocked(resp.endpointIndex) {
			body.abortAsSilent()
		}
	}
}
