package main

import (
	"bytes"
	"fmt"
	"slices"
)

// FeedReport holds the results of --feed.
type FeedReport struct {
	Settings FeedSettings `json:"settings"`
	Samples  []FeedSample `json:"samples"`
}

// FeedSample is the result of one trial of --feed.
type FeedSample struct {
	Round   int     `json:"round"` // from 1
	Trial   int     `json:"turn"`  // within the round, from 1
	System  string  `json:"system"`
	Kind    string  `json:"kind"`
	PutRate float64 `json:"put_rate,omitempty"` // successful writes per second
	Errors  int64   `json:"errors,omitempty"`   // writes that failed, or were not sent or finished in time
	Error   string  `json:"error,omitempty"`    // the first error
	// EventRate is the number of events per second that all watchers together received, without duplicates.
	EventRate float64 `json:"event_rate,omitempty"`
	P50       float64 `json:"p50_us,omitempty"` // from sending a write to receiving its event
	P99       float64 `json:"p99_us,omitempty"`
	// Cores and CoresWithout are the servers' CPU seconds per second, with and without idle watchers.
	Cores        float64 `json:"cores,omitempty"`
	CoresWithout float64 `json:"cores_without_watchers,omitempty"`
}

func (s FeedSample) systemName() string { return s.System }

// logLine formats the sample for the progress log.
func (s FeedSample) logLine() string {
	text := fmt.Sprintf("%-14s %-12s", s.System, s.Kind)
	if s.Kind == feedIdle {
		return text + fmt.Sprintf(" %.2f%% of a core, and %.2f%% without watchers", 100*s.Cores, 100*s.CoresWithout)
	}
	text += fmt.Sprintf(" %8.0f writes/s %8.0f events/s", s.PutRate, s.EventRate)
	if s.Kind == feedLatency {
		text += fmt.Sprintf("  p50 %s  p99 %s", formatMillis(s.P50), formatMillis(s.P99))
	}
	if s.Errors > 0 {
		text += fmt.Sprintf("  failed or late writes: %d %s", s.Errors, s.Error)
	}
	return text
}

// feedRow describes a row of the table.
type feedRow struct {
	label, kind, format string
	value               func(FeedSample) float64
	// baseKind is the kind of Cartwheel's own trial to which the ratio refers. Without it, the ratio refers to etcd.
	baseKind string
	goal     string
}

func (f *FeedReport) rows() []feedRow {
	puts, events := func(s FeedSample) float64 { return s.PutRate }, func(s FeedSample) float64 { return s.EventRate }
	return []feedRow{
		{"PUT/s without a feed", feedOff, "%.0f", puts, "", ""},
		{"PUT/s with the feed on", feedOn, "%.0f", puts, feedOff, "at least 0.9"},
		{"PUT/s with one watcher", feedWatched, "%.0f", puts, feedOff, "at least 0.7"},
		{"events/s of that watcher", feedWatched, "%.0f", events, "", ""},
		{"PUT/s at half of that load", feedLatency, "%.0f", puts, "", ""},
		{"events/s at half load", feedLatency, "%.0f", events, "", ""},
		{"PUT to event, p50 ms", feedLatency, "%.2f", func(s FeedSample) float64 { return s.P50 / 1000 }, "", "at most 1"},
		{"PUT to event, p99 ms", feedLatency, "%.2f", func(s FeedSample) float64 { return s.P99 / 1000 }, "", "at most 1.5"},
		{fmt.Sprintf("PUT/s with %d watchers, of %.0f offered", f.Settings.Watchers, f.Settings.FanOutRate), feedFanOut, "%.0f", puts, "", ""},
		{"events/s of all those watchers", feedFanOut, "%.0f", events, "", "at least 1"},
		{fmt.Sprintf("%% of a core for %d idle watchers", f.Settings.IdleWatchers), feedIdle, "%.2f",
			func(s FeedSample) float64 { return 100 * (s.Cores - s.CoresWithout) }, "", "under 1% of a core"},
	}
}

// values returns the row's value in each trial of a system.
func (f *FeedReport) values(row feedRow, system string) (all []float64) {
	for _, s := range f.Samples {
		if s.System == system && s.Kind == row.kind {
			all = append(all, row.value(s))
		}
	}
	return all
}

// ratio divides Cartwheel's median by that of its reference, and adds the range of the ratios between neighbouring trials.
func (f *FeedReport) ratio(row feedRow, systems []string) string {
	base, baseSystem, label := row, "cartwheel", " x no feed"
	if base.kind = row.baseKind; row.baseKind == "" {
		at := slices.IndexFunc(referenceSystems(), func(name string) bool { return slices.Contains(systems, name) })
		if at < 0 {
			return "-"
		}
		base, baseSystem, label = row, referenceSystems()[at], " x "+referenceSystems()[at]
	}
	var ratios []float64
	own, others := f.values(row, "cartwheel"), f.values(base, baseSystem)
	for i := range min(len(own), len(others)) {
		if others[i] > 0 {
			ratios = append(ratios, own[i]/others[i])
		}
	}
	if len(ratios) == 0 {
		return "-"
	}
	return formatRatio(spreadOf(own).formatRange(row.format), spreadOf(others).formatRange(row.format), spreadOf(ratios)) + label
}

const feedNotes = "Figures are medians of the trials, with the minimum and maximum. A ratio divides two medians. " +
	"The bucket without a feed is in the same cluster. etcd cannot turn its history off. Watchers receive whole values, and " +
	"repeated events do not count. A watcher of Cartwheel has its own connection, and a watcher of etcd has its own gRPC stream. " +
	"Cartwheel coalesces the changes of a busy key, and a write without an event of its own has no latency. " +
	"The CPU time of idle watchers is that of all three servers, less the lower of their CPU times before and after the watchers."

// writeTable writes the results as Markdown.
func (f *FeedReport) writeTable(w *bytes.Buffer) {
	systems := systemNames(f.Samples)
	grid := [][]string{slices.Concat([]string{"measurement"}, systems, []string{"cartwheel's ratio", "goal"})}
	for _, row := range f.rows() {
		cells, ratio := []string{row.label}, ""
		for _, system := range systems {
			values := f.values(row, system)
			cell := spreadOf(values).formatRange(row.format)
			if cell == "-" && len(values) > 0 {
				cell = "0"
			}
			cells = append(cells, cell)
		}
		if row.goal != "" && row.kind != feedIdle {
			ratio = f.ratio(row, systems)
		}
		grid = append(grid, append(cells, ratio, row.goal))
	}
	w.WriteString("\n### Change feed\n\n")
	writeAlignedTable(w, grid)
	fmt.Fprintf(w, "\n%s\n\n", feedNotes)
	for _, s := range f.Samples {
		if s.Errors > 0 {
			fmt.Fprintf(w, "- %s, %s, trial %d: %d failed or late writes %s\n", s.System, s.Kind, s.Trial, s.Errors, s.Error)
		}
	}
}
