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

// scrubTimeout limits how long a member may take to report on its scrub, including the time to
// persist a forced round.
const scrubTimeout = 5 * time.Second

// MemberScrub is the state of one member's scrub.
type MemberScrub = antientropy.ScrubReport

func (g *Group) addScrubRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/scrub", Handler: g.serveScrub,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/scrub", Handler: g.serveScrub,
		Op: web.OpCluster, Permission: web.AdminCluster})
}

// serveScrub serves the scrub status of all members. A POST first makes each member start a round.
func (g *Group) serveScrub(c *web.Context, r *http.Request) *web.Error {
	if g.cfg.Scrub == nil {
		return &web.Error{Status: http.StatusNotImplemented, Text: "this node does not support scrubbing\n"}
	}
	ctx, cancel := context.WithTimeout(r.Context(), scrubTimeout)
	defer cancel()
	members := g.cfg.Scrub(ctx, r.Method == http.MethodPost)
	slices.SortFunc(members, func(a, b MemberScrub) int { return cmp.Compare(a.Name, b.Name) })
	c.JSON(http.StatusOK, map[string]any{"members": members})
	return nil
}
