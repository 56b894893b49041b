package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"
)

// attemptResult is the response or the error of one request to one endpoint.
type attemptResult struct {
	endpoint int
	sentAt   time.Time
	resp     *response
	err      error
	// followsAbandoned means that this was a speculative retry, and that the first request may have reached a node.
	followsAbandoned bool
}

// isFinal reports whether the result is a response that another endpoint could not improve on.
func (o attemptResult) isFinal() bool {
	return o.err == nil && o.resp.status != http.StatusServiceUnavailable
}

// isPermanentError reports whether the call would fail in the same way at every endpoint.
func (o attemptResult) isPermanentError() bool {
	return errors.Is(o.err, errResponseTooLarge) || errors.Is(o.err, ErrBadRequest)
}

// runAttempt sends a call to endpoint i. If the call allows it and that endpoint is slow,
// runAttempt also sends the call to a second endpoint, and marks the second endpoint in tried.
func (c *Client) runAttempt(ctx context.Context, cl call, i int, tried []bool) attemptResult {
	switch {
	case len(tried) < 2:
	case cl.hedge && c.cfg.HedgeAfter > 0:
		return c.tryHedged(ctx, cl, i, tried)
	case !cl.isRetry && cl.isMeasured() && c.endpoints.allowsSpeculation(&cl):
		return c.trySpeculatively(ctx, cl, i, tried)
	}
	return c.tryEndpoint(ctx, cl, i, tried)
}

// tryEndpoint sends a call to endpoint i without hedging. tried marks the endpoints that the call
// has used. If none is left, the request keeps waiting for an unresponsive endpoint, unless
// another endpoint responds or Config.GiveUpSilent is set.
func (c *Client) tryEndpoint(ctx context.Context, cl call, i int, tried []bool) attemptResult {
	sentAt := time.Now()
	cl.noFailover = cl.noFailover || !cl.toOwner && !slices.Contains(tried, false)
	resp, err := c.sendWatched(ctx, i, cl)
	if err != nil {
		err = c.names.explain(i, err)
	} else {
		resp.pool, resp.endpointIndex = c.endpoints, i
		if cl.object && !resp.isError() {
			c.endpoints.recordReceipt(cl.routing.key, resp.header.Get("X-Cartwheel-Receipt"))
		}
	}
	result := attemptResult{endpoint: i, sentAt: sentAt, resp: resp, err: err}
	if cl.isMeasured() && result.isMeasurable() {
		c.endpoints.recordLatency(cl.kind(), i, sentAt)
	}
	return result
}

// tryHedged sends a call to endpoint i, and after Config.HedgeAfter also to a second healthy
// endpoint, which it marks in tried. It returns the first final result, or the more useful result
// if neither is final. It cancels the other request, and waits for that request to return.
//
// An endpoint that failed or was overtaken is recorded in the pool, but the caller must record the
// returned result.
func (c *Client) tryHedged(ctx context.Context, cl call, i int, tried []bool) attemptResult {
	hedgeCtx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel() // runs before wg.Wait
	results := make(chan attemptResult, 2)
	start := func(i int) {
		tried := slices.Clone(tried)
		wg.Go(func() { results <- c.tryEndpoint(hedgeCtx, cl, i, tried) })
	}
	start(i)
	hedgeTimer := time.NewTimer(c.cfg.HedgeAfter)
	defer hedgeTimer.Stop()
	select {
	case o := <-results:
		return o
	case <-hedgeTimer.C:
	}
	second, ok := c.endpoints.pickHealthy(time.Now(), tried)
	if !ok {
		return <-results
	}
	tried[second] = true
	start(second)
	winner := <-results
	if winner.isFinal() {
		if winner.endpoint == second {
			c.endpoints.recordSlowCall(i, time.Now())
		}
		return winner
	}
	loser := winner
	winner = <-results
	if winner.err != nil && (loser.err == nil || loser.isPermanentError()) {
		loser, winner = winner, loser // a 503 or a permanent error is more informative than a broken connection
	}
	c.recordResult(ctx, loser)
	return winner
}

// recordResult updates the endpoint's health with the result of an attempt. A request that the
// caller's context interrupted does not count as a failure, but triggers a probe.
func (c *Client) recordResult(ctx context.Context, o attemptResult) {
	switch {
	case o.err == nil && o.resp.isNotReady():
		c.endpoints.recordFailure(o.endpoint, time.Now())
	case o.err == nil:
		c.endpoints.recordResponse(o.endpoint, o.sentAt)
		if o.resp.isOverloaded() {
			c.endpoints.recordRefusal(o.resp.endpoint, o.resp.retryAfter())
		} else if o.resp.status >= http.StatusInternalServerError {
			c.endpoints.recordServerError(o.endpoint, time.Now())
		}
	case o.isPermanentError():
	case ctx.Err() == nil:
		c.endpoints.recordFailure(o.endpoint, time.Now())
		c.endpoints.recordLostRequest(o.endpoint, !neverSent(o.err))
	case !errors.As(o.err, new(notSentError)):
		c.endpoints.recordAbandoned(o.endpoint, o.sentAt)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.endpoints.recordSlowCall(o.endpoint, time.Now())
		}
	}
}
