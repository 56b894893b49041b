package admin

import (
	"context"
	"net/http"

	"cartwheel/internal/repair/reap"
	"cartwheel/internal/server/web"
)

// Reaper knows the records of keys that have ended; *reap.Reaper is one.
type Reaper interface {
	// Status tells of this node. It never blocks.
	Status() reap.Status
	// Survey asks all members, for some seconds at most. It needs a ring.
	Survey(context.Context) reap.Survey
}

// getTombstones says how many tombstones the cluster has, and why they are still there.
func (g *Group) getTombstones(c *web.Context, r *http.Request) *web.Error {
	if g.cfg.Reaper == nil || g.cfg.Node.Ring() == nil {
		return web.TryLater(web.Unavailable, "this node has not joined a cluster yet")
	}
	c.JSON(http.StatusOK, g.cfg.Reaper.Survey(r.Context()))
	return nil
}
