package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	charts "cartwheel/internal/tools/bench/report"
)

// FailureReport holds the results of --failures.
type FailureReport struct {
	Rows []FailureRow `json:"rows"`
}

// FailureRow is what one client saw during one fault. In all latencies, a failed operation counts as callDeadline, so that a
// store gains nothing by failing quickly.
type FailureRow struct {
	System     string               `json:"system"`
	Nodes      int                  `json:"nodes"`
	Rate       int                  `json:"rate"`
	Fault      string               `json:"fault"`
	Role       string               `json:"role,omitempty"`
	Seconds    float64              `json:"seconds"`
	FaultBegin float64              `json:"fault_begin_seconds"`
	FaultEnd   float64              `json:"fault_end_seconds"`
	Ops        map[string]Latencies `json:"ops"`
	// Timeline has the p99 of the GETs and PUTs that were due in each timelineStep, or 0 if none were due.
	Timeline []float64 `json:"timeline_p99_us"`
	// ChangingLoad says that a burst of writes and a period of reads preceded the row.
	ChangingLoad bool `json:"changing_load,omitempty"`
}

const (
	timelineStep = 500 * time.Millisecond
	failedMicros = float64(callDeadline / time.Microsecond)
)

// Latencies summarizes a set of operations.
type Latencies struct {
	Samples int     `json:"samples"`
	Errors  int     `json:"errors"`
	Error   string  `json:"error,omitempty"` // the first error
	P50     float64 `json:"p50_us"`
	P99     float64 `json:"p99_us"`
	P999    float64 `json:"p999_us"`
	Slowest float64 `json:"slowest_us"`
}

func summarizeOutcomes(outcomes []*outcome) (l Latencies) {
	if l.Samples = len(outcomes); l.Samples == 0 {
		return l
	}
	micros := make([]float64, len(outcomes))
	for i, o := range outcomes {
		micros[i] = float64(o.latency.Microseconds())
		if o.err != nil || o.latency >= callDeadline {
			l.Errors++
			micros[i], l.Error = failedMicros, cmp.Or(l.Error, cmp.Or(o.err, os.ErrDeadlineExceeded).Error())
		}
	}
	slices.Sort(micros)
	nearestRank := func(perMille int) float64 { return micros[(len(micros)*perMille-1)/1000] }
	l.P50, l.P99, l.P999 = nearestRank(500), nearestRank(990), nearestRank(999)
	l.Slowest = micros[len(micros)-1]
	return l
}

// summarize sets r.Ops and r.Timeline. The last step of the timeline also takes the remainder of r.Seconds.
func (r *FailureRow) summarize(outcomes []*outcome, ops []string) {
	byOp, byStep := map[string][]*outcome{}, make([][]*outcome, max(int(r.Seconds/timelineStep.Seconds()), 1))
	for _, o := range outcomes {
		byOp[o.op] = append(byOp[o.op], o)
		if step := min(int(o.due/timelineStep), len(byStep)-1); o.op == callGet || o.op == callPut {
			byStep[step] = append(byStep[step], o)
		}
	}
	r.Ops, r.Timeline = map[string]Latencies{}, nil
	for _, op := range ops {
		r.Ops[op] = summarizeOutcomes(byOp[op])
	}
	for _, step := range byStep {
		r.Timeline = append(r.Timeline, summarizeOutcomes(step).P99)
	}
}

// series names the rows that share a healthy row.
func (r FailureRow) series() string {
	name := fmt.Sprintf("%s, %d nodes, %d ops/s", r.System, r.Nodes, r.Rate)
	if r.ChangingLoad {
		name += ", changing load"
	}
	return name
}

func formatLatency(micros float64) string {
	switch micros {
	case 0:
		return "-"
	case failedMicros:
		return "failed"
	}
	return fmt.Sprintf("%.1f", micros/1000)
}

const failureNotes = "Latency counts from the scheduled start. An operation fails if it returns an error or takes %v, and a percentile " +
	"that falls among such operations is shown as failed. With fewer than 1000 samples, p99.9 is the slowest operation. " +
	"cas is a linearizable read and a conditional write. etcd's get and put are linearizable, and Cartwheel's are not."

// writeTables writes one Markdown table for each series, and then the first error of each operation.
func (f *FailureReport) writeTables(w *bytes.Buffer) {
	var order []string
	series := map[string][]FailureRow{}
	for _, r := range f.Rows {
		if series[r.series()] == nil {
			order = append(order, r.series())
		}
		series[r.series()] = append(series[r.series()], r)
	}
	var firstErrors strings.Builder
	for _, name := range order {
		grid := [][]string{{"operation", "fault", "samples", "errors", "p99 ms", "x healthy", "p99.9 ms", "x healthy", "slowest ms"}}
		for _, op := range []string{callGet, callPut, callCounter, callCAS} {
			var healthy Latencies // The healthy row comes first.
			for _, r := range series[name] {
				l, isReported := r.Ops[op]
				if !isReported {
					continue
				}
				if r.Fault == faultNone {
					healthy = l
				}
				label, p99, p999 := faultLabel(r.Fault, r.Role), formatLatency(l.P99), formatLatency(l.P999)
				grid = append(grid, []string{op, label, fmt.Sprint(l.Samples), fmt.Sprint(l.Errors),
					p99, formatRatio(p99, formatLatency(healthy.P99), Spread{}), p999, formatRatio(p999, formatLatency(healthy.P999), Spread{}),
					formatLatency(l.Slowest)})
				if l.Errors > 0 {
					fmt.Fprintf(&firstErrors, "- %s, %s, %s: %q\n", name, label, op, l.Error)
				}
			}
		}
		fmt.Fprintf(w, "\n### %s\n\n", name)
		writeAlignedTable(w, grid)
	}
	fmt.Fprintf(w, "\n"+failureNotes+"\n\n%s", callDeadline, &firstErrors)
}

// writeChart draws the rows that have the cluster size of the first row.
func (f *FailureReport) writeChart(file, versions string) error {
	if len(f.Rows) == 0 {
		return errors.New("draw the chart: there are no results of --failures")
	}
	first := f.Rows[0]
	chart := charts.LatencyGrid{
		Title: fmt.Sprintf("Latency while one of %d servers fails (%s)", first.Nodes, versions),
		Subtitle: fmt.Sprintf("p99 of GET and PUT in each half second, at %d operations per second. An error or a wait of %g s counts as failed.",
			first.Rate, callDeadline.Seconds()),
		Step: timelineStep.Seconds(), Failed: failedMicros,
	}
	for _, one := range allFaults() {
		panel := charts.LatencyPanel{Title: one.title}
		for _, r := range f.Rows {
			if r.Fault != one.name || r.Nodes != first.Nodes {
				continue
			}
			name := map[string]string{cartwheelName: "Cartwheel", etcdName: "etcd"}[r.System]
			if r.Role != "" {
				name += ", " + r.Role + " fails"
			}
			panel.Lines = append(panel.Lines, charts.LatencyLine{Name: name, Micros: r.Timeline})
			if r.Fault != faultNone {
				panel.FaultBegin = cmp.Or(panel.FaultBegin, r.FaultBegin)
			}
		}
		if len(panel.Lines) > 0 {
			chart.Panels = append(chart.Panels, panel)
		}
	}
	return os.WriteFile(file, []byte(chart.SVG()), 0o644)
}
