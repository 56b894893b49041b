package admin

import (
	"context"
	"encoding/json"
	"net/http"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/server/web"
)

// applyThrottle returns rate, or the operator's limit if that is lower. Both are in objects per second.
func applyThrottle(p membership.Pace, rate float64) float64 {
	if p.Rate > 0 {
		return min(rate, p.Rate)
	}
	return rate
}

// paceRoutes are how operators hold copying up.
func (g *Group) paceRoutes(rt *web.Router) {
	pause := func(paused bool) func(*web.Context, *http.Request) *web.Error {
		return func(c *web.Context, r *http.Request) *web.Error {
			return g.steer(r.Context(), c, func(p *membership.Pace) { p.Paused = paused })
		}
	}
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/pause", Handler: pause(true),
		Op: web.OpCluster, Permission: web.AdminCluster})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/resume", Handler: pause(false),
		Op: web.OpCluster, Permission: web.AdminCluster})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/throttle", Handler: g.throttle,
		Op: web.OpCluster, Permission: web.AdminCluster})
}

// mostThrottle is far above what any disk takes.
const mostThrottle = 1e9

func (g *Group) throttle(c *web.Context, r *http.Request) *web.Error {
	body, e := readWanted(c, r)
	if e != nil {
		return e
	}
	var asked struct {
		Rate *float64 `json:"objects_per_second"`
	}
	if err := json.Unmarshal(body, &asked); err != nil || asked.Rate == nil || *asked.Rate != 0 && !(*asked.Rate >= 1 && *asked.Rate <= mostThrottle) {
		return web.BadRequest(web.BadBody, `the body must be a rate limit such as {"objects_per_second": 500}; use 1 to 1e9, or 0 for no limit`)
	}
	return g.steer(r.Context(), c, func(p *membership.Pace) { p.Rate = *asked.Rate })
}

func (g *Group) steer(ctx context.Context, c *web.Context, change func(*membership.Pace)) *web.Error {
	if _, e := g.changeable(); e != nil {
		return e
	}
	ctx, cancel := context.WithTimeout(ctx, agreeWithin)
	defer cancel()
	if err := g.cfg.Changes.Steer(ctx, change); err != nil {
		return web.TryLater(web.Unavailable, err.Error())
	}
	c.Send(http.StatusNoContent)
	return nil
}
