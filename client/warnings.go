package client

import (
	"context"
	"log/slog"
	"net/http"
	"time"
)

const (
	headerWarning  = "X-Cartwheel-Warning"
	headerIsolated = "X-Cartwheel-Isolated"
)

// reportWarning passes the warning of a call's final response to Config.OnWarning.
func (c *Client) reportWarning(resp *response) { c.warn(resp.header.Get(headerWarning)) }

// warn passes a warning to Config.OnWarning or logs it, unless the text is empty.
func (c *Client) warn(text string) {
	switch text = withoutListWarnings(text); {
	case text == "":
	case c.cfg.OnWarning != nil:
		c.cfg.OnWarning(text)
	default:
		slog.Warn("cartwheel: " + text)
	}
}

// isIsolated reports whether the response rests on the metadata of a node that does not reach a majority of the members.
func (r *response) isIsolated() bool { return r.header.Get(headerIsolated) != "" }

// preferMajority returns resp, unless resp comes from an isolated node and another healthy endpoint knows better. It sends
// at most retries requests. Every request about metadata can be repeated, except one that has started a membership change.
// It returns an *IndeterminateError instead of a refusal if one of its own requests may have executed a write.
func (c *Client) preferMajority(ctx context.Context, cl call, resp *response, tried []bool, retries int) (*response, error) {
	var unsettled error // the failure of a request that may have been executed
	for ; retries > 0 && resp.isIsolated() && resp.status != http.StatusAccepted && !cl.stream; retries-- {
		i, ok := c.endpoints.pickHealthy(time.Now(), tried)
		if !ok {
			break
		}
		// The endpoint is marked only afterwards, so that the attempt gives up on it if it is unresponsive.
		result := c.tryEndpoint(ctx, cl, i, tried)
		tried[i] = true
		c.recordResult(ctx, result)
		switch other := result.resp; {
		case result.err != nil:
			if !neverSent(result.err) {
				unsettled = result.err
			}
		case !result.isFinal():
			if !other.isNotReady() {
				unsettled = other.statusError()
			}
		case resp.isError() && !other.isError(), resp.isError() == other.isError() && !other.isIsolated():
			resp = other
		}
	}
	if cl.write && unsettled != nil && resp.isError() {
		return nil, cl.indeterminateError(unsettled)
	}
	return resp, nil
}

func (r *response) isError() bool { return r.status >= http.StatusBadRequest }
