package timeseries

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
)

// PerPeriod returns what a figure of the row comes to in [Every]: a row takes longer on a busy machine.
func (r Row) PerPeriod(n int64) float64 {
	return float64(n) * float64(Every.Milliseconds()) / float64(max(r.Took, 1))
}

// Merge returns the rows of a whole cluster: for each period of [Every] the sum of what its nodes did. Nodes end
// their rows at different moments, and clocks differ; a row counts for the period in which it ended.
func Merge(nodes [][]Row) []Row {
	periods := map[int64]Row{}
	for _, rows := range nodes {
		for i, r := range rows {
			p := r.End / Every.Milliseconds()
			if i > 0 && p == rows[i-1].End/Every.Milliseconds() {
				continue // a row that came early: two of one node would look like twice its load
			}
			sum, known := periods[p]
			if !known {
				sum = Row{End: (p + 1) * Every.Milliseconds(), Took: Every.Milliseconds()}
			}
			sum.Reads += int64(math.Round(r.PerPeriod(r.Reads)))
			sum.Writes += int64(math.Round(r.PerPeriod(r.Writes)))
			sum.Failed += int64(math.Round(r.PerPeriod(r.Failed)))
			sum.Missed += int64(math.Round(r.PerPeriod(r.Missed)))
			sum.Repaired += int64(math.Round(r.PerPeriod(r.Repaired)))
			sum.Hints += r.Hints
			sum.Latency = sum.Latency.Plus(r.Latency)
			periods[p] = sum
		}
	}
	merged := make([]Row, 0, len(periods))
	for _, p := range slices.Sorted(maps.Keys(periods)) {
		merged = append(merged, periods[p])
	}
	return merged
}

// sameWithin is for how long two nodes may differ in when they noticed something.
const sameWithin = 10 * time.Second

// Once returns the events of many nodes in their order, each once: several nodes notice the same.
// The text is not compared, because nodes of different releases describe the same kind of event in different words.
func Once(events []Event) []Event {
	events = slices.Clone(events)
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.Time, b.Time) })
	var once []Event
	for _, e := range events {
		if !slices.ContainsFunc(once, func(o Event) bool {
			return o.Node == e.Node && o.Kind == e.Kind && e.Time-o.Time < sameWithin.Milliseconds()
		}) {
			once = append(once, e)
		}
	}
	return once
}
