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

// changeRoutes are how operators change the members, and see how far that is.
func (g *Group) changeRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/change", Handler: g.getChange,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change", Handler: g.postChange,
		Op: web.OpCluster, Permission: web.AdminCluster})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/cancel", Handler: g.cancelChange,
		Op: web.OpCluster, Permission: web.AdminCluster})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/cluster/change/replace", Handler: g.postReplace,
		Op: web.OpCluster, Permission: web.AdminCluster})
	g.paceRoutes(rt)
}

// changeable returns the present ring, or why this node cannot change its members.
func (g *Group) changeable() (*ring.Ring, *web.Error) {
	present := g.cfg.Node.Ring()
	if present == nil {
		return nil, web.NotReady()
	}
	if g.cfg.Changes == nil {
		return nil, &web.Error{Status: http.StatusNotImplemented, Text: "this node does not support membership changes"}
	}
	return present, nil
}

// open reports whether a change of the members is under way, so that no other one can begin. It goes on until those who
// leave have handed over what they have.
func open(r *ring.Ring) bool {
	return r.Stage() != ring.StageNone || slices.ContainsFunc(r.Members(), func(m ring.Member) bool { return m.Status != ring.StatusMember })
}

// stageOf returns what /cluster/change calls the stage.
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

// statusOf returns what /cluster calls a member's status. Who has left is leaving until it has handed over what it has:
// whoever waits for its end must not stop it before.
func statusOf(m ring.Member) string {
	switch {
	case m.Dead:
		return "removed"
	case m.Status == ring.StatusLeft:
		return string(ring.StatusLeaving)
	}
	return string(m.Status)
}

// ChangeResponse is the answer of /cluster/change.
type ChangeResponse struct {
	RingVersion uint64 `json:"ring_version"`
	Open        bool   `json:"open"`
	Stage       string `json:"stage"` // see stageOf
	Waits       string `json:"waits"` // for what it waits, "" for nothing; the members act on the same sentence

	Paused bool    `json:"paused"` // by an operator: members copy nothing
	Limit  float64 `json:"limit"`  // objects per second that each member copies at most; 0: an operator has set none

	Joining []string `json:"joining"` // names
	Leaving []string `json:"leaving"`

	Copies  int      `json:"copies"`            // of partitions that the next owners need, while they copy
	Left    *int     `json:"left"`              // of them; null: not known
	Rate    *float64 `json:"copies_per_second"` // since the copying began; null: not known, as the next
	Seconds *float64 `json:"seconds_left"`      // at that rate
	Waiting []waiter `json:"waiting"`           // nodes that wait to join

	Replacing []replacement `json:"replacing,omitempty"`
}

// waiter is a node that wants to be a member.
type waiter struct {
	Name     string `json:"name"`
	UUID     string `json:"uuid"`
	Zone     string `json:"zone"`
	Weight   int    `json:"weight"`
	HTTP     string `json:"http"`
	Replaces string `json:"replaces,omitempty"` // name of the member whose place it takes
	Needs    string `json:"needs,omitempty"`    // see status.Progress.RequiredAction
}

func (g *Group) getChange(c *web.Context, r *http.Request) *web.Error {
	present, e := g.changeable()
	if e != nil {
		return e
	}
	c.JSON(http.StatusOK, viewOfChange(present, g.cfg.Collector.ClusterProgress(r.Context(), present), time.Now()))
	return nil
}

func viewOfChange(r *ring.Ring, p status.Progress, now time.Time) ChangeResponse {
	v := ChangeResponse{RingVersion: r.Version(), Open: !r.Settled(), Stage: stageOf(r), Waits: p.Waits, Paused: p.Pace.Paused, Limit: p.Pace.Rate,
		Joining: []string{}, Leaving: []string{}, Waiting: []waiter{}}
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
		w := waiter{Name: m.Name, UUID: m.UUID, Zone: m.Zone, Weight: m.Weight, HTTP: m.HTTP, Needs: p.RequiredAction(m.UUID)}
		if i, ok := r.Index(m.Tokens); ok {
			w.Replaces = r.Members()[i].Name
		}
		v.Waiting = append(v.Waiting, w)
	}
	if r.Stage() == ring.StageCopying {
		v.progress(copies(r), p, now)
	}
	return v
}

// progress says how far the copying is, and when it ends if it goes on so.
func (v *ChangeResponse) progress(all int, p status.Progress, now time.Time) {
	v.Copies = all
	if p.Left < 0 {
		return
	}
	left := min(p.Left, all)
	v.Left = &left
	if took := now.Sub(p.Since).Seconds(); !p.Since.IsZero() && took > 0 && left < all && !p.Pace.Paused {
		rate := float64(all-left) / took
		seconds := math.Ceil(float64(left) / rate)
		v.Rate, v.Seconds = &rate, &seconds
	}
}

