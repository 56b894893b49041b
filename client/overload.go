package client

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"
)

// This file decides where and when a call continues after a refusal, which is a 503 with the code
// "overloaded". The cause may be one key or one kind of request, so calls that have not been refused
// ignore all of this. The Python and JavaScript packages have the same rules, which
// docs/develop/retries.md describes.

const (
	// headerRefused marks a request that the node has not started.
	headerRefused = "X-Cartwheel-Refused"
	// minRetryAfter also stands in for the Retry-After that a line of a batch lacks.
	minRetryAfter = time.Second
	// pausesPerTimeout shortens the pauses of a call with little time, so that it still reaches
	// the other endpoints.
	pausesPerTimeout = 4
)

// refusals describes the refusals that one call has received.
type refusals struct {
	count      int
	retryAfter time.Duration // of the latest refusal
}

func (r *refusals) add(retryAfter time.Duration) {
	r.count++
	r.retryAfter = max(retryAfter, minRetryAfter)
}

// pause returns the wait before the next attempt. isBusy describes the endpoint of that attempt,
// and random is in [0, 1).
func (r refusals) pause(isBusy bool, timeLeft time.Duration, random float64) time.Duration {
	pause := min(time.Duration(r.count-1)*backoffBase, r.retryAfter)
	if isBusy {
		pause = r.retryAfter
	}

	pause = max(min(pause, timeLeft/pausesPerTimeout), 0)
	return pause + time.Duration(random*float64(pause)/2)
}

// allowsAnotherRound reports whether the call has the time to observe Retry-After in full.
func (r refusals) allowsAnotherRound(timeLeft time.Duration) bool {
	return r.retryAfter <= timeLeft/pausesPerTimeout
}

func (r *response) isOverloaded() bool {
	return r.status == http.StatusServiceUnavailable && causeOfCode[r.header.Get(headerErrorCode)] == ErrOverloaded
}

// isRefusedWrite reports whether an overloaded node says that the attempt had no effect. A node can
// say so in any bucket type.
func (r *response) isRefusedWrite() bool { return r.isOverloaded() && r.outcome() == outcomeNotApplied }

func (r *response) retryAfter() time.Duration { return parseRetryAfter(r.header.Get("Retry-After")) }

// recordRefusal marks a node as busy, if it is one of the endpoints.
func (e *endpointPool) recordRefusal(baseURL string, retryAfter time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()

	for i, base := range e.baseURLs {
		if base == baseURL {
			e.liveness[i].busyUntil = time.Now().Add(max(retryAfter, minRetryAfter))
		}
	}
}

// pickAfterRefusal is like pick, but prefers an endpoint that is not busy. At least one endpoint
// must be untried.
func (e *endpointPool) pickAfterRefusal(now time.Time, tried []bool) (i int, isBusy bool) {
	triedOrBusy := slices.Clone(tried)
	e.mu.Lock()
	for i := range triedOrBusy {
		triedOrBusy[i] = tried[i] || e.liveness[i].busyUntil.After(now)
	}
	e.mu.Unlock()

	if i, ok := e.pickHealthy(now, triedOrBusy); ok {
		return i, false
	}

	i, _ = e.pick(now, tried)
	return i, triedOrBusy[i]
}

// awaitEndpoint chooses an untried endpoint, of which there must be one. If the call has been
// refused, it then blocks for the pause, or until ctx is done.
func (c *Client) awaitEndpoint(ctx context.Context, cl *call, tried []bool) int {
	if cl.refusals.count == 0 {
		i, _ := c.endpoints.pick(time.Now(), tried)
		return i
	}

	i, isBusy := c.endpoints.pickAfterRefusal(time.Now(), tried)
	select {
	case <-time.After(cl.refusals.pause(isBusy, c.timeLeft(ctx, cl), rand.Float64())):
	case <-ctx.Done(): // The attempt returns the context's error.
	}
	return i
}

// timeLeft returns the timeout of an attempt, or the time until the deadline if that is shorter.
func (c *Client) timeLeft(ctx context.Context, cl *call) time.Duration {
	timeout := cmp.Or(cl.timeout, c.cfg.Timeout, defaultTimeout)
	if deadline, ok := ctx.Deadline(); ok {
		return min(timeout, time.Until(deadline))
	}
	return timeout
}
