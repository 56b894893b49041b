package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

const (
	tradeOffWidth  = 540 // on a wide screen, where the chart is next to the conclusion
	tradeOffHeight = 290
	labelHeight    = 16
	markRadius     = 5
	// maxLabelShift is the number of label heights by which a label may be moved away from its mark.
	maxLabelShift = 9
)

// The marks of configurations with and without R+W>N differ in colour and in shape.
var (
	overlapMark   = markStyle{series[0], 0}
	noOverlapMark = markStyle{series[1], 2}
)

type markStyle struct {
	color role
	shape int
}

func (m markStyle) sign(d *drawing, at point) {
	d.largeMark(m.color, m.shape, markRadius, point{at.x + signWidth/2, at.y})
}

// tradeOffChart plots each configuration's mean latency against its share of stale reads. It returns false if fewer than
// two configurations have both figures.
func tradeOffChart(run *result.Run) (chart, bool) {
	ranked, _ := rank(run.Cells)
	cells := keep(ranked, func(c *result.Cell) bool { return c.StaleReads != nil && c.StaleReads.Enough })
	if len(cells) < 2 {
		return chart{}, false
	}
	// The recommended configuration comes first, so that its label gets the best place.
	recommended := slices.IndexFunc(cells, neverStale)
	fastest, slowest := meanLatency(cells[0]), meanLatency(cells[len(cells)-1])
	if recommended > 0 {
		best := cells[recommended]
		cells = slices.Insert(slices.Delete(cells, recommended, recommended+1), 0, best)
	}
	stalest := 0.05
	for _, c := range cells {
		stalest = max(stalest, staleShare(c))
	}
	x, y := linear(0, stalest, 4, tickPercent), logarithmic(fastest/1.1, slowest*1.1, 8, tickMicros)
	x.lo = -x.hi / 25 // so that the marks at 0% do not lie on the frame
	prefix, sub := sharedN(cells), "Mean latency (log scale); lower left is better"
	if prefix != "" {
		sub = strings.TrimSpace(prefix) + ". " + sub
	}
	return chart{ID: "latency-staleness", title: "Latency against stale reads", sub: sub, Wide: true, width: tradeOffWidth,
		keys: []key{{"R+W>N", overlapMark.sign}, {"R+W≤N", noOverlapMark.sign}},
		desc: fmt.Sprintf("Scatter plot of %s. The summary table has the same figures.", plural(len(cells), "configuration")),
		draw: func(d *drawing, top float64) float64 {
			p := panel{d, y.room(), top + 8, d.wide - 14, top + tradeOffHeight, x, y}
			p.grid()
			p.write(muted, labelSize, centered, point{(p.left + p.right) / 2, p.bottom + 36}, "stale reads right after a write")
			p.scatter(cells, prefix, recommended >= 0)
			return p.bottom + 42
		}}, true
}

// staleShare is the share of stale reads right after a write. It is NaN if there are too few samples.
func staleShare(c *result.Cell) float64 {
	if c.StaleReads == nil || !c.StaleReads.Enough {
		return math.NaN()
	}
	return float64(c.StaleReads.Stale) / float64(c.StaleReads.Reads)
}

// sharedN returns the beginning of the names, such as "N=3 ", if all configurations have the same N.
func sharedN(cells []*result.Cell) string {
	prefix := fmt.Sprintf("N=%d ", cells[0].Levels.N)
	if slices.ContainsFunc(cells, func(c *result.Cell) bool { return !strings.HasPrefix(c.Name, prefix) }) {
		return ""
	}
	return prefix
}

// scatter draws a mark for each configuration, and a label where there is room. If highlight is set, the first label is bold.
func (p panel) scatter(cells []*result.Cell, prefix string, highlight bool) {
	marks := make([]point, len(cells))
	var taken []rectangle
	for i, c := range cells {
		marks[i] = p.at(staleShare(c), math.Log10(meanLatency(c)))
		taken = append(taken, rectangle{marks[i].x - markRadius, marks[i].y - markRadius, marks[i].x + markRadius, marks[i].y + markRadius})
	}
	for i, c := range cells {
		text := clip(strings.TrimPrefix(cellName(c), prefix), 28) + ": " + inMicros(meanLatency(c))
		if i == 0 && highlight {
			text += ", fastest without stale reads"
		} else if c.StaleReads.Stale == 0 && staleFault(c) != nil {
			text += ", stale during the " + clip(staleFault(c).Name, 12)
		}
		text = fit(text, labelSize, p.right-p.left-40)
		box, ok := placeLabel(marks[i], lengthOf(text, labelSize), rectangle{p.left, p.top - labelHeight/2, p.right, p.bottom}, taken)
		if !ok {
			continue
		}
		taken = append(taken, box)
		near, anchor := point{box.left, box.top + labelHeight/2}, begins
		if box.right < marks[i].x {
			near.x, anchor = box.right, ends
		}
		p.line(muted, 0.75, nil, marks[i], point{near.x + (anchor*2-1)*3, near.y})
		p.write(ink, labelSize, anchor, point{near.x, near.y + 4}, text)
		p.shapes[len(p.shapes)-1].bold = i == 0 && highlight
		p.shapes[len(p.shapes)-1].halo = true
	}
	for i, c := range cells {
		style := noOverlapMark
		if c.Overlap {
			style = overlapMark
		}
		p.largeMark(style.color, style.shape, markRadius, marks[i])
	}
}

type rectangle struct{ left, top, right, bottom float64 }

func (r rectangle) intersects(o rectangle) bool {
	return r.left < o.right && o.left < r.right && r.top < o.bottom && o.top < r.bottom
}

func (r rectangle) within(o rectangle) bool {
	return r.left >= o.left && r.right <= o.right && r.top >= o.top && r.bottom <= o.bottom
}

// placeLabel returns the free place for a label that is nearest to its mark, on the right of the mark if possible.
func placeLabel(mark point, width float64, area rectangle, taken []rectangle) (rectangle, bool) {
	const gap, step = 22, 4
	for shift := 0.0; shift <= maxLabelShift*labelHeight; shift += step {
		for _, left := range []float64{mark.x + gap, mark.x - gap - width} {
			for _, middle := range []float64{mark.y - shift, mark.y + shift} {
				box := rectangle{left, middle - labelHeight/2, left + width, middle + labelHeight/2}
				if box.within(area) && !slices.ContainsFunc(taken, box.intersects) {
					return box, true
				}
			}
		}
	}
	return rectangle{}, false
}
