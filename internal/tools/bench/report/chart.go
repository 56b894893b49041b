package report

import (
	"cmp"
	"html/template"
	"math"
)

const (
	// chartWidth is the natural width of a chart. It is about the width of a phone and a third of a
	// desktop window, so that text has a readable size on both.
	chartWidth = 380
	// wideWidth is the default width of a Wide chart on a wide screen.
	wideWidth = 1120

	titleSize = 14
	labelSize = 11.5
	tickSize  = 11
	lineWidth = 1.75
)

// chart is one figure of the report, with its title and legend. The page template uses the exported
// fields and methods.
type chart struct {
	ID       string // letters, digits and dashes; also the name of the PNG file
	title    string
	subtitle string // explains the axes
	altText  string // description for screen readers
	legend   []legendEntry
	Wide     bool    // the page has a second, wider drawing for wide screens
	width    float64 // width of the wide drawing; wideWidth if zero
	featured bool    // the page shows the chart at once, instead of in its folded section
	// draw draws the body of the chart across the full width of d, starting at the y coordinate
	// top. It returns the y coordinate of the bottom.
	draw func(d *drawing, top float64) float64
}

// SVG returns the chart as inline SVG. For a Wide chart, it returns a wide and a narrow drawing, of
// which the style sheet shows one.
func (c chart) SVG() template.HTML { // toSVG escapes all text.
	name := c.title + ". " + c.altText
	if !c.Wide {
		return template.HTML(c.layOut(chartWidth).toSVG("", name))
	}
	return template.HTML(c.layOut(c.fullWidth()).toSVG("wide", name) + c.layOut(chartWidth).toSVG("narrow", name))
}

// fullWidth returns the width of the chart on a wide screen.
func (c chart) fullWidth() float64 {
	if !c.Wide {
		return chartWidth
	}
	return cmp.Or(c.width, wideWidth)
}

// layOut returns a drawing of the given width, with the title, the legend and the body of the chart
// from top to bottom.
func (c chart) layOut(width float64) *drawing {
	d := &drawing{width: width}
	baseline := d.drawWrapped(inkColor, titleSize, point{0, titleSize}, c.title)
	for i := range d.shapes {
		d.shapes[i].bold = true
	}
	baseline = d.drawWrapped(mutedColor, labelSize, point{0, baseline + 18}, c.subtitle)
	d.height = c.draw(d, d.drawLegend(c.legend, baseline+8)+8)
	return d
}

// legendEntry is one entry of a legend.
type legendEntry struct {
	name   string
	symbol func(d *drawing, at point) // draws the symbol, with the middle of its left edge at the point
}

const symbolWidth = 24

// drawLegend draws the entries in rows, starting at the y coordinate top. It returns the y
// coordinate of the bottom.
func (d *drawing) drawLegend(legend []legendEntry, top float64) float64 {
	const row, gap = 18, 16
	const baseline = row/2 + 4
	x := 0.0
	for _, k := range legend {
		name := escapeUnprintable(k.name)
		length := symbolWidth + 6 + estimateWidth(name, labelSize)
		if x > 0 && x+length > d.width {
			x, top = 0, top+row
		}
		k.symbol(d, point{x, top + row/2})
		top = d.drawWrapped(inkColor, labelSize, point{x + symbolWidth + 6, top + baseline}, name) - baseline
		x += length + gap
	}
	if len(legend) > 0 {
		top += row
	}
	return top
}

// swatchSymbol returns a legend symbol for a filled area of the given colour.
func swatchSymbol(r themeColor) func(*drawing, point) {
	return func(d *drawing, at point) { d.fillRect(r, at.x, at.y-5, symbolWidth, 10) }
}

// lineStyle is the index of a line within a chart. It selects a colour, a dash pattern and a
// marker, so that lines can be distinguished without colour too.
type lineStyle int

func (s lineStyle) color() themeColor { return seriesColors[int(s)%len(seriesColors)] }

func (s lineStyle) dashPattern() []float64 {
	all := [...][]float64{nil, {6, 3}, {2, 2.5}, {8, 3, 2, 3}, {12, 4}, {4, 2, 1, 2}, {1, 2}, {10, 2, 4, 2}}
	return all[int(s)%len(all)]
}

// legendSymbol returns a legend symbol that shows the style's line if line is set, and its marker
// if mark is set.
func (s lineStyle) legendSymbol(line, mark bool) func(*drawing, point) {
	return func(d *drawing, at point) {
		if line {
			d.drawLine(s.color(), lineWidth, s.dashPattern(), at, point{at.x + symbolWidth, at.y})
		}
		if mark {
			d.drawMarker(s.color(), int(s), point{at.x + symbolWidth/2, at.y})
		}
	}
}

