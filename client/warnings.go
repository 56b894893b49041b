package client

import (
	"context"
	"net/http"
	"time"
)

const (
	headerWarning  = "X-Cartwheel-Warning"
	headerIsolated = "X-Cartwheel-Isolated"
)

// reportWarning passes the warning of a call's final response to Config.OnWarning.
func (c *Client) reportWarning(resp *response) {
	if text := resp.header.Get(headerWarning); text != "" && c.cfg.OnWarning != nil {
		c.cfg.OnWarning(text)
	}
}

// isIsolated reports whether the response rests on the metadata of a node that does not reach a majority of the members.
func (r *response) isIsolated() bool { return r.header.Get(headerIsolated) != "" }

// preferMajority returns resp, unless resp comes from an isolated node and another healthy endpoint knows better. It sends
// at most retries requests. Every request about metadata can be repeated, except one that has started a membership change.
func (c *Client) preferMajority(ctx context.Context, cl call, resp *response, tried []bool, retries int) *response {
	if !resp.isIsolated() || resp.status == http.StatusAccepted || cl.stream {
		return resp
	}
	for range retries {
		i, ok := c.endpoints.pickHealthy(time.Now(), tried)
		if !ok {
			break
		}
		// The endpoint is marked only afterwards, so that the attempt gives up on it if it is unresponsive.
		result := c.tryEndpoint(ctx, cl, i, tried)
		tried[i] = true
		c.recordResult(ctx, result)
		if result.isFinal() && !result.resp.isIsolated() && (result.resp.status < http.StatusBadRequest || resp.status >= http.StatusBadRequest) {
			return result.resp
		}
	}
	return resp
}
