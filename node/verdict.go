package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/monitor/health"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

const (
	// reportWithin is how long a member may take to report. A verdict waits so long for one that hangs.
	reportWithin = time.Second
	// reportsLast is for how long reports are used again, as many may watch the same page.
	reportsLast = time.Second
)

// reports has the last reports of the other members. It is safe for concurrent use.
type reports struct {
	call cluster.Call

	asking sync.Mutex // held while the members are asked; guards at and said
	at     time.Time  // when the members were asked last
	said   map[string]answered
}

// answered is a member's answer, or that it gave none.
type answered struct {
	report *health.Report // nil without an answer, and from a member of an older version
	silent bool
	older  bool          // it does not know the question
	ahead  time.Duration // of its clock, see [verdict.Member]
}

// Verdict implements httpapi.Node.
func (s *status) Verdict(ctx context.Context) health.Verdict {
	n, st, now := (*Node)(s), s.Status(), time.Now()
	c := health.Cluster{Now: now, Node: st.Name}
	if st.Fenced == "" { // a fenced store is a finding about this member, below
		c.NotReady = st.NotReady
	}
	r := s.Ring()
	if r == nil {
		return health.Examine(c)
	}
	c.Changing, c.N, c.Uses = !st.Settled, r.N(), n.uses(r)
	if changer := n.changer.Load(); changer != nil {
		c.Paused = changer.Status().Pace.Paused
	}
	said := n.reports.ask(ctx, st)
	for _, i := range n.losses.Unacknowledged() {
		c.DataLoss = append(c.DataLoss, health.Incident{Member: i.Name, Time: i.Time, What: i.String()})
	}
	for _, i := range n.losses.Open() {
		c.Unrepaired = append(c.Unrepaired, health.Incident{Member: i.Name, Time: i.Time, What: i.Event()})
	}
	replacedBy := map[string]string{}
	for _, m := range r.Members() {
		if old := r.Predecessor(m); old != nil {
			replacedBy[old.UUID] = m.Name
		}
	}
	for _, m := range r.Members() {
		seen := n.watched.of(m.Name)
		v := health.Member{Name: m.Name, Dead: m.Dead, Since: seen.since, Unseen: seen.unseen}
		v.Joining, v.Leaving = m.Status == ring.StatusJoining, m.Status == ring.StatusLeaving || m.Status == ring.StatusLeft
		v.ReplacedBy = replacedBy[m.UUID]
		v.SameName = v.ReplacedBy != "" && m.Name == m.UUID
		is := st.Members[m.UUID]
		v.Alive, v.Silent, v.StorageDown, v.AllowMult = is.Alive, is.Silent, is.StorageDown, is.AllowMult
		v.Peer = cmp.Or(is.Peer, m.Peer)
		v.Zone, v.Host, v.Older = m.Zone, hostOf(v.Peer), said[m.UUID].older
		if m.UUID == st.UUID {
			own := n.report(n.view.Load())
			v.Alive, v.Report = true, &own
		} else {
			v.Report, v.Ahead = said[m.UUID].report, said[m.UUID].ahead
			v.Silent = v.Silent || said[m.UUID].silent
		}
		if (condition{!v.Alive, v.Silent, v.StorageDown}) != seen.condition {
			v.Since = time.Time{} // it has just changed
		}
		c.Members = append(c.Members, v)
	}
	return health.Examine(c)
}

// ask returns the answers of the members that are alive, by uuid. own is how this node sees them.
func (a *reports) ask(ctx context.Context, own httpapi.Status) map[string]answered {
	a.asking.Lock()
	defer a.asking.Unlock()
	var members []string
	fresh := !a.at.IsZero() && time.Since(a.at) < reportsLast
	for uuid, m := range own.Members {
		if uuid != own.UUID && m.Alive && !m.Silent {
			members = append(members, uuid)
			_, asked := a.said[uuid]
			fresh = fresh && asked // without a report, a member that has just come back would count as well
		}
	}
	if fresh {
		return a.said
	}
	// The answers are for other callers as well, so they do not end with this one's ctx.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportWithin)
	defer cancel()
	said := map[string]answered{} // a new one: the last is in use
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, uuid := range members {
		wg.Go(func() {
			is := a.askOne(ctx, uuid)
			mu.Lock()
			defer mu.Unlock()
			said[uuid] = is
		})
	}
	wg.Wait()
	a.said, a.at = said, time.Now()
	return said
}

