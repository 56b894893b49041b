package admin

import (
	"cmp"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"cartwheel/internal/monitor/timeseries"
	"cartwheel/internal/server/web"
)

// RingResponse is the answer of /cluster/ring. Members are named by their place in the list.
type RingResponse struct {
	Cluster string   `json:"cluster"`
	Version uint64   `json:"ring_version"`
	N       int      `json:"n"` // effective
	Members []string `json:"members"`
	Owners  [][]int  `json:"owners"` // of each partition, the first one first
}

func (g *Group) getRing(c *web.Context, _ *http.Request) *web.Error {
	r := g.cfg.Node.Ring()
	if r == nil {
		return web.NotReady()
	}
	v := RingResponse{Cluster: r.Cluster(), Version: r.Version(), N: r.EffectiveN(0), Members: []string{}, Owners: make([][]int, r.Partitions())}
	for _, m := range r.Members() {
		v.Members = append(v.Members, m.Name)
	}
	for p := range v.Owners {
		v.Owners[p] = r.Preference(uint16(p))[:v.N]
	}
	c.JSON(http.StatusOK, v)
	return nil
}

// NodesResponse is the answer of /cluster/nodes.
type NodesResponse struct {
	Now   float64    `json:"now"` // unix seconds
	Nodes []nodeView `json:"nodes"`
}

// nodeView is what a member last said of itself.
type nodeView struct {
	Name    string   `json:"name"`
	Answers bool     `json:"answers"`
	Seen    *float64 `json:"seen"` // when it answered last, unix seconds; null if this node has not heard it
	about
}

func (g *Group) getNodes(c *web.Context, r *http.Request) *web.Error {
	present := g.cfg.Node.Ring()
	if present == nil {
		return web.NotReady()
	}
	v := NodesResponse{Nodes: []nodeView{}}
	g.listen(r.Context(), present, func(members []*heard) {
		for _, m := range members {
			one := nodeView{Name: m.name, Answers: m.answers, about: m.About}
			if !m.seen.IsZero() {
				at := seconds(m.seen.UnixMilli())
				one.Seen = &at
			}
			v.Nodes = append(v.Nodes, one)
		}
	})
	v.Now = seconds(time.Now().UnixMilli())
	c.JSON(http.StatusOK, v)
	return nil
}

// historyView is the answer of /cluster/history. Rates are per second.
type historyView struct {
	Now     float64              `json:"now"`   // unix seconds
	Every   float64              `json:"every"` // seconds from one row to the next
	Columns []string             `json:"columns"`
	Series  map[string][][]*cell `json:"series"` // "all", and the members by name
	Events  []Event              `json:"events"`
}

// cell is a figure with three digits after the point.
type cell float64

func (c cell) MarshalJSON() ([]byte, error) {
	return strconv.AppendFloat(nil, math.Round(float64(c)*1000)/1000, 'f', -1, 64), nil
}

type Event struct {
	Time float64 `json:"t"`
	Node string  `json:"node"`
	Kind string  `json:"kind"`
	Text string  `json:"text"`
}

var historyColumns = []string{"t", "reads", "writes", "failed", "p50", "p99", "misses", "hints", "repaired"}

// getHistory shows the last minutes. With ?since=T, a time of an earlier answer, only what came after it.
func (g *Group) getHistory(c *web.Context, r *http.Request) *web.Error {
	present := g.cfg.Node.Ring()
	if present == nil {
		return web.NotReady()
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	since, notNumber := strconv.ParseFloat(cmp.Or(q.Get("since"), "0"), 64)
	if err != nil || notNumber != nil || math.IsNaN(since) {
		return web.BadRequest(web.BadParameter, "since must be a time in Unix seconds, such as the value of \"now\" in an earlier response")
	}
	now := time.Now()
	v := historyView{Now: seconds(now.UnixMilli()), Every: timeseries.Every.Seconds(), Columns: historyColumns,
		Series: map[string][][]*cell{}, Events: []Event{}}
	g.listen(r.Context(), present, func(members []*heard) {
		var all [][]timeseries.Row
		var events []timeseries.Event
		for _, m := range members {
			all, events = append(all, m.Rows), append(events, m.Events...)
			v.Series[m.name] = rowsSince(m.Rows, since, now)
		}
		v.Series["all"] = rowsSince(timeseries.Merge(all), since, now)
		for _, e := range timeseries.Once(events) {
			if t := seconds(e.Time); t > since {
				v.Events = append(v.Events, Event{t, e.Node, e.Kind, e.Text})
			}
		}
	})
	c.JSON(http.StatusOK, v)
	return nil
}

// rowsSince returns the rows that ended after since and before now: of a period that has not ended some nodes
// have not told yet.
func rowsSince(rows []timeseries.Row, since float64, now time.Time) [][]*cell {
	out := [][]*cell{}
	for _, r := range rows {
		t := seconds(r.End)
		if t <= since || r.End > now.UnixMilli() {
			continue
		}
		rate := func(n int64) *cell { return figure(r.PerPeriod(n) / timeseries.Every.Seconds()) }
		row := []*cell{figure(t), rate(r.Reads), rate(r.Writes), rate(r.Failed), nil, nil, rate(r.Missed),
			figure(float64(r.Hints)), rate(r.Repaired)}
		if slices.Max(append(r.Latency, 0)) > 0 {
			row[4], row[5] = figure(r.Latency.Quantile(0.5)), figure(r.Latency.Quantile(0.99))
		}
		out = append(out, row)
	}
	return out
}

func figure(v float64) *cell { return (*cell)(&v) }

func seconds(milliseconds int64) float64 { return float64(milliseconds) / 1000 }
