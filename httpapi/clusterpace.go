package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
)

// Pace is what operators allow all members to copy, for changes of the ring and to mend copies.
type Pace struct {
	Paused bool    // nothing
	Rate   float64 // objects per second of each member, once it is not paused; 0: no limit
}

// paceRoutes are how operators hold copying up.
func (a *API) paceRoutes(r *routes) {
	pause := func(paused bool) func(*exchange, *http.Request) *failure {
		return func(x *exchange, r *http.Request) *failure {
			return a.steer(r.Context(), x, func(p *Pace) { p.Paused = paused })
		}
	}
	r.add(http.MethodPost, "/cluster/change/pause", opCluster, adminCluster, pause(true))
	r.add(http.MethodPost, "/cluster/change/resume", opCluster, adminCluster, pause(false))
	r.add(http.MethodPost, "/cluster/change/throttle", opCluster, adminCluster, a.throttle)
}

// mostThrottle is far above what any disk takes.
const mostThrottle = 1e9

func (a *API) throttle(x *exchange, r *http.Request) *failure {
	body, f := readWanted(x, r)
	if f != nil {
		return f
	}
	var asked struct {
		Rate *float64 `json:"objects_per_second"`
	}
	if err := json.Unmarshal(body, &asked); err != nil || asked.Rate == nil || *asked.Rate != 0 && !(*asked.Rate >= 1 && *asked.Rate <= mostThrottle) {
		return bad(badBody, `the body must be a rate limit such as {"objects_per_second": 500}; use 1 to 1e9, or 0 for no limit`)
	}
	return a.steer(r.Context(), x, func(p *Pace) { p.Rate = *asked.Rate })
}

func (a *API) steer(ctx context.Context, x *exchange, change func(*Pace)) *failure {
	if _, f := a.changeable(); f != nil {
		return f
	}
	ctx, cancel := context.WithTimeout(ctx, agreeWithin)
	defer cancel()
	if err := a.cfg.Changes.Steer(ctx, change); err != nil {
		return later(unavailable, err.Error())
	}
	x.send(http.StatusNoContent)
	return nil
}