// copies counts the copies that the next owners have to compare with those of the present ones: all of the partitions
// whose owners change.
func copies(r *ring.Ring) (n int) {
	for p := range r.Partitions() {
		all, next := len(r.Owners(uint16(p), 0)), len(r.Also().Owners(uint16(p), 0))
		if all > next || all > r.EffectiveN(0) {
			n += next
		}
	}
	return n
}

// agreeWithin bounds how long the members may take to agree on what an operator wants.
const agreeWithin = 20 * time.Second

// postChange begins a change, or only says what it would do.
func (g *Group) postChange(c *web.Context, r *http.Request) *web.Error {
	wish, e := readWish(c, r)
	if e != nil {
		return e
	}
	present, e := g.changeable()
	if e != nil {
		return e
	}
	doc := present.Document()
	progress := g.cfg.Collector.ClusterProgress(r.Context(), present)
	change, err := wish.change(doc, progress.Waiting)
	if err != nil {
		return web.BadRequest(web.BadBody, err.Error())
	}
	for _, m := range change.Join {
		if slices.Contains(progress.NameTaken, m.UUID) {
			return web.BadRequest(web.BadBody, "node "+m.Name+` has the name of a member, so it can only join with "cartwheel cluster replace `+m.Name+`"`)
		}
	}
	var preview plan.Forecast
	if !open(present) {
		preview, err = plan.Of(doc, change, g.known(r.Context(), present, progress))
	} else if len(change.Join)+len(change.Leave)+len(change.Place) == 0 {
		preview, err = plan.OfGivingUp(doc, change.Dead) // the open change may wait for them
	} else {
		return web.NewError(http.StatusConflict, web.Unavailable, ErrChangeOpen.Error())
	}
	if err != nil {
		return web.BadRequest(web.BadBody, strings.TrimPrefix(err.Error(), "ring: ")) // an operator knows no packages
	}
	if risk := g.cfg.Changes.RemovalRisk(present, change.Dead); risk != "" {
		preview.Refused = append([]string{"data may be lost: " + risk}, preview.Refused...)
	}
	preview.Risks = append(preview.Risks, g.cautions(r.Context(), present, change, progress.Pace)...)
	if wish.Plan {
		c.JSON(http.StatusOK, preview)
		return nil
	}
	if len(preview.Refused) > 0 && !wish.Force {
		return web.NewError(http.StatusConflict, web.Unavailable, strings.Join(preview.Refused, "; ")+`; set "force": true to start the change anyway`)
	}
	ctx, cancel := context.WithTimeout(r.Context(), agreeWithin)
	defer cancel()
	if err := g.cfg.Changes.Begin(ctx, change, wish.Force); err != nil {
		return notChanged(err)
	}
	c.JSON(http.StatusAccepted, preview)
	return nil
}

// cancelChange gives the open change up.
func (g *Group) cancelChange(c *web.Context, r *http.Request) *web.Error {
	present, e := g.changeable()
	if e != nil {
		return e
	}
	if !open(present) {
		return web.NewError(http.StatusConflict, web.Unavailable, "no membership change is in progress")
	}
	if _, possible := present.Document().Cancel(); !possible {
		return web.NewError(http.StatusConflict, web.Unavailable, ErrTooLate.Error())
	}
	ctx, cancel := context.WithTimeout(r.Context(), agreeWithin)
	defer cancel()
	if err := g.cfg.Changes.Cancel(ctx); err != nil {
		return notChanged(err)
	}
	c.Send(http.StatusNoContent)
	return nil
}

// notChanged answers an error of [Changes].
func notChanged(err error) *web.Error {
	if _, atRisk := errors.AsType[DataAtRiskError](err); atRisk || errors.Is(err, ErrChangeOpen) || errors.Is(err, ErrTooLate) {
		return web.NewError(http.StatusConflict, web.Unavailable, err.Error())
	}
	return web.TryLater(web.Unavailable, err.Error())
}

// known asks the members how full their disks are. Those who wait to join have said it.
func (g *Group) known(ctx context.Context, present *ring.Ring, p status.Progress) plan.Known {
	known := plan.Known{Disks: map[string]plan.Disk{}}
	for uuid, room := range p.Room {
		known.Disks[uuid] = plan.Disk{Room: room}
	}
	for i, m := range g.cfg.Collector.Nodes(ctx, present).Nodes {
		if m.DiskUsed == nil {
			continue
		}
		d := plan.Disk{Used: int64(*m.DiskUsed), Room: -1}
		if free, floor := m.DiskFree, m.DiskReserve; free != nil && floor != nil {
			d.Room = int64(max(0, *free-*floor))
		}
		if reserve := m.DiskRecoveryReserve; reserve != nil {
			d.Reserve = int64(*reserve)
		}
		known.Disks[present.Members()[i].UUID] = d
	}
	rate := applyThrottle(p.Pace, g.cfg.Node.Repair().Rate)
	object, partition := g.cfg.Changes.Sizes()
	known.Rate, known.PartitionBytes = object*rate, partition
	return known
}
