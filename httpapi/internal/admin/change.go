package admin

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cluster/plan"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// addChangeRoutes adds the routes below /cluster/change, including those of the throttle.
func (g *Group) addChangeRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/change", Handler: g.getChange,
		Op: web.OpCluster, Permission: web.AnyToken, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change", Handler: g.postChange,
		Op: web.OpCluster, Permission: web.AdminCluster, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/cancel", Handler: g.cancelChange,
		Op: web.OpCluster, Permission: web.AdminCluster, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/replace", Handler: g.postReplace,
		V1Params: []string{"member", "with"},
		Op:       web.OpCluster, Permission: web.AdminCluster, Source: web.FromMetadata})
	g.addThrottleRoutes(rt)
}

// ringForChange returns the current ring, or an error if this node does not support membership changes.
func (g *Group) ringForChange() (*ring.Ring, *web.Error) {
	current := g.cfg.Node.Ring()
	if g.cfg.Changes == nil {
		return nil, &web.Error{Status: http.StatusNotImplemented, Text: "this node does not support membership changes"}
	}
	return current, nil
}

// isChangeInProgress reports whether a membership change is running, so that no other change can
// start. A change lasts until the leaving members have handed off their data.
func isChangeInProgress(r *ring.Ring) bool {
	return r.Stage() != ring.StageNone || slices.ContainsFunc(r.Members(), func(m ring.Member) bool { return m.Status != ring.StatusMember })
}

// stageOf returns the stage of the current membership change, as /cluster/change names it, or
// "none" if there is no change.
func stageOf(r *ring.Ring) string {
	left := func(m ring.Member) bool { return m.Status == ring.StatusLeft }
	switch {
	case r.Stage() != ring.StageNone:
		return string(r.Stage())
	case slices.ContainsFunc(r.Members(), left):
		return "handover"
	case !r.Settled():
		return "beginning"
	}
	return "none"
}

// memberStatus returns the status of a member, as /cluster names it. A member that has left the
// ring is reported as leaving until it has handed off its data, so that scripts do not stop it too
// early.
func memberStatus(m ring.Member) string {
	switch {
	case m.Dead:
		return "removed"
	case m.Status == ring.StatusLeft:
		return string(ring.StatusLeaving)
	}
	return string(m.Status)
}

// ChangeResponse is the response of GET /cluster/change.
type ChangeResponse struct {
	RingVersion uint64 `json:"ring_version"`
	Open        bool   `json:"open"`
	Stage       string `json:"stage"` // see stageOf
	Waits       string `json:"waits"` // what the change is waiting for, or ""

	Paused bool    `json:"paused"` // an operator has paused rebalancing
	Limit  float64 `json:"limit"`  // the operator's limit in objects per second and member, or 0

	MinBytes     int64   `json:"min_bytes_per_second,omitzero"` // the operator's minimum for each member
	CurrentLimit float64 `json:"current_limit,omitzero"`        // the objects per second that this node allows now, unless it is paused

	Joining []string `json:"joining"` // member names
	Leaving []string `json:"leaving"`

	Copies  int           `json:"copies"`            // the partition replicas to transfer in the stage "copying"
	Left    *int          `json:"left"`              // how many of Copies remain; null if unknown
	Rate    *float64      `json:"copies_per_second"` // the average since the stage started; null if unknown
	Seconds *float64      `json:"seconds_left"`      // the estimated rest of the stage; null if unknown
	Waiting []waitingNode `json:"waiting"`           // the nodes that are waiting to join

	Replacing []replacement `json:"replacing,omitempty"`

	Replication ring.Replication `json:"replication,omitzero"` // the cluster's new N, if it changes
}

// waitingNode is a node that has asked to join the cluster.
type waitingNode struct {
	Name     string `json:"name"`
	UUID     string `json:"uuid"`
	Zone     string `json:"zone"`
	Weight   int    `json:"weight"`
	HTTP     string `json:"http"`
	Replaces string `json:"replaces,omitempty"` // the name of the member that the node will replace
	Needs    string `json:"needs,omitempty"`    // see status.Progress.RequiredAction
}

// getChange serves the stage and the cluster-wide progress of the current membership change.
func (g *Group) getChange(c *web.Context, r *http.Request) *web.Error {
	current, e := g.ringForChange()
	if e != nil {
		return e
	}
	p := g.cfg.Collector.ClusterProgress(r.Context(), current)
	v := newChangeResponse(current, p, time.Now())
	v.CurrentLimit = applyThrottle(p.Pace, math.Round(g.cfg.Node.Repair().Rate))
	c.JSON(http.StatusOK, v)
	return nil
}

