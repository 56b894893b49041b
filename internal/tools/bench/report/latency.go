package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// maxLines is the number of curves in a latency chart of configurations that are not part of a
// matrix.
const maxLines = 5

// latencyGroup is a group of configurations whose latency distributions share one chart.
type latencyGroup struct {
	title string
	cells []*result.Cell
	names []string
}

func (d *latencyGroup) add(name string, c *result.Cell) {
	d.names, d.cells = append(d.names, name), append(d.cells, c)
}

// latencyGroups divides the configurations among the latency charts of one kind of operation. Each
// chart of a matrix varies the quorum that affects this kind: R for reads and "all", and W for the
// other kinds. The other configurations form groups of up to maxLines.
func latencyGroups(kind string, full []*matrix, others []*result.Cell) (all []latencyGroup) {
	for _, m := range full {
		reads := operationNoun(kind) == "reads" || kind == kindAll
		fixed, varied, letters := m.rs, m.ws, [2]string{"R", "W"}
		if reads {
			fixed, varied, letters = m.ws, m.rs, [2]string{"W", "R"}
		}
		for _, a := range fixed {
			d := latencyGroup{title: m.name + " " + quorumLabel(letters[0], a)}
			for _, b := range varied {
				r, w := a, b
				if reads {
					r, w = b, a
				}
				d.add(quorumLabel(letters[1], b), m.cellAt(r, w))
			}
			all = append(all, d)
		}
	}
	for part := range slices.Chunk(others, maxLines) {
		d := latencyGroup{title: "by configuration"}
		for _, c := range part {
			d.add(cellName(c), c)
		}
		all = append(all, d)
	}
	return all
}

// quantileToNines returns the position of quantile q on the x axis: 1 for 90%, 2 for 99%, 3 for
// 99.9%, and so on.
func quantileToNines(q float64) float64 { return -math.Log10(1 - q) }

// latencyCurve returns the latency distribution of o as points, with x from quantileToNines and y
// as the base-10 logarithm of the microseconds. It omits the fastest 10%, which are of little
// interest and would take up most of the y axis.
func latencyCurve(o result.Op) (points []point) {
	l := o.Latency
	if len(l.Curve) == 0 {
		l.Curve = []result.Quantile{{Q: 0.5, Micros: l.P50}, {Q: 0.9, Micros: l.P90}, {Q: 0.99, Micros: l.P99}, {Q: 0.999, Micros: l.P999}}
	}
	for _, q := range l.Curve {
		if q.Q >= 0.1 && q.Q <= 0.999999 && isFinite(q.Micros) && q.Micros > 0 {
			points = append(points, point{quantileToNines(q.Q), math.Log10(q.Micros)})
		}
	}
	slices.SortStableFunc(points, func(a, b point) int { return cmp.Compare(a.x, b.x) })
	return points
}

// latencySection shows the latency distributions. All charts of one kind of operation have the same
// axes.
func latencySection(run *result.Run) section {
	s := section{ID: "distribution", Title: "Latency distribution", Tables: []table{latencyTable(run)},
		Notes: []string{"Each line shows latency by percentile, while no fault was in force: one request in a hundred is slower than " +
			"the value at 99%. All charts of one kind of operation have the same logarithmic time axis."}}
	focus := focusOf(run)
	full, others := findMatrices(run.Cells)
	for _, kind := range operationKinds(run.Cells) {
		lo, hi, right := math.Inf(1), math.Inf(-1), 1.0
		for i := range run.Cells {
			for _, p := range latencyCurve(faultFreeOp(&run.Cells[i], kind)) {
				lo, hi, right = min(lo, p.y), max(hi, p.y), max(right, p.x)
			}
		}
		if lo > hi {
			continue
		}
		times := logAxis(math.Pow(10, lo), math.Pow(10, hi), 12, tickMicros)
		shares := axis{hi: right * 1.02}
		for _, q := range []float64{0.5, 0.9, 0.99, 0.999, 0.9999, 0.99999, 0.999999} {
			shares.ticks = append(shares.ticks, tick{quantileToNines(q), tickPercent(q)})
		}
		for _, d := range latencyGroups(kind, full, others) {
			if c, ok := d.buildChart(kind, shares, times); ok {
				c.featured = slices.Contains(d.cells, focus)
				s.Charts = append(s.Charts, c)
			}
		}
	}
	return s
}

// buildChart returns the chart of the group's latency distributions for one kind of operation.
// shares is the x axis (percentiles), and times is the y axis (latency). ok is false if no
// configuration has such a distribution.
func (d latencyGroup) buildChart(kind string, shares, times axis) (c chart, ok bool) {
	var lines [][]point
	var legend []legendEntry
	for i, cell := range d.cells {
		lines = append(lines, latencyCurve(faultFreeOp(cell, kind)))
		if len(lines[i]) > 0 {
			legend = append(legend, legendEntry{d.names[i], lineStyle(i).legendSymbol(true, true)})
		}
	}
	return chart{ID: "distribution-" + slugify(kind), title: "Latency of " + truncate(kind, 16) + ", " + d.title,
		subtitle: "latency (log scale) by percentile", legend: legend,
		altText: fmt.Sprintf("Lines of %s, which show the latency at each percentile.", pluralize(len(legend), "configuration")),
		draw: func(on *drawing, top float64) float64 {
			p := panel{on, times.labelWidth(), top + 6, on.width - 6, top + 206, shares, times}
			p.drawAxes()
			for i, line := range lines {
				p.drawCurve(lineStyle(i), line)
				// Draw markers only near the ticks, because markers on every point would hide the
				// line.
				for _, t := range shares.ticks {
					distance := func(a point) float64 { return math.Abs(a.x - t.at) }
					if len(line) == 0 {
						break
					}
					if best := slices.MinFunc(line, func(a, b point) int { return cmp.Compare(distance(a), distance(b)) }); distance(best) < 0.1 {
						p.drawMarker(lineStyle(i).color(), i, p.position(best.x, best.y))
					}
				}
			}
			return p.bottom + 20
		}}, len(legend) > 0
}

// latencyTable returns a table with one row for each configuration and kind of operation.
func latencyTable(run *result.Run) table {
	t := table{Caption: "Latency by configuration and kind of operation, including the time during faults", LeftColumns: 2,
		Header: []string{"configuration", "operation", "count", "not found", "errors", "operations/s", "mean", "min", "p50", "p90", "p99", "p99.9", "max"}}
	for i := range run.Cells {
		c := &run.Cells[i]
		rounds := len(roundsOf(c))
		for _, o := range c.Ops {
			l := o.Latency
			t.Rows = append(t.Rows, []string{cellName(c), escapeUnprintable(o.Kind), formatCount(o.Count), formatCount(o.NotFound),
				errorText(o), formatRate(o.Rate),
				formatMicros(l.Mean), formatMicros(l.Min), formatMicros(l.P50), formatMicros(l.P90),
				formatP99(o, rounds), formatP999(o, rounds), formatMicros(l.Max)})
		}
	}
	return t
}
