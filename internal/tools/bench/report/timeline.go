package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

const maxTimelines = 12

// timelineSection shows the timelines of up to maxTimelines configurations. Configurations with
// faults come first, followed by those with errors.
func timelineSection(run *result.Run) section {
	s := section{ID: "timeline", Title: "Over time"}
	var cells []*result.Cell
	for i := range run.Cells {
		if len(run.Cells[i].Timeline) > 0 {
			cells = append(cells, &run.Cells[i])
		}
	}
	focus := focusOf(run)
	rank := func(c *result.Cell) int {
		switch {
		case len(c.Events) > 0:
			return 0
		case hasErrors(c):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(cells, func(a, b *result.Cell) int { return cmp.Compare(rank(a), rank(b)) })
	if omitted := len(cells) - maxTimelines; omitted > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("Only %d timelines are drawn, starting with those that have faults or errors. "+
			"The JSON result has the other %d.", maxTimelines, omitted))
		cells = cells[:maxTimelines]
	}
	for _, c := range cells {
		timeline := timelineChart(c)
		timeline.featured = c == focus && len(c.Events) > 0
		s.Charts = append(s.Charts, timeline)
		s.Tables = append(s.Tables, timelineTable(c))
		if len(c.Events) > 0 {
			s.Tables = append(s.Tables, eventTable(c))
		}
	}
	return s
}

// hasErrors reports whether an operation failed in any interval of a configuration's timeline.
func hasErrors(c *result.Cell) bool {
	return slices.ContainsFunc(c.Timeline, func(p result.Point) bool { return p.Errors > 0 })
}

// timeSeries is one line of a timeline chart. The line is split into pieces where values are
// missing.
type timeSeries struct {
	name   string
	style  lineStyle
	pieces [][]point
}

// newTimeSeries returns a series with one point at the middle of each interval of a configuration's
// timeline. Intervals whose value is not finite leave a gap.
func newTimeSeries(c *result.Cell, name string, s lineStyle, value func(result.Point) float64) timeSeries {
	line, inGap := timeSeries{name: name, style: s}, true
	for _, p := range c.Timeline {
		v := value(p)
		if !isFinite(v) {
			inGap = true
			continue
		}
		if inGap {
			line.pieces, inGap = append(line.pieces, nil), false
		}
		last := &line.pieces[len(line.pieces)-1]
		*last = append(*last, point{p.At + p.Seconds/2, v})
	}
	return line
}

// timelineRow is one of the stacked panels of a timeline chart.
type timelineRow struct {
	series      []timeSeries
	logarithmic bool
}

// yAxis returns an axis that includes all values of the row's series.
func (r timelineRow) yAxis() axis {
	lo, hi := math.Inf(1), 0.0
	for _, s := range r.series {
		for _, p := range slices.Concat(s.pieces...) {
			lo, hi = min(lo, p.y), max(hi, p.y)
		}
	}
	switch {
	case !r.logarithmic:
		return linearAxis(0, hi, 3, formatCompact)
	case lo > hi:
		lo, hi = 3, 4
	}
	return logAxis(math.Pow(10, lo), math.Pow(10, hi), 5, tickMicros)
}

// timelineChart returns a chart of one configuration's throughput, latency and errors over time, in
// stacked panels. The timeline must not be empty.
func timelineChart(c *result.Cell) chart {
	rows := []timelineRow{
		{[]timeSeries{newTimeSeries(c, "operations/s", 0, func(p result.Point) float64 { return float64(p.Count) / p.Seconds })}, false},
		{[]timeSeries{
			// An interval without operations gives -Inf, and so a gap.
			newTimeSeries(c, "p50", 2, func(p result.Point) float64 { return math.Log10(p.P50) }),
			newTimeSeries(c, "p99", 1, func(p result.Point) float64 { return math.Log10(p.P99) }),
		}, true},
	}
	sub := "operations/s and latency (log) over time"
	if hasErrors(c) {
		rows = append(rows, timelineRow{[]timeSeries{newTimeSeries(c, "errors/s", 7, func(p result.Point) float64 { return float64(p.Errors) / p.Seconds })}, false})
		sub = "operations/s, latency (log), errors/s over time"
	}
	var legend []legendEntry
	for _, r := range rows {
		for _, s := range r.series {
			legend = append(legend, legendEntry{s.name, s.style.legendSymbol(true, false)})
		}
	}
	var events []string
	for i, e := range c.Events {
		what := truncate(e.Name+" "+strings.Join(e.Nodes, ", "), 48)
		events = append(events, fmt.Sprintf("%d: %s, %s to %s", i+1, what, trimmedDigits(e.Begin), formatSeconds(e.End)))
		legend = append(legend, legendEntry{events[i], swatchSymbol(shadeColor)})
	}
	last := c.Timeline[len(c.Timeline)-1]
	seconds := last.At + last.Seconds
	return chart{ID: "timeline", title: cellName(c), subtitle: sub, legend: legend, Wide: len(events) > 0,
		altText: fmt.Sprintf("Throughput, p50 and p99, and errors, over %s. Faults: %s.", formatSeconds(seconds),
			cmp.Or(strings.Join(events, "; "), "none")),
		draw: func(d *drawing, top float64) float64 { return drawRows(d, top, rows, c.Events, seconds) }}
}

// drawRows draws the rows as stacked panels from the y coordinate top downwards, with a shared time
// axis from 0 to seconds. It shades the periods of the faults, and returns the y coordinate of the
// bottom.
func drawRows(d *drawing, top float64, rows []timelineRow, events []result.Event, seconds float64) float64 {
	left := 0.0
	for _, r := range rows {
		left = max(left, r.yAxis().labelWidth())
	}
	time := linearAxis(0, seconds, 6, trimmedDigits)
	time.hi = seconds
	const rowHeight = 92
	for i, r := range rows {
		p := panel{d, left, top + 6, d.width - 6, top + rowHeight, time, r.yAxis()}
		if i < len(rows)-1 {
			p.x.ticks = nil
		}
		for j, e := range events {
			from, to := p.position(e.Begin, 0).x, p.position(min(e.End, seconds), 0).x
			p.fillRect(shadeColor, from, p.top, to-from, p.bottom-p.top)
			if i == 0 {
				p.drawText(inkColor, labelSize, alignLeft, point{from + 3, p.top + 12}, fmt.Sprint(j+1))
			}
		}
		p.drawAxes()
		for _, s := range r.series {
			for _, piece := range s.pieces {
				p.drawCurve(s.style, piece)
			}
		}
		top += rowHeight + 12
	}
	return top + 8
}

// eventTable returns a table of the faults that were injected during a configuration.
func eventTable(c *result.Cell) table {
	t := table{Caption: cellName(c) + ": faults", LeftColumns: 4, Header: []string{"fault", "nodes", "begin", "end"}}
	for _, e := range c.Events {
		t.Rows = append(t.Rows, []string{escapeUnprintable(e.Name), escapeUnprintable(strings.Join(e.Nodes, ", ")), formatSeconds(e.Begin), formatSeconds(e.End)})
	}
	return t
}

// timelineTable returns a table with one row for each interval of a configuration's timeline.
func timelineTable(c *result.Cell) table {
	t := table{Caption: cellName(c), Header: []string{"from", "length", "operations", "errors", "p50", "p99", "max"}}
	for _, p := range c.Timeline {
		t.Rows = append(t.Rows, []string{formatSeconds(p.At), formatSeconds(p.Seconds), formatCount(p.Count), formatCount(p.Errors),
			formatMicros(p.P50), formatMicros(p.P99), formatMicros(p.Max)})
	}
	return t
}
