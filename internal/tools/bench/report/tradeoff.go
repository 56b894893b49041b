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
	// maxLabelShift is the number of label heights by which a label may be moved away from its
	// marker.
	maxLabelShift = 9
)

// The markers of configurations with and without R+W>N differ in both colour and shape.
var (
	overlapMark   = markStyle{seriesColors[0], 0}
	noOverlapMark = markStyle{seriesColors[1], 2}
)

type markStyle struct {
	color themeColor
	shape int
}

// drawSymbol draws the marker as a legend symbol.
func (m markStyle) drawSymbol(d *drawing, at point) {
	d.drawSizedMarker(m.color, m.shape, markRadius, point{at.x + symbolWidth/2, at.y})
}

// tradeOffChart plots each configuration's mean latency against its share of stale reads. It
// returns false if fewer than two configurations have both values.
func tradeOffChart(run *result.Run) (chart, bool) {
	ranked, _ := rankByLatency(run.Cells)
	cells := filterCells(ranked, func(c *result.Cell) bool { return isFinite(staleShare(c.StaleReads)) })
	if len(cells) < 2 {
		return chart{}, false
	}
	// Move the recommended configuration to the front, so that its label gets the best position.
	ch := choose(run)
	recommended := slices.Index(cells, ch.best)
	fastest, slowest := meanLatency(cells[0]), meanLatency(cells[len(cells)-1])
	if recommended > 0 {
		best := cells[recommended]
		cells = slices.Insert(slices.Delete(cells, recommended, recommended+1), 0, best)
	}
	stalest := 0.05
	for _, c := range cells {
		stalest = max(stalest, staleShare(c.StaleReads))
	}
	x, y := linearAxis(0, stalest, 4, tickPercent), logAxis(fastest/1.1, slowest*1.1, 8, tickMicros)
	// Keep the markers at 0% off the edge of the panel.
	x.lo = -x.hi / 25
	prefix, sub := sharedNPrefix(cells), "Mean latency with a context (log scale); lower left is better"
	if run.Load.Writes == result.WithoutContext {
		sub = "Mean latency, no context (log scale); lower left is better"
	}
	if prefix != "" {
		sub = strings.TrimSpace(prefix) + ". " + sub
	}
	title := "Latency against stale reads"
	if slices.ContainsFunc(cells, func(c *result.Cell) bool { return isRough(c.StaleReads) }) {
		title += roughRemark
	}
	return chart{ID: "latency-staleness", title: title, subtitle: sub, Wide: true, width: tradeOffWidth,
		legend:  []legendEntry{{"R+W>N", overlapMark.drawSymbol}, {"R+W≤N", noOverlapMark.drawSymbol}},
		altText: fmt.Sprintf("Scatter plot of %s. The summary table has the same figures.", pluralize(len(cells), "configuration")),
		draw: func(d *drawing, top float64) float64 {
			p := panel{d, y.labelWidth(), top + 8, d.width - 14, top + tradeOffHeight, x, y}
			p.drawAxes()
			p.drawText(mutedColor, labelSize, alignCenter, point{(p.left + p.right) / 2, p.bottom + 36}, "stale reads right after a write")
			p.drawScatter(cells, run.Cluster, ch.side, prefix, recommended >= 0)
			return p.bottom + 42
		}}, true
}

// staleShare returns the share of stale reads, or NaN if s is nil or has no samples.
func staleShare(s *result.StaleReads) float64 {
	if s == nil || s.Reads == 0 {
		return math.NaN()
	}
	return float64(s.Stale) / float64(s.Reads)
}

// roughRemark ends the title of a chart that has a rough share of stale reads.
const roughRemark = " (few samples)"

// isRough reports whether s has samples, but too few to judge stale reads.
func isRough(s *result.StaleReads) bool { return s != nil && s.Reads > 0 && !s.Enough }

// sharedNPrefix returns the common prefix of the configurations' names, such as "N=3 ", or "" if
// their N differs.
func sharedNPrefix(cells []*result.Cell) string {
	prefix := result.NameOfN(cells[0].Levels.N, cells[0].Levels.PerZone) + " "
	if slices.ContainsFunc(cells, func(c *result.Cell) bool { return !strings.HasPrefix(c.Name, prefix) }) {
		return ""
	}
	return prefix
}

