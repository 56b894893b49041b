package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"cartwheel/antientropy"
	"cartwheel/internal/server/web"
)

// scrubWithin is how long a member has to tell of its scrub, and to save a forced round before that.
const scrubWithin = 5 * time.Second

// MemberScrub is the state of one member's scrub.
type MemberScrub = antientropy.ScrubReport

// scrubRoutes show the scrubs of the members, and force a round.
func (g *Group) scrubRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/scrub", Handler: g.scrub,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/scrub", Handler: g.scrub,
		Op: web.OpCluster, Permission: web.AdminCluster})
}

func (g *Group) scrub(c *web.Context, r *http.Request) *web.Error {
	if g.cfg.Scrub == nil {
		return &web.Error{Status: http.StatusNotImplemented, Text: "this node does not support scrubbing\n"}
	}
	if g.cfg.Node.Ring() == nil {
		return web.NotReady()
	}
	ctx, cancel := context.WithTimeout(r.Context(), scrubWithin)
	defer cancel()
	members := g.cfg.Scrub(ctx, r.Method == http.MethodPost)
	slices.SortFunc(members, func(a, b MemberScrub) int { return cmp.Compare(a.Name, b.Name) })
	c.JSON(http.StatusOK, map[string]any{"members": members})
	return nil
}
