package report

import (
	"cmp"
	"fmt"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

const (
	// maxBars is the number of bars in one chart. Further bars continue in another chart.
	maxBars   = 15
	barHeight = 14
	maxStacks = 8 // segments per bar; any further nodes share the last segment
)

// bar is a horizontal bar with one or more segments. Its name is drawn above it, and its total to
// its right.
type bar struct {
	name     string
	segments []float64 // finite and not negative
}

func (b bar) total() (sum float64) {
	for _, s := range b.segments {
		sum += s
	}
	return sum
}

// drawBars returns a chart.draw function that draws the bars one below the other. Segments are
// numbered if they are wide enough.
func drawBars(bars []bar, format func(float64) string) func(*drawing, float64) float64 {
	return func(d *drawing, top float64) float64 {
		longest, labelWidth := 0.0, 0.0
		for _, b := range bars {
			longest, labelWidth = max(longest, b.total()), max(labelWidth, estimateWidth(format(b.total()), labelSize)+8)
		}
		longest = cmp.Or(longest, 1)
		for _, b := range bars {
			top = d.drawWrapped(inkColor, labelSize, point{0, top + labelSize}, b.name) + 5
			x := 0.0
			for i, s := range b.segments {
				length := s / longest * (d.width - labelWidth)
				d.fillRect(seriesColors[i%len(seriesColors)], x, top, max(length-1, 0), barHeight)
				if len(b.segments) > 1 && length > 16 {
					d.drawText(paperColor, 10, alignCenter, point{x + length/2, top + 11}, fmt.Sprint(i+1))
				}
				x += length
			}
			d.drawText(mutedColor, labelSize, alignLeft, point{x + 6, top + 11}, format(b.total()))
			top += barHeight + 9
		}
		return top
	}
}

// barGroups divides bars into charts of about equal size. It returns no chart for a single bar,
// because there is nothing to compare.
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

// metricBars returns bar charts of one metric, for the configurations that are not part of a heat
// map.
func metricBars(cells []*result.Cell, x metric) (charts []chart) {
	var bars []bar
	for _, c := range cells {
		if v, ok := x.valueOf(c); ok {
			bars = append(bars, bar{cellName(c), []float64{v}})
		}
	}
	_, _, text := x.valueRange(cells)
	for _, group := range barGroups(bars) {
		charts = append(charts, chart{ID: "bars-" + x.id, title: x.title, subtitle: "by configuration",
			altText: fmt.Sprintf("Bars of %s. %s", pluralize(len(group), "configuration"), text), draw: drawBars(group, x.format)})
	}
	return charts
}

// cpuCharts returns bar charts of each configuration's CPU time per operation, with one stacked
// segment for each node.
func cpuCharts(cells []result.Cell) (charts []chart) {
	var measured []*result.Cell
	var nodes []string
	for i := range cells {
		c := &cells[i]
		if len(c.Nodes) > 0 && isFinite(cpuPerOp(c, c.Nodes...)) {
			measured = append(measured, c)
		}
		for _, u := range c.Nodes {
			nodes = appendUnique(nodes, u.Name)
		}
	}
	var legend []legendEntry
	for i, name := range nodes[:min(len(nodes), maxStacks)] {
		if i == maxStacks-1 && len(nodes) > maxStacks {
			name = fmt.Sprintf("the other %d", len(nodes)-i)
		}
		legend = append(legend, legendEntry{fmt.Sprintf("%d: %s", i+1, name), swatchSymbol(seriesColors[i])})
	}
	var bars []bar
	for _, c := range measured {
		b := bar{cellName(c), make([]float64, len(legend))}
		for _, u := range c.Nodes {
			if v := cpuPerOp(c, u); isFinite(v) {
				b.segments[min(slices.Index(nodes, u.Name), maxStacks-1)] += v
			}
		}
		bars = append(bars, b)
	}
	for _, group := range barGroups(bars) {
		charts = append(charts, chart{ID: "cpu", title: "CPU time per operation", subtitle: "user and system time, by node", legend: legend,
			altText: fmt.Sprintf("Stacked bars of %s, with one segment per node (%s).", pluralize(len(group), "configuration"), pluralize(len(nodes), "node")),
			draw:    drawBars(group, formatMicros)})
	}
	return charts
}
