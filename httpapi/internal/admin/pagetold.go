package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"

	"cartwheel/internal/monitor/status"
	"cartwheel/internal/monitor/timeseries"
	"cartwheel/ring"
)

// Nodes tell each other about themselves for the sake of the page under /ui/: a browser can ask one of them only.

// question is what the API of one node asks that of another.
type question struct {
	Since int64 `json:"since"` // rows and events after this, unix milliseconds
}

// told is the answer. Nodes of other versions may leave out fields.
type told struct {
	About  about              `json:"about"`
	Change *Progress          `json:"change,omitempty"` // nil: the node cannot change its ring
	Rows   []timeseries.Row   `json:"rows,omitempty"`
	Events []timeseries.Event `json:"events,omitempty"`
}

// about is what a node says of itself. A figure that it does not know is null.
type about struct {
	Version     string        `json:"version"`
	Started     *float64      `json:"started"`               // unix seconds
	Memory      *float64      `json:"memory"`                // bytes of the process
	DiskUsed    *float64      `json:"disk_used"`             // bytes of the tables; without logs
	DiskFree    *float64      `json:"disk_free"`             // bytes
	DiskFloor   *float64      `json:"disk_floor"`            // under which the store takes no more writes
	DiskReserve *float64      `json:"disk_recovery_reserve"` // bytes below DiskFloor that new partitions may still use
	Fenced      string        `json:"fenced"`                // why the store takes no writes
	Silent      []string      `json:"silent"`                // members that are alive and do not answer this node
	Repair      status.Repair `json:"repair"`
	Runs        []string      `json:"runs"` // of its process, as dots have them

	// Releases before 0.3.0 do not send these figures.
	Keys       *int64 `json:"keys"`       // see Usage
	DataBytes  *int64 `json:"data_bytes"` // see Usage
	Tombstones *int64 `json:"tombstones"`
}

// Sample ends a row of the node's last minutes. The node calls it every [history.Every].
func (g *Group) Sample(now time.Time) {
	t := g.router.Metrics.Totals()
	q, repair := g.cfg.Node.Status().Quorum, g.cfg.Node.Repair()
	t.Missed, t.Repaired = int64(q.Unsatisfied+q.Timeouts), int64(q.ReadRepairs)+repair.Mended
	for _, h := range repair.Hints {
		t.Hints += h.Count
	}
	g.log.Add(now, t)
}

// Note keeps an event for the page.
func (g *Group) Note(e timeseries.Event) { g.log.Note(e) }

// Tell answers the API of another node.
func (g *Group) Tell(asked []byte) ([]byte, error) {
	var q question
	if err := json.Unmarshal(asked, &q); err != nil {
		return nil, fmt.Errorf("malformed status request: %w", err)
	}
	return json.Marshal(g.tell(q))
}

func (g *Group) tell(q question) told {
	t := told{About: g.about()}
	if g.cfg.Changes != nil {
		p := g.cfg.Changes.Progress()
		t.Change = &p
	}
	t.Rows, t.Events = g.log.Since(q.Since)
	return t
}

func (g *Group) about() about {
	s, present := g.cfg.Node.Status(), g.cfg.Node.Ring()
	b := about{Version: g.cfg.Version, Fenced: s.Fenced, Silent: []string{}, Repair: g.cfg.Node.Repair().ForDisplay(present), Runs: s.Runs}
	if present != nil {
		for _, m := range present.Members() {
			if now := s.Members[m.UUID]; now.Alive && now.Silent {
				b.Silent = append(b.Silent, m.Name)
			}
		}
	}
	if g.cfg.Usage != nil {
		usage := g.cfg.Usage()
		b.DataBytes = &usage.DataBytes
		if usage.Keys >= 0 {
			b.Keys = &usage.Keys
		}
	}
	if g.cfg.Reaper != nil {
		if reaping := g.cfg.Reaper.Status(); reaping.Counted {
			b.Tombstones = &reaping.Tombstones
		}
	}
	figures, err := g.router.Metrics.Registry.Gather()
	if err != nil {
		g.cfg.Logger.Warn("cannot read this node's metrics", "err", err)
	}
	for name, field := range map[string]**float64{
		"process_start_time_seconds": &b.Started, "process_resident_memory_bytes": &b.Memory,
		"cartwheel_storage_table_bytes": &b.DiskUsed, "cartwheel_storage_free_bytes": &b.DiskFree, "cartwheel_storage_floor_bytes": &b.DiskFloor,
		"cartwheel_storage_recovery_reserve_bytes": &b.DiskReserve,
	} {
		*field = gaugeOf(figures, name)
	}
	return b
}

