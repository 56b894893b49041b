package report

import (
	"fmt"
	"math"

	"cartwheel/internal/tools/bench/result"
)

// metric is one number of a cell.
type metric struct {
	id, title string
	value     func(*result.Cell) float64 // not a number: the cell has none
	format    func(float64) string
	slower    bool // more is worse
}

// metrics are what the overview shows of the given cells.
func metrics(cells []result.Cell) []metric {
	list := []metric{{id: "throughput", title: "Throughput, operations per second", format: short,
		value: func(c *result.Cell) float64 { return op(c, all).Rate }}}
	for _, kind := range kinds(cells) {
		id, title := slug(kind), "Latency of "+clip(kind, 16)
		list = append(list,
			metric{id: "latency-p50-" + id, title: title + ", p50", format: inMicros, slower: true,
				value: func(c *result.Cell) float64 { return op(c, kind).Latency.P50 }},
			metric{id: "latency-p99-" + id, title: title + ", p99", format: inMicros, slower: true,
				value: func(c *result.Cell) float64 { return op(c, kind).Latency.P99 }})
	}
	if measuredStaleness(cells) {
		list = append(list, metric{id: "fresh", title: "Stale reads right after a write", slower: true, value: staleShare, format: roundShare})
	}
	return list
}

// known is the metric of a cell if that can be drawn.
func (x metric) known(c *result.Cell) (v float64, ok bool) {
	v = x.value(c)
	return v, usable(v) && v >= 0
}

// spread describes the least and the most value of cells.
func (x metric) spread(cells []*result.Cell) (least, most float64, text string) {
	least, most = math.Inf(1), math.Inf(-1)
	for _, c := range cells {
		if v, ok := x.known(c); ok {
			least, most = min(least, v), max(most, v)
		}
	}
	if least > most {
		return 0, 1, "No configuration has a value."
	}
	return least, most, fmt.Sprintf("The values lie between %s and %s.", x.format(least), x.format(most))
}

// heatMap draws a metric over a matrix: R to the right, W upwards.
func heatMap(m *matrix, x metric) chart {
	_, most, text := x.spread(m.cells) // the scale begins at 0, so that noise does not look like a difference
	scale := moreIsBlue
	if x.slower {
		scale = slowerIsOrange
	}
	borders, sub := m.borders(), m.name
	if len(borders) > 0 {
		sub += "; R+W>N above the heavy line"
	}
	cols, rows := len(m.rs), len(m.ws)
	return chart{ID: x.id + "-" + slug(m.name), title: x.title, sub: sub,
		desc: fmt.Sprintf("Heat map of %d by %d configurations, R to the right, W upwards. %s", cols, rows, text),
		draw: func(d *drawing, top float64) float64 {
			left := 0.0
			for _, w := range m.ws {
				left = max(left, lengthOf(levelName("W", w), tickSize)+12) // W is a wide letter
			}
			wide, high := (d.wide-left)/float64(cols), min(max(48, 144/float64(rows)), 300/float64(rows))
			at := func(col, row float64) point { return point{left + col*wide, top + (float64(rows)-row)*high} }
			for j, w := range m.ws {
				d.write(muted, tickSize, ends, point{left - 8, at(0, float64(j)+0.5).y + 4}, levelName("W", w))
				for i, r := range m.rs {
					color, over, text := rule, ink, dash
					if v, ok := x.known(m.at(r, w)); ok {
						step := 0
						if most > 0 {
							step = int(v/most*float64(len(scale)-1) + 0.5)
						}
						color, over, text = scale[step], readable(step), x.format(v)
					}
					corner := at(float64(i), float64(j)+1)
					d.box(color, corner.x+1, corner.y+1, wide-2, high-2)
					d.write(over, min(14, wide/5), centered, point{corner.x + wide/2, corner.y + high/2 + 5}, text)
				}
			}
			for _, pen := range []struct {
				color role
				width float64
			}{{paper, 6}, {ink, 2.5}} {
				for _, b := range borders {
					d.line(pen.color, pen.width, nil, at(b[0].x, b[0].y), at(b[1].x, b[1].y))
				}
			}
			for i, r := range m.rs {
				d.write(muted, tickSize, centered, point{at(float64(i)+0.5, 0).x, at(0, 0).y + 16}, levelName("R", r))
			}
			return at(0, 0).y + 20
		}}
}

// borders returns the lines between the configurations with R+W>N and the others, in columns from the left and rows
// from the bottom.
func (m *matrix) borders() (lines [][2]point) {
	overlap := func(i, j int) bool { return m.at(m.rs[i], m.ws[j]).Overlap }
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
