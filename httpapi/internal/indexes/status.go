package indexes

import (
	"fmt"
	"math"
	"net/http"
	"strings"

	"cartwheel/internal/server/web"
)

// indexState is the JSON form of a declared index.
type indexState struct {
	From        any         `json:"from"`
	State       string      `json:"state"` // "ready", "building" or "unknown"
	Done        float64     `json:"done"`  // from 0 to 1
	Unreachable []string    `json:"unreachable,omitempty"`
	Paused      []string    `json:"paused,omitempty"`
	Inherited   bool        `json:"inherited,omitempty"` // the bucket's type declares the index
	AlsoOwn     bool        `json:"also_own,omitempty"`  // the bucket declares the inherited index too
	Count       *indexCount `json:"count,omitempty"`
}

// indexCount is the JSON form of index.Count.
type indexCount struct {
	Values    int    `json:"values"`
	WithTerms int    `json:"with_terms"`
	Complete  bool   `json:"complete"`
	Problem   string `json:"problem,omitempty"`
}

// getStatus serves the declared indexes of a bucket, with the progress of their builds.
func (g *Group) getStatus(c *web.Context, r *http.Request) *web.Error {
	bucket, e := web.PathKey(c)
	if e == nil {
		e = g.cfg.Objects.CheckType(r, bucket)
	}
	switch {
	case e != nil:
		return e
	case g.cfg.Service == nil:
		return notSupportedError()
	}
	withCounts := false
	if query := r.URL.Query(); query.Has("count_terms") {
		if problem := setBool(&withCounts, "count_terms", query.Get("count_terms")); problem != "" {
			return web.BadRequest(web.BadParameter, problem)
		}
	}
	list, err := g.cfg.Service.Status(r.Context(), bucket.Type, bucket.Bucket, withCounts)
	if err != nil {
		return queryError("", err)
	}
	states := make(map[string]indexState, len(list))
	for _, s := range list {
		state := indexState{From: s.From(), State: "ready", Done: 1, Unreachable: s.Unreachable, Paused: s.Paused, Inherited: s.OfType,
			AlsoOwn: s.AlsoOwn, Count: (*indexCount)(s.Count)}
		if !s.Ready {
			state.State, state.Done = "building", math.Round(1000*s.Done)/1000
		}
		if s.Unknown {
			state.State = "unknown"
		}
		if len(s.Paused) > 0 {
			c.Warn(fmt.Sprintf("The build of the index %s waits for disk space on %+.200q. Enlarge the disks, or see docs/operate/disks.md#full-disks.",
				s.Field, strings.Join(s.Paused, ", ")))
		}
		states[s.Field] = state
	}
	c.JSON(http.StatusOK, map[string]any{"indexes": states})
	return nil
}
