package admin

import (
	"context"
	"encoding/json"
	"net/http"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/server/web"
)

// applyThrottle returns rate, or the operator's limit if that is lower. Both are in objects per second.
func applyThrottle(p membership.Throttle, rate float64) float64 {
	if p.Rate > 0 {
		return min(rate, p.Rate)
	}
	return rate
}

// addThrottleRoutes adds the routes that pause, resume and throttle rebalancing and repair.
func (g *Group) addThrottleRoutes(rt *web.Router) {
	pause := func(paused bool) func(*web.Context, *http.Request) *web.Error {
		return func(c *web.Context, r *http.Request) *web.Error {
			return g.updateThrottle(r.Context(), c, func(p *membership.Throttle) { p.Paused = paused })
		}
	}
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/pause", Handler: pause(true),
		Op: web.OpCluster, Permission: web.AdminCluster, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/resume", Handler: pause(false),
		Op: web.OpCluster, Permission: web.AdminCluster, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/throttle", Handler: g.postThrottle,
		Op: web.OpCluster, Permission: web.AdminCluster, Source: web.FromMetadata})
}

// maxThrottleRate is the highest accepted limit in objects per second. It is far above the speed of
// any disk.
const maxThrottleRate = 1e9

// postThrottle sets the cluster-wide rate limit for rebalancing and repair, in objects per second.
// It can set a minimum in bytes per second instead. Each setting replaces the other, and a limit of 0
// removes both.
func (g *Group) postThrottle(c *web.Context, r *http.Request) *web.Error {
	body, e := readAdminBody(c, r)
	if e != nil {
		return e
	}
	var req struct {
		Rate     *float64 `json:"objects_per_second"`
		MinBytes *int64   `json:"min_bytes_per_second"`
	}
	err := json.Unmarshal(body, &req)
	if req.MinBytes != nil {
		if err != nil || req.Rate != nil || *req.MinBytes < 1<<20 {
			return web.BadRequest(web.BadBody, "min_bytes_per_second must be a whole number of at least 1048576, and cannot be combined with objects_per_second")
		}
		return g.updateThrottle(r.Context(), c, func(p *membership.Throttle) { p.Rate, p.MinBytes = 0, *req.MinBytes })
	}
	if err != nil || req.Rate == nil || *req.Rate != 0 && !(*req.Rate >= 1 && *req.Rate <= maxThrottleRate) {
		return web.BadRequest(web.BadBody, `the body must be a rate limit such as {"objects_per_second": 500}; use 1 to 1e9, or 0 for no limit`)
	}
	return g.updateThrottle(r.Context(), c, func(p *membership.Throttle) { p.Rate, p.MinBytes = *req.Rate, 0 })
}

// updateThrottle applies change to the cluster's throttle setting, and responds with 204.
func (g *Group) updateThrottle(ctx context.Context, c *web.Context, change func(*membership.Throttle)) *web.Error {
	if _, e := g.ringForChange(); e != nil {
		return e
	}
	if e := g.checkDisk(); e != nil {
		return e
	}
	ctx, cancel := context.WithTimeout(ctx, consensusTimeout)
	defer cancel()
	if err := g.cfg.Changes.Steer(ctx, change); err != nil {
		return web.TryLater(web.Unavailable, err.Error())
	}
	c.Send(http.StatusNoContent)
	return nil
}
