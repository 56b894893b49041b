package httpapi

import (
	"context"
	"net/http"

	"cartwheel/internal/repair/reap"
)

// Reaper knows the records of keys that have ended; *reap.Reaper is one.
type Reaper interface {
	// Status tells of this node. It never blocks.
	Status() reap.Status
	// Survey asks all members, for some seconds at most. It needs a ring.
	Survey(context.Context) reap.Survey
}

// getTombstones says how many tombstones the cluster has, and why they are still there.
func (a *API) getTombstones(x *exchange, r *http.Request) *failure {
	if a.cfg.Reaper == nil || a.cfg.Node.Ring() == nil {
		return later(unavailable, "this node has not joined a cluster yet")
	}
	x.json(http.StatusOK, a.cfg.Reaper.Survey(r.Context()))
	return nil
}
