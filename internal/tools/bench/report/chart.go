package report

import (
	"cmp"
	"html/template"
	"math"
)

const (
	// chartWidth is the natural width of a chart: about that of a phone, and a third of a
	// desktop's window, so that text has a readable size on both.
	chartWidth = 380
	// wideWidth is that of charts that are better wide where there is room.
	wideWidth = 1120

	titleSize = 14
	labelSize = 11.5
	tickSize  = 11
	lineWidth = 1.75
)

// chart is one drawing with its title and legend.
type chart struct {
	ID    string // of letters, digits and dashes; also the name of the picture
	title string
	sub   string // what the axes show
	desc  string // for those who do not see it
	keys  []key
	Wide  bool    // drawn twice, the wide one for wide screens
	width float64 // of the wide drawing; wideWidth if zero
	// draw draws from top on, as wide as the drawing, and returns where that ends.
	draw func(d *drawing, top float64) float64
}

// SVG returns the drawings of a chart for the page: one, or a wide and a narrow one.
func (c chart) SVG() template.HTML { // svg escapes all text
	name := c.title + ". " + c.desc
	if !c.Wide {
		return template.HTML(c.paint(chartWidth).svg("", name))
	}
	return template.HTML(c.paint(c.fullWidth()).svg("wide", name) + c.paint(chartWidth).svg("narrow", name))
}

// fullWidth is the width of the chart on a wide screen.
func (c chart) fullWidth() float64 {
	if !c.Wide {
		return chartWidth
	}
	return cmp.Or(c.width, wideWidth)
}

// paint draws title, legend and chart below each other.
func (c chart) paint(width float64) *drawing {
	d := &drawing{wide: width}
	d.write(ink, titleSize, begins, point{0, titleSize}, fit(c.title, titleSize, width))
	d.shapes[0].bold = true
	d.write(muted, labelSize, begins, point{0, titleSize + 18}, fit(c.sub, labelSize, width))
	d.high = c.draw(d, d.legend(c.keys, titleSize+26)+8)
	return d
}

// key is one entry of a legend.
type key struct {
	name string
	sign func(d *drawing, at point) // draws what stands for it, from at to the right
}

const signWidth = 24

// legend draws keys in rows from top on and returns where they end.
func (d *drawing) legend(keys []key, top float64) float64 {
	const row, gap = 18, 16
	x := 0.0
	for _, k := range keys {
		name := fit(k.name, labelSize, d.wide-signWidth-6)
		length := signWidth + 6 + lengthOf(name, labelSize)
		if x > 0 && x+length > d.wide {
			x, top = 0, top+row
		}
		k.sign(d, point{x, top + row/2})
		d.write(ink, labelSize, begins, point{x + signWidth + 6, top + row/2 + 4}, name)
		x += length + gap
	}
	if len(keys) > 0 {
		top += row
	}
	return top
}

// swatch is the sign of an area.
func swatch(r role) func(*drawing, point) {
	return func(d *drawing, at point) { d.box(r, at.x, at.y-5, signWidth, 10) }
}

// style is how the i-th of several lines looks: by colour, by dashes and by marks it can be told
// from the others.
type style int

func (s style) color() role { return series[int(s)%len(series)] }

func (s style) dash() []float64 {
	all := [...][]float64{nil, {6, 3}, {2, 2.5}, {8, 3, 2, 3}, {12, 4}, {4, 2, 1, 2}, {1, 2}, {10, 2, 4, 2}}
	return all[int(s)%len(all)]
}

// sign returns that of the line, of its marks, or of both.
func (s style) sign(line, mark bool) func(*drawing, point) {
	return func(d *drawing, at point) {
		if line {
			d.line(s.color(), lineWidth, s.dash(), at, point{at.x + signWidth, at.y})
		}
		if mark {
			d.mark(s.color(), int(s), point{at.x + signWidth/2, at.y})
		}
	}
}

// axis is the range of an axis and what is written on it.
type axis struct {
	lo, hi float64
	ticks  []tick
}

type tick struct {
	at    float64
	label string
}

// room is how much space the labels need on the left.
func (a axis) room() (most float64) {
	for _, t := range a.ticks {
		most = max(most, lengthOf(t.label, tickSize)+6)
	}
	return most
}

// panel is a part of a drawing in which places stand for values.
type panel struct {
	*drawing
	left, top, right, bottom float64
	x, y                     axis
}

// at returns the place of a value.
func (p panel) at(x, y float64) point {
	return point{p.left + (x-p.x.lo)/(p.x.hi-p.x.lo)*(p.right-p.left), p.bottom - (y-p.y.lo)/(p.y.hi-p.y.lo)*(p.bottom-p.top)}
}

// grid draws the axes.
func (p panel) grid() {
	for _, t := range p.y.ticks {
		at := p.at(p.x.lo, t.at)
		p.line(rule, 1, nil, at, point{p.right, at.y})
		p.write(muted, tickSize, ends, point{p.left - 6, at.y + 4}, t.label)
	}
	p.line(muted, 1, nil, point{p.left, p.bottom}, point{p.right, p.bottom})
	for _, t := range p.x.ticks {
		if t.at > p.x.hi {
			continue
		}
		x, half := p.at(t.at, p.y.lo).x, lengthOf(t.label, tickSize)/2
		p.line(muted, 1, nil, point{x, p.bottom}, point{x, p.bottom + 4})
		p.write(muted, tickSize, centered, point{max(min(x, p.wide-half), half), p.bottom + 17}, t.label)
	}
}

// curve draws a line through values; a single one is a mark.
func (p panel) curve(s style, values []point) {
	places := make([]point, len(values))
	for i, v := range values {
		places[i] = p.at(v.x, v.y)
	}
	if len(places) == 1 {
		p.mark(s.color(), 0, places[0])
	} else if len(places) > 1 {
		p.line(s.color(), lineWidth, s.dash(), places...)
	}
}

// linear returns an axis with both values on it, and at most n+1 steps between round ticks.
func linear(lo, hi float64, n int, format func(float64) string) axis {
	if !(hi > lo) {
		hi = lo + 1
	}
	step := roundUp((hi - lo) / float64(n))
	first, last := math.Floor(lo/step+1e-9), math.Ceil(hi/step-1e-9)
	a := axis{lo: first * step, hi: last * step}
	for i := first; i <= last; i++ {
		a.ticks = append(a.ticks, tick{i * step, format(i * step)})
	}
	return a
}

// roundUp returns the next of 1, 2, 2.5, 5 and 10 times a power of ten.
func roundUp(v float64) float64 {
	base := math.Pow(10, math.Floor(math.Log10(v)))
	for _, f := range []float64{1, 2, 2.5, 5} {
		if f*base >= v*(1-1e-9) {
			return f * base
		}
	}
	return 10 * base
}

// logarithmic returns an axis of logarithms to base ten with both values, which are above 0, on it. It
// has ticks at 1, 2 and 5 of each decade, or, if these are more than most, at whole ones.
func logarithmic(lo, hi float64, most int, format func(float64) string) axis {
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
	every := max(math.Ceil((a.hi-a.lo)/float64(most)), 1)
	for _, v := range all {
		if len(all) <= most || math.Mod(v, every) == 0 {
			a.ticks = append(a.ticks, tick{v, format(math.Pow(10, v))})
		}
	}
	return a
}
