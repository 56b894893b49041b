package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"cartwheel/internal/repair/dataloss"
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
}

func (a *API) dataLossRoutes(r *routes) {
	r.add(http.MethodGet, "/cluster/data-loss", opCluster, anyToken, a.getDataLoss)
	r.add(http.MethodPost, "/cluster/data-loss/acknowledge", opCluster, adminCluster, a.acknowledgeDataLoss)
}

// dataLossReady fails until the node has joined the ring, because only then has it assessed its incidents.
func (a *API) dataLossReady() *failure {
	if a.cfg.DataLoss == nil {
		return &failure{status: http.StatusNotImplemented, text: "this node does not keep data loss reports\n"}
	}
	if a.cfg.Node.Ring() == nil {
		return notReady()
	}
	return nil
}

func (a *API) getDataLoss(x *exchange, _ *http.Request) *failure {
	if f := a.dataLossReady(); f != nil {
		return f
	}
	reports := []lossView{}
	for _, i := range a.cfg.DataLoss.Losses() {
		reports = append(reports, lossView{
			ID: i.ID, Time: i.Time, Member: i.Name, Cause: string(i.Cause), Certain: i.Risk.Severity == dataloss.Certain,
			What: i.String(), Acknowledged: !i.Unacknowledged(),
		})
	}
	x.json(http.StatusOK, map[string]any{"reports": reports})
	return nil
}

// acknowledgeDataLoss takes explicit IDs, so that an operator never acknowledges a loss that was found
// after the list was read.
func (a *API) acknowledgeDataLoss(x *exchange, r *http.Request) *failure {
	body, f := readWanted(x, r)
	if f != nil {
		return f
	}
	var request struct {
		IDs []string `json:"ids"`
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(&request); err != nil || d.More() || len(request.IDs) == 0 {
		return bad(badBody, `the body must name the reports to acknowledge, such as {"ids": ["3f2a9c01b7de"]}; GET /cluster/data-loss lists them`)
	}
	if f := a.dataLossReady(); f != nil {
		return f
	}
	err := a.cfg.DataLoss.Acknowledge(r.Context(), request.IDs)
	if _, unknown := errors.AsType[dataloss.UnknownIDError](err); unknown {
		return bad(badBody, err.Error())
	}
	if err != nil {
		return later(unavailable, "the acknowledgement is in effect, but this node could not save it yet: "+err.Error())
	}
	x.send(http.StatusNoContent)
	return nil
}
