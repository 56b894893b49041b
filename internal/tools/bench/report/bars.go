package report

import (
	"fmt"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

const (
	// maxBars is how many cells one chart of bars has; more continue in the next.
	maxBars   = 15
	barHeight = 14
	maxStacks = 8 // nodes with a segment of their own; the rest share the last
)

// bar is a horizontal bar of one or more segments, its name above and its length behind it.
type bar struct {
	name     string
	segments []float64 // usable and not negative
}

func (b bar) total() (sum float64) {
	for _, s := range b.segments {
		sum += s
	}
	return sum
}

// drawBars returns what draws bars below each other. Segments are numbered where they have room for it.
func drawBars(bars []bar, format func(float64) string) func(*drawing, float64) float64 {
	return func(d *drawing, top float64) float64 {
		most, room := 0.0, 0.0
		for _, b := range bars {
			most, room = max(most, b.total()), max(room, lengthOf(format(b.total()), labelSize)+8)
		}
		if most == 0 {
			most = 1
		}
		for _, b := range bars {
			d.write(ink, labelSize, begins, point{0, top + labelSize}, fit(b.name, labelSize, d.wide))
			top += labelSize + 5
			x := 0.0
			for i, s := range b.segments {
				length := s / most * (d.wide - room)
				d.box(series[i%len(series)], x, top, max(length-1, 0), barHeight)
				if len(b.segments) > 1 && length > 16 {
					d.write(paper, 10, centered, point{x + length/2, top + 11}, fmt.Sprint(i+1))
				}
				x += length
			}
			d.write(muted, labelSize, begins, point{x + 6, top + 11}, format(b.total()))
			top += barHeight + 9
		}
		return top
	}
}

// barGroups divides bars into charts of about equal size. It returns none for a single bar, which compares nothing.
func barGroups(bars []bar) [][]bar {
	if len(bars) < 2 {
		return nil
	}
	groups := make([][]bar, (len(bars)+maxBars-1)/maxBars)
	for i := range groups {
		groups[i] = bars[i*len(bars)/len(groups) : (i+1)*len(bars)/len(groups)]
	}
	return groups
}

// metricBars draws a metric for configurations that are not part of a heat map.
func metricBars(cells []*result.Cell, x metric) (charts []chart) {
	var bars []bar
	for _, c := range cells {
		if v, ok := x.known(c); ok {
			bars = append(bars, bar{cellName(c), []float64{v}})
		}
	}
	_, _, text := x.spread(cells)
	for _, group := range barGroups(bars) {
		charts = append(charts, chart{ID: "bars-" + x.id, title: x.title, sub: "by configuration",
			desc: fmt.Sprintf("Bars of %s. %s", plural(len(group), "configuration"), text), draw: drawBars(group, x.format)})
	}
	return charts
}

// cpuCharts draws the processor time per operation of each node, stacked.
func cpuCharts(cells []result.Cell) (charts []chart) {
	var measured []*result.Cell
	var nodes []string
	for i := range cells {
		c := &cells[i]
		if len(c.Nodes) > 0 && usable(cpuPerOp(c, c.Nodes...)) {
			measured = append(measured, c)
		}
		for _, u := range c.Nodes {
			nodes = insert(nodes, u.Name)
		}
	}
	var keys []key
	for i, name := range nodes[:min(len(nodes), maxStacks)] {
		if i == maxStacks-1 && len(nodes) > maxStacks {
			name = fmt.Sprintf("the other %d", len(nodes)-i)
		}
		keys = append(keys, key{fmt.Sprintf("%d: %s", i+1, name), swatch(series[i])})
	}
	var bars []bar
	for _, c := range measured {
		b := bar{cellName(c), make([]float64, len(keys))}
		for _, u := range c.Nodes {
			if v := cpuPerOp(c, u); usable(v) {
				b.segments[min(slices.Index(nodes, u.Name), maxStacks-1)] += v
			}
		}
		bars = append(bars, b)
	}
	for _, group := range barGroups(bars) {
		charts = append(charts, chart{ID: "cpu", title: "CPU time per operation", sub: "user and system time, by node", keys: keys,
			desc: fmt.Sprintf("Stacked bars of %s, with one segment per node (%s).", plural(len(group), "configuration"), plural(len(nodes), "node")),
			draw: drawBars(group, inMicros)})
	}
	return charts
}
