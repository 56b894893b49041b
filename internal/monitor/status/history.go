package status

import (
	"context"
	"math"
	"slices"
	"time"

	"cartwheel/internal/monitor/timeseries"
	"cartwheel/ring"
)

// History is the response of /cluster/history. Times are in Unix seconds.
type History struct {
	Now     float64                 `json:"now"`
	Every   float64                 `json:"every"` // the seconds between two rows
	Columns []string                `json:"columns"`
	Series  map[string][]HistoryRow `json:"series"` // by member name, and "all" for the whole cluster
	Events  []HistoryEvent          `json:"events"`
}

// HistoryRow has one value for each of [History.Columns], or nil if the value is unknown. Rates are per
// second, and latencies are in milliseconds.
type HistoryRow []*float64

// HistoryEvent is a [timeseries.Event] with its time in Unix seconds.
type HistoryEvent struct {
	Time float64 `json:"t"`
	Node string  `json:"node"`
	Kind string  `json:"kind"`
	Text string  `json:"text"`
}

// History returns the rows and events of all members of r that are newer than since, which is in Unix
// seconds. It blocks for up to a second if a member hangs.
func (c *Collector) History(ctx context.Context, r *ring.Ring, since float64) History {
	now := time.Now()
	h := History{
		Now: millisToSeconds(now.UnixMilli()), Every: timeseries.Interval.Seconds(),
		Columns: []string{"t", "reads", "writes", "failed", "p50", "p99", "misses", "hints", "repaired"},
		Series:  map[string][]HistoryRow{}, Events: []HistoryEvent{},
	}
	c.withStatuses(ctx, r, func(members []*cachedStatus) {
		var rows [][]timeseries.Row
		var events []timeseries.Event
		for _, m := range members {
			rows, events = append(rows, m.Rows), append(events, m.Events...)
			h.Series[m.name] = toHistoryRows(m.Rows, since, now)
		}
		h.Series["all"] = toHistoryRows(timeseries.Merge(rows), since, now)
		for _, e := range timeseries.DeduplicateEvents(events) {
			if t := millisToSeconds(e.Time); t > since {
				h.Events = append(h.Events, HistoryEvent{Time: t, Node: e.Node, Kind: e.Kind, Text: e.Text})
			}
		}
	})
	return h
}

// toHistoryRows converts the rows that ended after since, in Unix seconds, to rates and latency
// percentiles. It skips an interval that has not ended by now, because some nodes have yet to report
// their part of it.
func toHistoryRows(rows []timeseries.Row, since float64, now time.Time) []HistoryRow {
	out := []HistoryRow{}
	for _, r := range rows {
		end := millisToSeconds(r.End)
		if end <= since || r.End > now.UnixMilli() {
			continue
		}
		rate := func(n int64) *float64 { return roundToThousandths(r.PerInterval(n) / timeseries.Interval.Seconds()) }
		var p50, p99 *float64
		if slices.ContainsFunc(r.Latency, func(n int64) bool { return n > 0 }) {
			p50, p99 = roundToThousandths(r.Latency.Quantile(0.5)), roundToThousandths(r.Latency.Quantile(0.99))
		}
		out = append(out, HistoryRow{
			roundToThousandths(end), rate(r.Reads), rate(r.Writes), rate(r.Failed), p50, p99,
			rate(r.Missed), new(float64(r.Hints)), rate(r.Repaired),
		})
	}
	return out
}

func roundToThousandths(v float64) *float64 { return new(math.Round(v*1000) / 1000) }
