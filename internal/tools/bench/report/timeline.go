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

// timeSection draws time lines: first those with faults, then those with errors.
func timeSection(run *result.Run) section {
	s := section{ID: "timeline", Title: "Over time"}
	var cells []*result.Cell
	for i := range run.Cells {
		if len(run.Cells[i].Timeline) > 0 {
			cells = append(cells, &run.Cells[i])
		}
	}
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
	if left := len(cells) - maxTimelines; left > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("%d timelines are drawn, those with faults or errors first; "+
			"the JSON has the other %d.", maxTimelines, left))
		cells = cells[:maxTimelines]
	}
	for _, c := range cells {
		s.Charts = append(s.Charts, timeline(c))
		s.Tables = append(s.Tables, timeTable(c))
		if len(c.Events) > 0 {
			s.Tables = append(s.Tables, eventTable(c))
		}
	}
	return s
}

func hasErrors(c *result.Cell) bool {
	return slices.ContainsFunc(c.Timeline, func(p result.Point) bool { return p.Errors > 0 })
}

// strand is one of the lines of a time line, broken where there is no value.
type strand struct {
	name   string
	style  style
	pieces [][]point
}

// follow returns a strand through the values of a cell's intervals, each at its middle.
func follow(c *result.Cell, name string, s style, value func(result.Point) float64) strand {
	line, broken := strand{name: name, style: s}, true
	for _, p := range c.Timeline {
		v := value(p)
		if !usable(v) {
			broken = true
			continue
		}
		if broken {
			line.pieces, broken = append(line.pieces, nil), false
		}
		last := &line.pieces[len(line.pieces)-1]
		*last = append(*last, point{p.At + p.Seconds/2, v})
	}
	return line
}

// row is one of the panels of a time line.
type row struct {
	strands     []strand
	logarithmic bool
}

// axis has all values of the strands on it.
func (r row) axis() axis {
	lo, hi := math.Inf(1), 0.0
	for _, s := range r.strands {
		for _, p := range slices.Concat(s.pieces...) {
			lo, hi = min(lo, p.y), max(hi, p.y)
		}
	}
	switch {
	case !r.logarithmic:
		return linear(0, hi, 3, short)
	case lo > hi:
		lo, hi = 3, 4
	}
	return logarithmic(math.Pow(10, lo), math.Pow(10, hi), 5, tickMicros)
}

// timeline draws throughput, latency and errors of one cell above each other.
func timeline(c *result.Cell) chart {
	rows := []row{
		{[]strand{follow(c, "operations/s", 0, func(p result.Point) float64 { return float64(p.Count) / p.Seconds })}, false},
		{[]strand{
			follow(c, "p50", 2, func(p result.Point) float64 { return math.Log10(p.P50) }), // none if there was no operation
			follow(c, "p99", 1, func(p result.Point) float64 { return math.Log10(p.P99) }),
		}, true},
	}
	sub := "operations/s and latency (log) over time"
	if hasErrors(c) {
		rows = append(rows, row{[]strand{follow(c, "errors/s", 7, func(p result.Point) float64 { return float64(p.Errors) / p.Seconds })}, false})
		sub = "operations/s, latency (log), errors/s over time"
	}
	var keys []key
	for _, r := range rows {
		for _, s := range r.strands {
			keys = append(keys, key{s.name, s.style.sign(true, false)})
		}
	}
	var events []string
	for i, e := range c.Events {
		what := clip(e.Name+" "+strings.Join(e.Nodes, ", "), 48)
		events = append(events, fmt.Sprintf("%d: %s, %s to %s", i+1, what, significant(e.Begin), inSeconds(e.End)))
		keys = append(keys, key{events[i], swatch(shade)})
	}
	last := c.Timeline[len(c.Timeline)-1]
	seconds := last.At + last.Seconds
	return chart{ID: "timeline", title: cellName(c), sub: sub, keys: keys, Wide: len(events) > 0,
		desc: fmt.Sprintf("Throughput, p50 and p99, and errors, over %s. Faults: %s.", inSeconds(seconds),
			cmp.Or(strings.Join(events, "; "), "none")),
		draw: func(d *drawing, top float64) float64 { return drawRows(d, top, rows, c.Events, seconds) }}
}

// drawRows draws panels above each other, with one axis of seconds and faults behind them.
func drawRows(d *drawing, top float64, rows []row, events []result.Event, seconds float64) float64 {
	left := 0.0
	for _, r := range rows {
		left = max(left, r.axis().room())
	}
	time := linear(0, seconds, 6, significant)
	time.hi = seconds
	const high = 92
	for i, r := range rows {
		p := panel{d, left, top + 6, d.wide - 6, top + high, time, r.axis()}
		if i < len(rows)-1 {
			p.x.ticks = nil
		}
		for j, e := range events {
			from, to := p.at(e.Begin, 0).x, p.at(min(e.End, seconds), 0).x
			p.box(shade, from, p.top, to-from, p.bottom-p.top)
			if i == 0 {
				p.write(ink, labelSize, begins, point{from + 3, p.top + 12}, fmt.Sprint(j+1))
			}
		}
		p.grid()
		for _, s := range r.strands {
			for _, piece := range s.pieces {
				p.curve(s.style, piece)
			}
		}
		top += high + 12
	}
	return top + 8
}

// eventTable has the faults of a cell.
func eventTable(c *result.Cell) table {
	t := table{Caption: cellName(c) + ": faults", Left: 4, Head: []string{"fault", "nodes", "begin", "end"}}
	for _, e := range c.Events {
		t.Rows = append(t.Rows, []string{printable(e.Name), printable(strings.Join(e.Nodes, ", ")), inSeconds(e.Begin), inSeconds(e.End)})
	}
	return t
}

// timeTable has the intervals of a time line.
func timeTable(c *result.Cell) table {
	t := table{Caption: cellName(c), Head: []string{"from", "length", "operations", "errors", "p50", "p99", "max"}}
	for _, p := range c.Timeline {
		t.Rows = append(t.Rows, []string{inSeconds(p.At), inSeconds(p.Seconds), thousands(p.Count), thousands(p.Errors),
			inMicros(p.P50), inMicros(p.P99), inMicros(p.Max)})
	}
	return t
}