func (a *reports) askOne(ctx context.Context, member string) answered {
	asked := time.Now()
	payload, err := a.call(ctx, member, cluster.KindReport, nil)
	heard := time.Now()
	if err != nil { // a member of an older version answers that it does not know the question
		return answered{silent: unanswered(err), older: cluster.IsUnknownKind(err)}
	}
	var r health.Report
	if err := json.Unmarshal(payload, &r); err != nil {
		return answered{}
	}
	return answered{report: &r, ahead: ahead(r.Clock, asked, heard)}
}

// ahead returns by how much the clock of a member is ahead of this node's. The member read it between asked and heard. The
// result is 0 if the clock may be right, or if there is none, as from a member of an older version.
//
// For example, the question left at 10:00:00 and the answer came at 10:00:01. A clock in it of
// 10:00:05 is at least 4 s ahead. One of 10:00:00.7 may be right.
func ahead(clock, asked, heard time.Time) time.Duration {
	switch {
	case clock.IsZero():
		return 0
	case clock.Before(asked):
		return clock.Sub(asked)
	case clock.After(heard):
		return clock.Sub(heard)
	}
	return 0
}

// unanswered reports whether err means that a member gave no answer at all. What another node says at its address is none.
func unanswered(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, transport.ErrTimeout) || errors.Is(err, transport.ErrUnreachable) ||
		errors.Is(err, transport.ErrWrongNode) || errors.Is(err, transport.ErrWrongCluster)
}

// report returns this node's own report. Members stand in it by name.
func (n *Node) report(view *quorum.View) health.Report {
	name := func(uuid string) string {
		if i, ok := view.Ring.Index(uuid); ok {
			return view.Ring.Members()[i].Name
		}
		return uuid
	}
	repair, disk := n.Repair(), cmp.Or(n.disk.Load(), &space{free: -1})
	v := health.Report{
		Clock:     time.Now(),
		FreeBytes: disk.free, FloorBytes: disk.floor, Unsure: len(repair.Unsure), Counting: repair.Rebuilding,
		Strays: repair.Strays.Records, StraysWait: repair.Strays.Waiting,
		Hints: map[string]int64{}, Undelivered: map[string]string{}, Lacking: map[string]int{}, Uncompared: map[string]int{},
	}
	v.Peers = n.peersReport(view)
	v.Heard, v.Unheard = n.hearing(view)
	v.Auth = n.authReport()
	v.NameTaken, v.Replacements = n.successors(name)
	if err, ok := errors.AsType[*storage.ReadOnlyError](n.store.Fenced()); ok {
		// The cause alone: the verdict says what follows from it.
		v.Fenced, v.LowOnSpace, v.TooFull = err.Cause, errors.Is(err, storage.ErrNoSpace), err.TooFull
	}
	v.Build, v.Setup = n.build(), n.setup()
	v.TLS, v.SettingsError = n.tls.Report(), n.reloads.settings.String()
	for _, h := range repair.Hints {
		v.Hints[name(h.Owner)] = h.Count
		if h.Error != "" {
			v.Undelivered[name(h.Owner)] = h.Error
		}
	}
	for _, d := range repair.Dirty {
		v.Lacking[name(d.Owner)] = len(d.Partitions)
	}
	for _, p := range repair.Verified {
		if p.Never > 0 {
			v.Uncompared[name(p.Peer)] = p.Never
		}
	}
	return v
}

// successors returns the fields of a report about waiting nodes that can or will replace a member.
func (n *Node) successors(nameOf func(uuid string) string) (nameTaken []string, replacements map[string]string) {
	changer := n.changer.Load()
	if changer == nil {
		return nil, nil
	}
	s, replacements := changer.Status(), map[string]string{}
	for _, m := range s.Joining {
		if slices.Contains(s.NameTaken, m.UUID) {
			nameTaken = append(nameTaken, m.Name)
		} else if m.Tokens != "" {
			replacements[nameOf(m.Tokens)] = m.Name
		}
	}
	return nameTaken, replacements
}

// serveReport answers a member that asks how this node is.
func (n *Node) serveReport() ([]byte, error) {
	v := n.view.Load()
	if v == nil {
		return nil, rpc.ErrNoRing
	}
	return json.Marshal(n.report(v))
}