// axis holds the range and the ticks of an axis.
type axis struct {
	lo, hi float64
	ticks  []tick
}

type tick struct {
	at    float64
	label string
}

// labelWidth returns the horizontal space that the tick labels of a y axis need.
func (a axis) labelWidth() (width float64) {
	for _, t := range a.ticks {
		width = max(width, estimateWidth(t.label, tickSize)+6)
	}
	return width
}

// panel is a rectangular plot area within a drawing, with an x axis and a y axis.
type panel struct {
	*drawing
	left, top, right, bottom float64
	x, y                     axis
}

// position converts values on the panel's axes to coordinates in the drawing.
func (p panel) position(x, y float64) point {
	return point{p.left + (x-p.x.lo)/(p.x.hi-p.x.lo)*(p.right-p.left), p.bottom - (y-p.y.lo)/(p.y.hi-p.y.lo)*(p.bottom-p.top)}
}

// drawAxes draws the horizontal grid lines, the x axis, and the tick labels of both axes.
func (p panel) drawAxes() {
	for _, t := range p.y.ticks {
		at := p.position(p.x.lo, t.at)
		p.drawLine(ruleColor, 1, nil, at, point{p.right, at.y})
		p.drawText(mutedColor, tickSize, alignRight, point{p.left - 6, at.y + 4}, t.label)
	}
	p.drawLine(mutedColor, 1, nil, point{p.left, p.bottom}, point{p.right, p.bottom})
	for _, t := range p.x.ticks {
		if t.at > p.x.hi {
			continue
		}
		x, half := p.position(t.at, p.y.lo).x, estimateWidth(t.label, tickSize)/2
		p.drawLine(mutedColor, 1, nil, point{x, p.bottom}, point{x, p.bottom + 4})
		p.drawText(mutedColor, tickSize, alignCenter, point{max(min(x, p.width-half), half), p.bottom + 17}, t.label)
	}
}

// drawCurve draws a line through points that are given as axis values. It draws a single point as a
// marker.
func (p panel) drawCurve(s lineStyle, values []point) {
	positions := make([]point, len(values))
	for i, v := range values {
		positions[i] = p.position(v.x, v.y)
	}
	if len(positions) == 1 {
		p.drawMarker(s.color(), 0, positions[0])
	} else if len(positions) > 1 {
		p.drawLine(s.color(), lineWidth, s.dashPattern(), positions...)
	}
}

// linearAxis returns an axis that includes lo and hi, with at most n+1 steps between round tick
// values.
func linearAxis(lo, hi float64, n int, format func(float64) string) axis {
	if !(hi > lo) {
		hi = lo + 1
	}
	step := roundUpStep((hi - lo) / float64(n))
	first, last := math.Floor(lo/step+1e-9), math.Ceil(hi/step-1e-9)
	a := axis{lo: first * step, hi: last * step}
	for i := first; i <= last; i++ {
		a.ticks = append(a.ticks, tick{i * step, format(i * step)})
	}
	return a
}

// roundUpStep rounds v up to 1, 2, 2.5 or 5 times a power of ten.
func roundUpStep(v float64) float64 {
	base := math.Pow(10, math.Floor(math.Log10(v)))
	for _, f := range []float64{1, 2, 2.5, 5} {
		if f*base >= v*(1-1e-9) {
			return f * base
		}
	}
	return 10 * base
}

// logAxis returns a logarithmic axis that includes lo and hi, which must be positive. Values on the
// axis are base-10 logarithms. The ticks are at 1, 2 and 5 times each power of ten, or only at
// powers of ten if there would be more than maxTicks ticks.
func logAxis(lo, hi float64, maxTicks int, format func(float64) string) axis {
	lo, hi = math.Log10(lo), math.Log10(hi)
	var all []float64
	for e := math.Floor(lo); e <= math.Ceil(hi)+1; e++ {
		all = append(all, e, e+math.Log10(2), e+math.Log10(5))
	}
	for len(all) > 2 && all[1] <= lo {
		all = all[1:]
	}
	for len(all) > 2 && all[len(all)-2] >= hi {
		all = all[:len(all)-1]
	}
	a := axis{lo: all[0], hi: all[len(all)-1]}
	every := max(math.Ceil((a.hi-a.lo)/float64(maxTicks)), 1)
	for _, v := range all {
		if len(all) <= maxTicks || math.Mod(v, every) == 0 {
			a.ticks = append(a.ticks, tick{v, format(math.Pow(10, v))})
		}
	}
	return a
}