// drawScatter draws a marker for each configuration, and a label if there is space for it. The
// labels omit prefix. If highlight is set, the first configuration is labelled in bold as the
// recommended one.
func (p panel) drawScatter(cells []*result.Cell, cluster result.Cluster, judged side, prefix string, highlight bool) {
	marks := make([]point, len(cells))
	var taken []rectangle
	for i, c := range cells {
		marks[i] = p.position(staleShare(c.StaleReads), math.Log10(meanLatency(c)))
		taken = append(taken, rectangle{marks[i].x - markRadius, marks[i].y - markRadius, marks[i].x + markRadius, marks[i].y + markRadius})
	}
	var labels drawing // The labels come after all lines, so that no line crosses a label.
	for i, c := range cells {
		name := strings.ReplaceAll(cellName(c), "_quorum", "") // The full words are too long for a label.
		text := strings.TrimPrefix(name, prefix) + ": " + formatMicros(meanLatency(c))
		if i == 0 && highlight {
			text += ", recommended"
		} else {
			text += judged.faultRemark(c, cluster)
		}
		lines := wrapText(text, labelSize, p.right-p.left-40)
		width := 0.0
		for _, line := range lines {
			width = max(width, estimateWidth(line, labelSize))
		}
		box, ok := placeLabel(marks[i], width, float64(len(lines))*labelHeight, rectangle{p.left, p.top - labelHeight/2, p.right, p.bottom}, taken)
		if !ok {
			continue
		}
		taken = append(taken, box)
		near, anchor := point{box.left, box.top + labelHeight/2}, alignLeft
		if box.right < marks[i].x {
			near.x, anchor = box.right, alignRight
		}
		p.drawLine(mutedColor, 0.75, nil, marks[i], point{near.x + (anchor*2-1)*3, near.y})
		for j, line := range lines {
			labels.drawText(inkColor, labelSize, anchor, point{near.x, near.y + 4 + float64(j)*labelHeight}, line)
			labels.shapes[len(labels.shapes)-1].bold = i == 0 && highlight
			labels.shapes[len(labels.shapes)-1].halo = true
		}
	}
	p.shapes = append(p.shapes, labels.shapes...)
	for i, c := range cells {
		style := noOverlapMark
		if c.Overlap {
			style = overlapMark
		}
		p.drawSizedMarker(style.color, style.shape, markRadius, marks[i])
	}
}

// faultRemark returns the end of a label, which says what went wrong with a configuration during a fault, or "".
func (s side) faultRemark(c *result.Cell, cluster result.Cluster) string {
	worst, e := s.worstOutcome(c)
	if fatal := s.fatalFault(c, cluster); fatal != nil {
		worst = failed
		e = fatal
	}

	switch {
	case e != nil && worst == failed:
		return ", fails during the " + truncate(e.Name, 12)
	case e != nil && worst == late:
		return ", late during the " + truncate(e.Name, 12)
	case c.StaleReads.Stale == 0 && firstStaleFault(c) != nil:
		return ", stale during the " + truncate(firstStaleFault(c).Name, 12)
	}
	return ""
}

type rectangle struct{ left, top, right, bottom float64 }

func (r rectangle) intersects(o rectangle) bool {
	return r.left < o.right && o.left < r.right && r.top < o.bottom && o.top < r.bottom
}

func (r rectangle) isInside(o rectangle) bool {
	return r.left >= o.left && r.right <= o.right && r.top >= o.top && r.bottom <= o.bottom
}

// placeLabel returns the position nearest to the marker at which a label lies inside area and
// overlaps nothing in taken. It prefers the right side of the marker, and returns false if no
// position is free.
func placeLabel(mark point, width, height float64, area rectangle, taken []rectangle) (rectangle, bool) {
	const gap, step = 22, 4
	lefts := []float64{mark.x + gap, mark.x - gap - width}
	if lefts[0]+width > area.right && lefts[1] < area.left { // The label fits on neither side, so it moves toward the marker.
		lefts = []float64{math.Floor(area.right - width)}
	}
	for shift := 0.0; shift <= maxLabelShift*labelHeight; shift += step {
		for _, left := range lefts {
			for _, middle := range []float64{mark.y - shift, mark.y + shift} {
				box := rectangle{left, middle - height/2, left + width, middle + height/2}
				if box.isInside(area) && !slices.ContainsFunc(taken, box.intersects) {
					return box, true
				}
			}
		}
	}
	return rectangle{}, false
}