// gaugeOf returns a figure that is known: the store says -1 where it does not know its free space.
func gaugeOf(figures []*dto.MetricFamily, name string) *float64 {
	i := slices.IndexFunc(figures, func(f *dto.MetricFamily) bool { return f.GetName() == name })
	if i < 0 || len(figures[i].GetMetric()) == 0 {
		return nil
	}
	v := figures[i].GetMetric()[0].GetGauge().GetValue()
	if v < 0 {
		return nil
	}
	return &v
}

// hearsay is what the nodes have told this one, while somebody looks at the page. It holds at most one member's
// minutes for each member of the ring.
type hearsay struct {
	mu      sync.Mutex
	at      time.Time // of the last round
	members map[string]*heard
}

// heard is what one member has told. It stays when the member goes away.
type heard struct {
	name    string
	answers bool
	seen    time.Time // when it told of itself last; zero: never, or it is of an older version now
	told
}

const (
	// listenEvery is how old what is known may be. However many pages are open, members are not asked more often.
	listenEvery = time.Second
	// listenFor is how long a member may take to answer.
	listenFor = 800 * time.Millisecond
)

// listen asks all members, unless that was done just now, and gives what is known to read.
func (g *Group) listen(ctx context.Context, r *ring.Ring, read func(members []*heard)) {
	h := &g.hearsay
	h.mu.Lock()
	defer h.mu.Unlock()
	unknown := func(m ring.Member) bool { return h.members[m.UUID] == nil }
	if now := time.Now(); now.Sub(h.at) >= listenEvery || slices.ContainsFunc(r.Members(), unknown) {
		h.ask(ctx, g, r)
		h.at = now
	}
	list := make([]*heard, 0, len(h.members))
	for _, m := range r.Members() {
		list = append(list, h.members[m.UUID])
	}
	read(list)
}

// ask makes one round of questions. It is called with mu held: others that want to know wait for its end.
func (h *hearsay) ask(ctx context.Context, g *Group, r *ring.Ring) {
	self := g.cfg.Node.Status().UUID
	members, questions := make(map[string]*heard, len(r.Members())), map[string][]byte{}
	for _, m := range r.Members() {
		one := h.members[m.UUID]
		if one == nil {
			one = &heard{name: m.Name}
		}
		members[m.UUID] = one
		q := one.question()
		if m.UUID == self {
			one.hear(g.tell(q))
			continue
		}
		asked, err := json.Marshal(q)
		if err != nil {
			panic("httpapi: cannot encode a status request: " + err.Error())
		}
		questions[m.UUID] = asked
	}
	h.members = members
	// Whoever asked may go away; others wait for the same answers.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), listenFor)
	defer cancel()
	answers := g.cfg.Node.Ask(ctx, questions)
	for uuid := range questions {
		var t told
		one := members[uuid]
		answer, there := answers[uuid]
		switch one.answers = there; {
		case !there: // what it told last stays
		case json.Unmarshal(answer, &t) == nil:
			one.hear(t)
		default: // it is of an older version, perhaps since its last start
			one.seen, one.About, one.Change = time.Time{}, about{}, nil
		}
	}
}

// question asks for what the member has not told yet.
func (m *heard) question() (q question) {
	if n := len(m.Rows); n > 0 {
		q.Since = m.Rows[n-1].End
	}
	return q
}

// mostHeard bounds the rows and the events that are kept of a member, whatever it tells: the latest.
const mostHeard = 2 * int(timeseries.Span/timeseries.Every)

// hear takes what a member has told. What its clock has ahead of this node's would not be shown yet, and is told again.
// If it were kept, a member whose clock is put right would have told all until its old time has come.
func (m *heard) hear(t told) {
	m.answers, m.seen, m.About, m.Change = true, time.Now(), t.About, t.Change
	oldest, newest := m.seen.Add(-timeseries.Span).UnixMilli(), m.seen.UnixMilli()
	m.Rows = slices.DeleteFunc(append(m.Rows, t.Rows...), func(r timeseries.Row) bool { return r.End < oldest || r.End > newest })
	m.Rows = m.Rows[max(0, len(m.Rows)-mostHeard):]
	for _, e := range t.Events[max(0, len(t.Events)-mostHeard):] {
		if !slices.Contains(m.Events, e) {
			m.Events = append(m.Events, e)
		}
	}
	m.Events = slices.DeleteFunc(m.Events, func(e timeseries.Event) bool { return e.Time < oldest || e.Time > newest })
	m.Events = m.Events[max(0, len(m.Events)-mostHeard):]
}
