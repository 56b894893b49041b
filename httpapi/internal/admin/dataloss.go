package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"cartwheel/internal/data/scan"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// DataLoss is the cluster's record of data loss; *dataloss.Tracker implements it.
type DataLoss interface {
	// Losses returns all recorded data loss, oldest first. It never blocks.
	Losses() []dataloss.Incident
	// Acknowledge marks data loss as acknowledged. It returns a [dataloss.UnknownIDError] if an ID is unknown.
	Acknowledge(ctx context.Context, ids []string) error
}

// lossView is one report in the response of /cluster/data-loss.
type lossView struct {
	ID           string    `json:"id"`
	Time         time.Time `json:"time"`
	Member       string    `json:"member"`
	Cause        string    `json:"cause"`
	Certain      bool      `json:"certain"`
	What         string    `json:"what"`
	Acknowledged bool      `json:"acknowledged"`
	Keys         []string  `json:"keys,omitempty"`      // paths of the HTTP API
	MoreKeys     bool      `json:"more_keys,omitempty"` // the list is too long, or the caller may not read some of the keys
}

func (g *Group) addDataLossRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/data-loss", Handler: g.getDataLoss,
		Op: web.OpCluster, Permission: web.AnyToken, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/data-loss/acknowledge", Handler: g.acknowledgeDataLoss,
		Op: web.OpCluster, Permission: web.AdminCluster, Source: web.FromMetadata})
}

// checkDataLossSupport fails with 501 if the node keeps no data loss reports.
func (g *Group) checkDataLossSupport() *web.Error {
	if g.cfg.DataLoss == nil {
		return &web.Error{Status: http.StatusNotImplemented, Text: "this node does not keep data loss reports\n"}
	}
	return nil
}

// getDataLoss serves the data loss reports, including those that have been acknowledged.
func (g *Group) getDataLoss(c *web.Context, _ *http.Request) *web.Error {
	if e := g.checkDataLossSupport(); e != nil {
		return e
	}
	reports, token := []lossView{}, c.RestrictedToken()
	for _, i := range g.cfg.DataLoss.Losses() {
		v := lossView{
			ID: i.ID, Time: i.Time, Member: i.Name, Cause: string(i.Cause), Certain: i.Risk.Severity == dataloss.Certain,
			What: i.String(), Acknowledged: !i.Unacknowledged(),
		}
		for _, name := range i.Keys {
			if k, err := ring.ParseName(string(name)); err == nil && (token == nil || token.Allows(auth.Read, k.Type, k.Bucket)) {
				v.Keys = append(v.Keys, scan.PathOf(string(name)))
			}
		}
		v.MoreKeys = i.MoreKeys || len(v.Keys) < len(i.Keys)
		reports = append(reports, v)
	}
	c.JSON(http.StatusOK, map[string]any{"reports": reports})
	return nil
}

// acknowledgeDataLoss marks the data loss reports that the request body names as acknowledged. It
// requires explicit IDs, so that an operator never acknowledges a loss that was found after the
// list was read.
func (g *Group) acknowledgeDataLoss(c *web.Context, r *http.Request) *web.Error {
	body, e := readAdminBody(c, r)
	if e != nil {
		return e
	}
	var request struct {
		IDs []string `json:"ids"`
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(&request); err != nil || d.More() || len(request.IDs) == 0 {
		return web.Errorf(http.StatusBadRequest, web.BadBody, `the body must name the reports to acknowledge, such as {"ids": ["3f2a9c01b7de"]}; `+
			"GET %s lists them", web.Path("/cluster/data-loss"))
	}
	if e := g.checkDataLossSupport(); e != nil {
		return e
	}
	if e := g.checkDisk(); e != nil {
		return e
	}
	err := g.cfg.DataLoss.Acknowledge(r.Context(), request.IDs)
	if _, unknown := errors.AsType[dataloss.UnknownIDError](err); unknown {
		return web.BadRequest(web.BadBody, err.Error())
	}
	if err != nil {
		return web.TryLater(web.Unavailable, "the acknowledgement is in effect, but this node could not save it yet: "+err.Error())
	}
	c.Send(http.StatusNoContent)
	return nil
}
