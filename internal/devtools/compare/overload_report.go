package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"

	charts "cartwheel/internal/tools/bench/report"
)

// OverloadReport holds the results of --overload. All rates are in requests per second.
type OverloadReport struct {
	WritePercent int              `json:"write_percent"`
	Cores        CoreSplit        `json:"cores"`
	Series       []OverloadSeries `json:"series"`
}

// OverloadSeries holds the results of one cluster.
type OverloadSeries struct {
	System   string  `json:"system"`
	Nodes    int     `json:"nodes"`
	Capacity float64 `json:"capacity"`
	// CapacityAfter is measured after the last point, and shows how far the capacity has drifted.
	CapacityAfter float64         `json:"capacity_after,omitempty"`
	Points        []OverloadPoint `json:"points"`
}

// OverloadPoint is the result of offering one multiple of the capacity.
type OverloadPoint struct {
	Multiple float64 `json:"multiple"`
	Offered  float64 `json:"offered"` // the sum of the next four rates
	Served   float64 `json:"served"`
	Refused  float64 `json:"refused"`
	TimedOut float64 `json:"timed_out"`
	Failed   float64 `json:"failed"`
	Error    string  `json:"error,omitempty"` // of the first failed request
	P99      float64 `json:"served_p99_us"`   // 0 if nothing was served

	GeneratorCPU float64 `json:"generator_cpu"` // as a share of the generator's cores
	// GeneratorLimit, if not empty, says why the point may show the generator's limit and not the store's.
	GeneratorLimit string `json:"generator_limit,omitempty"`
}

// add appends a point. A point that exceeds the capacity raises it, which changes the earlier multiples.
func (s *OverloadSeries) add(point OverloadPoint) {
	s.Points = append(s.Points, point)
	if point.Served <= s.Capacity {
		return
	}

	for i := range s.Points {
		s.Points[i].Multiple *= s.Capacity / point.Served
	}
	s.Capacity = point.Served
}

func (s OverloadSeries) title() string {
	titles := map[string]string{cartwheelName: "Cartwheel", noAdmissionName: "Cartwheel without admission control", etcdName: "etcd"}
	return titles[s.System]
}

const overloadNotes = "Clients do not wait for each other, do not retry, and give up %v after the scheduled start. The p99 covers only " +
	"served requests. A refusal is any 503 from Cartwheel, or etcd's \"too many requests\". " +
	"etcd's operations are linearizable and every member stores every key, whereas " +
	"Cartwheel's are not linearizable and three nodes store each key."

// writeTables writes one Markdown table for each series, and then the warnings about single points.
func (r *OverloadReport) writeTables(w *bytes.Buffer) {
	rate := func(v float64) string { return fmt.Sprintf("%.0f", v) }
	percent := func(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

	var warnings strings.Builder
	for _, s := range r.Series {
		name := fmt.Sprintf("%s, %d nodes", s.title(), s.Nodes)
		grid := [][]string{{"x capacity", "offered/s", "served/s", "of capacity", "p99 ms", "refused/s", "timed out/s", "failed/s", "generator CPU"}}
		for _, p := range s.Points {
			label := fmt.Sprintf("%.3g", p.Multiple)
			if p.GeneratorLimit != "" {
				label += " (invalid)"
				fmt.Fprintf(&warnings, "- %s, %.3g times: invalid, because %s\n", name, p.Multiple, p.GeneratorLimit)
			}
			if p.Error != "" {
				fmt.Fprintf(&warnings, "- %s, %.3g times: the first failure was %q\n", name, p.Multiple, p.Error)
			}
			grid = append(grid, []string{label, rate(p.Offered), rate(p.Served), percent(p.Served / s.Capacity), formatLatency(p.P99),
				rate(p.Refused), rate(p.TimedOut), rate(p.Failed), percent(p.GeneratorCPU)})
		}

		fmt.Fprintf(w, "\n### %s: a capacity of %.0f/s", name, s.Capacity)
		if s.CapacityAfter > 0 {
			fmt.Fprintf(w, ", and %.0f/s afterwards", s.CapacityAfter)
		}
		w.WriteString("\n\n")
		writeAlignedTable(w, grid)
	}
	fmt.Fprintf(w, "\n"+overloadNotes+"\n\n%s", overloadDeadline, &warnings)
}

func (r *OverloadReport) writeChart(file, versions string) error {
	if len(r.Series) == 0 {
		return errors.New("draw the chart: there are no results of --overload")
	}

	chart := r.chart(r.Series[0].Nodes)
	chart.Title += " (" + versions + ")"
	return os.WriteFile(file, []byte(chart.SVG()), 0o644)
}

// chart returns the valid points of one cluster size.
func (r *OverloadReport) chart(nodes int) charts.ServedChart {
	chart := charts.ServedChart{
		Title: fmt.Sprintf("Served against offered load on %d servers", nodes),
		Subtitle: fmt.Sprintf("%d%% of the requests are writes. Clients do not wait for each other, do not retry, and give up after %g s.",
			r.WritePercent, overloadDeadline.Seconds()),
	}

	invalid := 0
	for _, s := range r.Series {
		if s.Nodes != nodes {
			continue
		}
		line := charts.ServedLine{Name: s.title(), Capacity: s.Capacity}
		for _, p := range s.Points {
			if p.GeneratorLimit != "" {
				invalid++
				continue
			}
			line.Points = append(line.Points, charts.ServedPoint{Offered: p.Offered, Served: p.Served})
		}
		chart.Lines = append(chart.Lines, line)
	}

	if invalid > 0 {
		chart.Subtitle += fmt.Sprintf(" The chart omits %d of the points, at which the generator could not keep its rate.", invalid)
	}
	return chart
}
