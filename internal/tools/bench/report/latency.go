package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// maxLines is how many distributions one chart of cells that form no matrix has.
const maxLines = 5

// distributions are the cells whose latencies are drawn over each other.
type distributions struct {
	title string
	cells []*result.Cell
	names []string
}

func (d *distributions) add(name string, c *result.Cell) {
	d.names, d.cells = append(d.names, name), append(d.cells, c)
}

// group divides the cells: those of a matrix so that what decides about the kind, R for reads and
// W for writes, differs within a chart; the rest in groups.
func group(kind string, full []*matrix, others []*result.Cell) (all []distributions) {
	for _, m := range full {
		reads := kind == "get" || kind == "all"
		fixed, differ, letters := m.rs, m.ws, [2]string{"R", "W"}
		if reads {
			fixed, differ, letters = m.ws, m.rs, [2]string{"W", "R"}
		}
		for _, a := range fixed {
			d := distributions{title: m.name + " " + levelName(letters[0], a)}
			for _, b := range differ {
				c := m.at(a, b)
				if reads {
					c = m.at(b, a)
				}
				d.add(levelName(letters[1], b), c)
			}
			all = append(all, d)
		}
	}
	for part := range slices.Chunk(others, maxLines) {
		d := distributions{title: "by configuration"}
		for _, c := range part {
			d.add(cellName(c), c)
		}
		all = append(all, d)
	}
	return all
}

// nines is the place of a quantile on its axis: 90 %, 99 % and 99.9 % lie at the same distance.
func nines(q float64) float64 { return -math.Log10(1 - q) }

// distribution returns that of an operation: nines, and the logarithm of the time. The fastest tenth is
// left out: nobody waits for it, and it would take most of the axis.
func distribution(o result.Op) (points []point) {
	l := o.Latency
	if len(l.Curve) == 0 {
		l.Curve = []result.Quantile{{Q: 0.5, Micros: l.P50}, {Q: 0.9, Micros: l.P90}, {Q: 0.99, Micros: l.P99}, {Q: 0.999, Micros: l.P999}}
	}
	for _, q := range l.Curve {
		if q.Q >= 0.1 && q.Q <= 0.999999 && usable(q.Micros) && q.Micros > 0 {
			points = append(points, point{nines(q.Q), math.Log10(q.Micros)})
		}
	}
	slices.SortStableFunc(points, func(a, b point) int { return cmp.Compare(a.x, b.x) })
	return points
}

// latencySection draws the distributions of each kind of operation, all on the same axes.
func latencySection(run *result.Run) section {
	s := section{ID: "distribution", Title: "Latency distribution", Tables: []table{latencyTable(run)},
		Notes: []string{"Each line shows latency by percentile, while no fault was in force: one request in a hundred is slower than " +
			"the value at 99%. All charts of one kind of operation have the same logarithmic time axis."}}
	full, others := matrices(run.Cells)
	for _, kind := range kinds(run.Cells) {
		lo, hi, right := math.Inf(1), math.Inf(-1), 1.0
		for i := range run.Cells {
			for _, p := range distribution(op(&run.Cells[i], kind)) {
				lo, hi, right = min(lo, p.y), max(hi, p.y), max(right, p.x)
			}
		}
		if lo > hi {
			continue
		}
		times := logarithmic(math.Pow(10, lo), math.Pow(10, hi), 12, tickMicros)
		shares := axis{hi: right * 1.02}
		for _, q := range []float64{0.5, 0.9, 0.99, 0.999, 0.9999, 0.99999, 0.999999} {
			shares.ticks = append(shares.ticks, tick{nines(q), tickPercent(q)})
		}
		for _, d := range group(kind, full, others) {
			if c, ok := d.chart(kind, shares, times); ok {
				s.Charts = append(s.Charts, c)
			}
		}
	}
	return s
}

// chart draws the distributions of one kind; ok is false if there is none.
func (d distributions) chart(kind string, shares, times axis) (c chart, ok bool) {
	var lines [][]point
	var keys []key
	for i, cell := range d.cells {
		lines = append(lines, distribution(op(cell, kind)))
		if len(lines[i]) > 0 {
			keys = append(keys, key{d.names[i], style(i).sign(true, true)})
		}
	}
	return chart{ID: "distribution-" + slug(kind), title: "Latency of " + clip(kind, 16) + ", " + d.title,
		sub: "latency (log scale) by percentile", keys: keys,
		desc: fmt.Sprintf("Lines of %s, which show the latency at each percentile.", plural(len(keys), "configuration")),
		draw: func(on *drawing, top float64) float64 {
			p := panel{on, times.room(), top + 6, on.wide - 6, top + 206, shares, times}
			p.grid()
			for i, line := range lines {
				p.curve(style(i), line)
				for _, t := range shares.ticks { // marks on every point would hide the line
					near := func(a point) float64 { return math.Abs(a.x - t.at) }
					if len(line) == 0 {
						break
					}
					if best := slices.MinFunc(line, func(a, b point) int { return cmp.Compare(near(a), near(b)) }); near(best) < 0.1 {
						p.mark(style(i).color(), i, p.at(best.x, best.y))
					}
				}
			}
			return p.bottom + 20
		}}, len(keys) > 0
}

// latencyTable has one row for each cell and kind of operation.
func latencyTable(run *result.Run) table {
	t := table{Caption: "Latency by configuration and kind of operation, including the time during faults", Left: 2,
		Head: []string{"configuration", "operation", "count", "not found", "errors", "operations/s", "mean", "min", "p50", "p90", "p99", "p99.9", "max"}}
	for i := range run.Cells {
		c := &run.Cells[i]
		for _, o := range c.Ops {
			l := o.Latency
			t.Rows = append(t.Rows, []string{cellName(c), printable(o.Kind), thousands(o.Count), thousands(o.NotFound),
				errorText(o), perSecond(o.Rate),
				inMicros(l.Mean), inMicros(l.Min), inMicros(l.P50), inMicros(l.P90), inMicros(l.P99), inMicros(l.P999), inMicros(l.Max)})
		}
	}
	return t
}
