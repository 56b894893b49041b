package timeseries

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"time"
)

func unixSeconds(seconds float64) time.Time { return time.UnixMilli(int64(seconds * 1000)) }

func TestRowsAreDifferences(t *testing.T) {
	var l Log
	l.Add(unixSeconds(10), Totals{Reads: 5, Hints: 9, Latency: Histogram{1, 2}})
	if rows, _ := l.Since(0); len(rows) != 0 {
		t.Errorf("the first totals are no row: %+v", rows)
	}
	l.Add(unixSeconds(12), Totals{Reads: 25, Writes: 4, Missed: 1, Repaired: 3, Hints: 2, Latency: Histogram{1, 12, 0, 1}})
	l.Add(unixSeconds(16), Totals{Reads: 25, Writes: 4, Missed: 1, Repaired: 3, Latency: Histogram{1, 12, 0, 1}})
	rows, _ := l.Since(0)
	want := []Row{
		{End: 12000, Duration: 2000, Reads: 20, Writes: 4, Missed: 1, Repaired: 3, Hints: 2, Latency: Histogram{0, 10, 0, 1}},
		{End: 16000, Duration: 4000},
	}
	if !reflect.DeepEqual(rows, want) {
		t.Errorf("rows %+v, want %+v", rows, want)
	}
	if rows, _ := l.Since(12000); !reflect.DeepEqual(rows, want[1:]) {
		t.Errorf("since the first: %+v", rows)
	}
}

func TestLogDropsOldestEntries(t *testing.T) {
	var l Log
	for i := range 1000 {
		l.Add(unixSeconds(float64(2*i)), Totals{Reads: int64(i)})
		l.AddEvent(Event{Time: int64(i), Node: "n1"})
	}
	rows, events := l.Since(0)
	if len(rows) != 450 || rows[0].End != 2*550*1000 || rows[449].End != 2*999*1000 {
		t.Errorf("%d rows, from %d to %d", len(rows), rows[0].End, rows[len(rows)-1].End)
	}
	if len(events) != maxEvents || events[0].Time != 1000-maxEvents {
		t.Errorf("%d events from %d on", len(events), events[0].Time)
	}
}

func TestQuantile(t *testing.T) {
	for _, tc := range []struct {
		name  string
		l     Histogram
		share float64
		want  float64
	}{
		{"nothing", nil, 0.5, 0},
		{"only zeros", Histogram{0, 0}, 0.5, 0},
		{"middle of the first bucket", Histogram{10}, 0.5, 0.05},
		{"middle of the second bucket", Histogram{0, 10}, 0.5, 0.15},
		{"at a bucket's upper bound", Histogram{10, 10}, 0.5, 0.1},
		{"the tail", Histogram{98, 0, 2}, 0.99, 0.3},
		{"beyond the last bound", append(make(Histogram, NumBounds), 1), 0.99, UpperBound(NumBounds - 1)},
	} {
		if got := tc.l.Quantile(tc.share); math.Abs(got-tc.want) > 1e-9 {
			t.Errorf("%s: %v ms, want %v", tc.name, got, tc.want)
		}
	}
}

// The merged rows are the sum of two nodes' rates, although the nodes close their rows at different
// times and one row is late.
func TestMerge(t *testing.T) {
	var nodes [2][]Row
	for i := range int64(10) {
		nodes[0] = append(nodes[0], Row{End: 2000*i + 100, Duration: 2000, Reads: 10, Hints: 1, Latency: Histogram{10}})
		nodes[1] = append(nodes[1], Row{End: 2000*i + 1900, Duration: 2000, Reads: 5, Latency: Histogram{0, 5}})
	}
	nodes[1][4] = Row{End: 2000*4 + 1900, Duration: 4000, Reads: 10} // This row has the same rate over a longer period.
	merged := Merge(nodes[:])
	if len(merged) != 10 {
		t.Fatalf("%d rows", len(merged))
	}
	for i, r := range merged {
		if r.Reads != 15 || r.End != 2000*int64(i+1) || r.Hints != 1 {
			t.Errorf("row %d: %+v", i, r)
		}
	}
	if l := merged[0].Latency; !slices.Equal(l, Histogram{10, 5}) {
		t.Errorf("latencies %v", l)
	}
}

func TestDeduplicateEvents(t *testing.T) {
	away := func(t int64, node string) Event {
		return Event{Time: t, Node: node, Kind: "away", Text: "stopped answering"}
	}
	reworded := Event{Time: 8000, Node: "n1", Kind: "away", Text: "went down"}
	got := DeduplicateEvents([]Event{away(9000, "n1"), reworded, away(7000, "n1"), away(7500, "n2"), away(30000, "n1")})
	if want := []Event{away(7000, "n1"), away(7500, "n2"), away(30000, "n1")}; !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}
