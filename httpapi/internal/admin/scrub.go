package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"cartwheel/internal/server/web"
)

// scrubWithin is how long a member has to tell of its scrub, and to save a forced round before that.
const scrubWithin = 5 * time.Second

// MemberScrub is what a member tells of its scrub. docs/reference/admin-api.md explains the fields.
type MemberScrub struct {
	Name       string     `json:"name"`
	Error      string     `json:"error,omitempty"`
	Partitions int        `json:"partitions"`
	Round      ScrubRound `json:"round,omitzero"`
	Last       ScrubRound `json:"last,omitzero"`
	Repairing  int        `json:"repairing"`
	Unrepaired int        `json:"unrepaired"`
	DataLoss   int        `json:"data_loss"`
}

// ScrubRound is one reading of all that a member stores.
type ScrubRound struct {
	Began          time.Time `json:"began"`
	Ended          time.Time `json:"ended,omitzero"`
	Forced         bool      `json:"forced"`
	Done           int       `json:"done"`
	Records        int64     `json:"records"`
	DamagedRecords int       `json:"damaged_records"`
	DamagedTables  int       `json:"damaged_tables"`
	TablesLeft     int       `json:"tables_left"`
}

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