func newChangeResponse(r *ring.Ring, p status.Progress, now time.Time) ChangeResponse {
	v := ChangeResponse{RingVersion: r.Version(), Open: !r.Settled(), Stage: stageOf(r), Waits: p.Waits, Paused: p.Pace.Paused, Limit: p.Pace.Rate,
		MinBytes: p.Pace.MinBytes, Joining: []string{}, Leaving: []string{}, Waiting: []waitingNode{}}
	v.Replication, _ = r.NextReplication()
	for _, m := range r.Members() {
		if old := r.Predecessor(m); old != nil {
			pair := replacement{Node: m.Name, Replaces: old.Name, ReplacesUUID: old.UUID}
			if old.Name == old.UUID {
				pair.Replaces = m.Name
			}
			v.Replacing = append(v.Replacing, pair)
		}
		switch m.Status {
		case ring.StatusJoining:
			v.Joining = append(v.Joining, m.Name)
		case ring.StatusLeaving, ring.StatusLeft:
			v.Leaving = append(v.Leaving, m.Name)
		}
	}
	for _, m := range p.Waiting {
		w := waitingNode{Name: m.Name, UUID: m.UUID, Zone: m.Zone, Weight: m.Weight, HTTP: m.HTTP, Needs: p.RequiredAction(m.UUID)}
		if i, ok := r.Index(m.Tokens); ok {
			w.Replaces = r.Members()[i].Name
		}
		v.Waiting = append(v.Waiting, w)
	}
	if r.Stage() == ring.StageCopying {
		v.setProgress(countTransfers(r), p, now)
	}
	return v
}

// setProgress sets how many of the total transfers remain. If rebalancing is running, it also
// estimates the rate and the remaining time.
func (v *ChangeResponse) setProgress(total int, p status.Progress, now time.Time) {
	v.Copies = total
	if p.Left < 0 {
		return
	}
	left := min(p.Left, total)
	v.Left = &left
	if p.Pace.Paused {
		return
	}

	done := total - left
	if took := now.Sub(p.Since).Seconds(); !p.Since.IsZero() && took > 0 && done > 0 {
		v.Rate = new(float64(done) / took)
	}

	// Partitions are verified in bursts, when sessions end, so the keys give a better estimate.
	switch {
	case p.CopySeconds > 0:
		v.Seconds = new(math.Ceil(p.CopySeconds + verificationSeconds))
	case v.Rate != nil && done >= total/4:
		v.Seconds = new(math.Ceil(float64(left) / *v.Rate))
	}
}

// countTransfers returns how many partition replicas the change must synchronize: one for each new
// or remaining owner of every partition whose owners change.
func countTransfers(r *ring.Ring) (n int) {
	for p := range r.Partitions() {
		all, next := len(r.Owners(uint16(p), 0)), len(r.Also().Owners(uint16(p), 0))
		if all > next || all > r.EffectiveN(0) || r.Replication().PerZone != r.Also().Replication().PerZone {
			n += next
		}
	}
	return n
}

// consensusTimeout limits how long the members may take to agree on an operator's request.
const consensusTimeout = 20 * time.Second

