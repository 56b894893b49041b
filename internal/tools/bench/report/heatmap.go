package report

import (
	"fmt"
	"math"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// metric is a quantity by which heat maps and bar charts compare configurations.
type metric struct {
	id, title     string
	value         func(*result.Cell) float64 // NaN if the configuration has no value
	format        func(float64) string
	lowerIsBetter bool
}

// comparisonMetrics returns the metrics by which the configurations are compared: throughput, p50
// and p99 latency for each kind of operation, and stale reads if they were measured.
func comparisonMetrics(cells []result.Cell) []metric {
	list := []metric{{id: "throughput", title: "Throughput, operations per second", format: formatCompact,
		value: func(c *result.Cell) float64 { return faultFreeOp(c, kindAll).Rate }}}
	for _, kind := range operationKinds(cells) {
		id, title := slugify(kind), "Latency of "+truncate(kind, 16)
		list = append(list,
			metric{id: "latency-p50-" + id, title: title + ", p50", format: formatMicros, lowerIsBetter: true,
				value: func(c *result.Cell) float64 { return faultFreeOp(c, kind).Latency.P50 }},
			metric{id: "latency-p99-" + id, title: title + ", p99", format: formatMicros, lowerIsBetter: true,
				value: func(c *result.Cell) float64 { return faultFreeOp(c, kind).Latency.P99 }})
	}
	addStale := func(id, title string, count func(*result.Cell) *result.StaleReads) {
		if slices.ContainsFunc(cells, func(c result.Cell) bool { return isRough(count(&c)) }) {
			title += roughRemark
		}
		list = append(list, metric{id: id, title: title, lowerIsBetter: true, format: wholePercent,
			value: func(c *result.Cell) float64 { return staleShare(count(c)) }})
	}
	if hasStalenessResults(cells) {
		addStale("fresh", "Stale reads right after a write", func(c *result.Cell) *result.StaleReads { return c.StaleReads })
		if s := cells[0].StaleReads; s != nil && s.SameZone != nil {
			addStale("fresh-same-zone", "Stale reads in the same zone", func(c *result.Cell) *result.StaleReads { return c.StaleReads.SameZone })
			addStale("fresh-other-zone", "Stale reads in another zone", func(c *result.Cell) *result.StaleReads { return c.StaleReads.OtherZone })
		}
	}
	return list
}

// valueOf returns the metric's value for a configuration, and whether that value is finite and not
// negative.
func (x metric) valueOf(c *result.Cell) (v float64, ok bool) {
	v = x.value(c)
	return v, isFinite(v) && v >= 0
}

// valueRange returns the lowest and the highest value of the metric among cells, and a sentence
// that states this range.
func (x metric) valueRange(cells []*result.Cell) (lowest, highest float64, text string) {
	lowest, highest = math.Inf(1), math.Inf(-1)
	for _, c := range cells {
		if v, ok := x.valueOf(c); ok {
			lowest, highest = min(lowest, v), max(highest, v)
		}
	}
	if lowest > highest {
		return 0, 1, "No configuration has a value."
	}
	return lowest, highest, fmt.Sprintf("The values lie between %s and %s.", x.format(lowest), x.format(highest))
}

// heatMap returns a heat map of a metric over a full matrix. R increases to the right, and W
// increases upwards.
func heatMap(m *matrix, x metric) chart {
	// The colour scale starts at 0, so that noise does not look like a difference.
	_, highest, text := x.valueRange(m.cells)
	scale := blueScale
	if x.lowerIsBetter {
		scale = orangeScale
	}
	borders, sub := m.overlapBorders(), m.name
	if len(borders) > 0 {
		sub += "; R+W>N above the heavy line"
	}
	cols, rows := len(m.rs), len(m.ws)
	return chart{ID: x.id + "-" + slugify(m.name), title: x.title, subtitle: sub,
		altText: fmt.Sprintf("Heat map of %d by %d configurations, R to the right, W upwards. %s", cols, rows, text),
		draw: func(d *drawing, top float64) float64 {
			left := 0.0
			for _, w := range m.ws {
				left = max(left, estimateWidth(quorumLabel("W", w), tickSize)+12) // W is a wide letter.
			}
			cellWidth, cellHeight := (d.width-left)/float64(cols), min(max(48, 144/float64(rows)), 300/float64(rows))
			at := func(col, row float64) point { return point{left + col*cellWidth, top + (float64(rows)-row)*cellHeight} }
			for j, w := range m.ws {
				d.drawText(mutedColor, tickSize, alignRight, point{left - 8, at(0, float64(j)+0.5).y + 4}, quorumLabel("W", w))
				for i, r := range m.rs {
					color, labelColor, text := ruleColor, inkColor, dash
					if v, ok := x.valueOf(m.cellAt(r, w)); ok {
						step := 0
						if highest > 0 {
							step = int(v/highest*float64(len(scale)-1) + 0.5)
						}
						color, labelColor, text = scale[step], textColorOn(step), x.format(v)
					}
					corner := at(float64(i), float64(j)+1)
					d.fillRect(color, corner.x+1, corner.y+1, cellWidth-2, cellHeight-2)
					d.drawText(labelColor, min(14, cellWidth/5), alignCenter, point{corner.x + cellWidth/2, corner.y + cellHeight/2 + 5}, text)
				}
			}
			for _, pen := range []struct {
				color themeColor
				width float64
			}{{paperColor, 6}, {inkColor, 2.5}} {
				for _, b := range borders {
					d.drawLine(pen.color, pen.width, nil, at(b[0].x, b[0].y), at(b[1].x, b[1].y))
				}
			}
			for i, r := range m.rs {
				d.drawText(mutedColor, tickSize, alignCenter, point{at(float64(i)+0.5, 0).x, at(0, 0).y + 16}, quorumLabel("R", r))
			}
			return at(0, 0).y + 20
		}}
}

// overlapBorders returns the line segments that separate the configurations with R+W>N from the
// others. Their coordinates are columns from the left and rows from the bottom.
func (m *matrix) overlapBorders() (lines [][2]point) {
	overlap := func(i, j int) bool { return m.cellAt(m.rs[i], m.ws[j]).Overlap }
	for i := range m.rs {
		for j := range m.ws {
			x, y := float64(i), float64(j)
			if i > 0 && overlap(i, j) != overlap(i-1, j) {
				lines = append(lines, [2]point{{x, y}, {x, y + 1}})
			}
			if j > 0 && overlap(i, j) != overlap(i, j-1) {
				lines = append(lines, [2]point{{x, y}, {x + 1, y}})
			}
		}
	}
	return lines
}
