package timeseries

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
)

// PerInterval scales the count n from the row's actual duration to one [Interval]. Rows can be
// longer than that on a busy machine.
func (r Row) PerInterval(n int64) float64 {
	return float64(n) * float64(Interval.Milliseconds()) / float64(max(r.Duration, 1))
}

// Merge combines the rows of several nodes into cluster-wide rows, one per [Interval]. Nodes record
// their rows at different times and their clocks differ, so each row is scaled to one Interval and
// added to the interval in which it ended. If several rows of one node end in the same interval,
// only the first counts.
func Merge(nodes [][]Row) []Row {
	periods := map[int64]Row{}
	for _, rows := range nodes {
		for i, r := range rows {
			p := r.End / Interval.Milliseconds()
			if i > 0 && p == rows[i-1].End/Interval.Milliseconds() {
				continue // This row came early, and counting both would double the node's load.
			}
			sum, known := periods[p]
			if !known {
				sum = Row{End: (p + 1) * Interval.Milliseconds(), Duration: Interval.Milliseconds()}
			}
			sum.Reads += int64(math.Round(r.PerInterval(r.Reads)))
			sum.Writes += int64(math.Round(r.PerInterval(r.Writes)))
			sum.Failed += int64(math.Round(r.PerInterval(r.Failed)))
			sum.Missed += int64(math.Round(r.PerInterval(r.Missed)))
			sum.Repaired += int64(math.Round(r.PerInterval(r.Repaired)))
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

// duplicateWindow is the longest time by which two nodes may differ in noticing the same event.
const duplicateWindow = 10 * time.Second

// DeduplicateEvents sorts the events of several nodes by time, and keeps only the first report of
// an event that several nodes noticed. It does not compare the text, because different releases
// describe the same kind of event in different words.
func DeduplicateEvents(events []Event) []Event {
	events = slices.Clone(events)
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.Time, b.Time) })
	var unique []Event
	for _, e := range events {
		if !slices.ContainsFunc(unique, func(o Event) bool {
			return o.Node == e.Node && o.Kind == e.Kind && e.Time-o.Time < duplicateWindow.Milliseconds()
		}) {
			unique = append(unique, e)
		}
	}
	return unique
}