// postChange starts a membership change and responds with its plan. If the request sets "plan", it
// only returns the plan. It responds with 409 if the plan has blockers and "force" is not set, or
// if another change is in progress and the request is not just a force-removal.
func (g *Group) postChange(c *web.Context, r *http.Request) *web.Error {
	req, e := readChangeRequest(c, r)
	if e != nil {
		return e
	}
	current, e := g.ringForChange()
	if e != nil {
		return e
	}
	doc := current.Document()
	progress := g.cfg.Collector.ClusterProgress(r.Context(), current)
	change, err := req.toChange(doc, progress.Waiting)
	if err != nil {
		return web.BadRequest(web.BadBody, err.Error())
	}
	c.SetAuditAction(describeChange(req, change, doc.Members))
	for _, m := range change.Join {
		if slices.Contains(progress.NameTaken, m.UUID) {
			return web.BadRequest(web.BadBody, "node "+m.Name+` has the same name as an existing member, so it can only join with "cartwheel cluster replace `+m.Name+`"`)
		}
	}
	var preview plan.Plan
	if !isChangeInProgress(current) {
		preview, err = plan.Compute(doc, change, g.planInputs(r.Context(), current, progress))
	} else if !change.MovesData() {
		// A force-removal is allowed during another change, which may be waiting for the dead
		// members.
		preview, err = plan.ComputeForceRemoval(doc, change.Dead, g.cfg.Properties.Set().Levels())
	} else {
		return web.NewError(http.StatusConflict, web.Unavailable, ErrChangeOpen.Error())
	}
	if err != nil {
		// The package name means nothing to an operator.
		return web.BadRequest(web.BadBody, strings.TrimPrefix(err.Error(), "ring: "))
	}
	if risk := g.cfg.Changes.RemovalRisk(current, change.Dead); risk != "" {
		preview.Blockers = append([]string{"data may be lost: " + risk}, preview.Blockers...)
	}
	if change.Replication != (ring.Replication{}) {
		effects := g.cfg.Properties.Set().EffectsOf(change.Replication)
		preview.Blockers = append(preview.Blockers, effects.Unreachable...)
		preview.Risks = slices.Concat(preview.Risks, effects.Warnings, replicationWarnings(doc, change.Replication))
	}
	preview.Risks = append(preview.Risks, g.changeWarnings(r.Context(), current, change, progress.Pace)...)
	if req.Plan {
		c.JSON(http.StatusOK, preview)
		return nil
	}
	if len(preview.Blockers) > 0 && !req.Force {
		return web.NewError(http.StatusConflict, web.Unavailable, strings.Join(preview.Blockers, "; ")+`; set "force": true to start the change anyway`)
	}
	if e := g.checkDisk(); e != nil {
		return e
	}
	ctx, cancel := context.WithTimeout(r.Context(), consensusTimeout)
	defer cancel()
	if err := g.cfg.Changes.Begin(ctx, change, req.Force); err != nil {
		return changeError(err)
	}
	c.JSON(http.StatusAccepted, preview)
	return nil
}

// cancelChange cancels the current membership change, unless reads already use the new owners.
func (g *Group) cancelChange(c *web.Context, r *http.Request) *web.Error {
	current, e := g.ringForChange()
	if e != nil {
		return e
	}
	if !isChangeInProgress(current) {
		return web.NewError(http.StatusConflict, web.Unavailable, "no membership change is in progress")
	}
	if _, possible := current.Document().Cancel(); !possible {
		return web.NewError(http.StatusConflict, web.Unavailable, ErrTooLate.Error())
	}
	if e := g.checkDisk(); e != nil {
		return e
	}
	ctx, cancel := context.WithTimeout(r.Context(), consensusTimeout)
	defer cancel()
	if err := g.cfg.Changes.Cancel(ctx); err != nil {
		return changeError(err)
	}
	c.Send(http.StatusNoContent)
	return nil
}

// changeError converts an error of [Changes] into a response error.
func changeError(err error) *web.Error {
	if _, atRisk := errors.AsType[DataAtRiskError](err); atRisk || errors.Is(err, ErrChangeOpen) || errors.Is(err, ErrTooLate) {
		return web.NewError(http.StatusConflict, web.Unavailable, err.Error())
	}
	return web.TryLater(web.Unavailable, err.Error())
}

// planInputs gathers the disk usage and the transfer rate from which a plan estimates its size and
// duration. It requests the members' status and samples the local store, so it may block for about
// two seconds. The waiting nodes have reported their free space in p.
func (g *Group) planInputs(ctx context.Context, current *ring.Ring, p status.Progress) plan.Measurements {
	known := plan.Measurements{Disks: map[string]plan.Disk{}, LocalNVals: g.cfg.Properties.Set().LocalNVals()}
	for uuid, available := range p.Room {
		known.Disks[uuid] = plan.Disk{Available: available}
	}
	for i, m := range g.cfg.Collector.Nodes(ctx, current).Nodes {
		if m.DiskUsed == nil {
			continue
		}
		d := plan.Disk{Used: int64(*m.DiskUsed), Available: -1}
		if free, diskReserve := m.DiskFree, m.DiskReserve; free != nil && diskReserve != nil {
			d.Available = int64(max(0, *free-*diskReserve))
		}
		if reserve := m.DiskRecoveryReserve; reserve != nil {
			d.Reserve = int64(*reserve)
		}
		known.Disks[current.Members()[i].UUID] = d
	}
	object, partition := estimateSizes(g.cfg.Changes, current.DefaultNVal())
	known.Rate, known.PartitionBytes = expectedCopyRate(g.cfg.Node.Repair(), p.Pace, object), partition
	known.FixedSeconds = agreementSeconds + verificationSeconds
	return known
}
