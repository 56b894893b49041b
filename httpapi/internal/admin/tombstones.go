package admin

import (
	"context"
	"net/http"

	"cartwheel/internal/repair/reap"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// Reaper reports on tombstones and expired values. *reap.Reaper implements it.
type Reaper interface {
	// Status returns the reaping status of this node. It never blocks.
	Status() reap.Status
	// Survey collects the reaping status of all members, and blocks for a few seconds at most. The
	// node must have a ring.
	Survey(context.Context) reap.Survey
	// BucketEpochs returns the reap epochs for the bucket of a key. It never blocks.
	BucketEpochs(ring.Key) reap.BucketEpochs
}

// getTombstones serves the number of tombstones in the cluster, and the reasons why they have not
// been reaped yet.
func (g *Group) getTombstones(c *web.Context, r *http.Request) *web.Error {
	if g.cfg.Reaper == nil {
		return web.TryLater(web.Unavailable, "this node does not reap tombstones")
	}
	c.JSON(http.StatusOK, g.cfg.Reaper.Survey(r.Context()))
	return nil
}

// getReaping serves the reap epochs for the bucket that the query parameters bucket and optionally type name.
func (g *Group) getReaping(c *web.Context, r *http.Request) *web.Error {
	if g.cfg.Reaper == nil {
		return web.TryLater(web.Unavailable, "this node does not reap tombstones")
	}

	key, _ := web.QueryKey(r) // The error says that there is no key, which this route does not need.
	if key.Bucket == "" {
		return web.BadRequest(web.BadParameter, "the bucket is required: use ?bucket=BUCKET")
	}
	c.JSON(http.StatusOK, g.cfg.Reaper.BucketEpochs(key))
	return nil
}
