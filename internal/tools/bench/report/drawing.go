package report

import (
	"fmt"
	"html"
	"math"
	"strings"
	"unicode/utf8"
)

// drawing is a picture as a list of shapes, the first at the bottom. The page shows it as SVG,
// and [PNG] writes it as pixels. Lengths are pixels of the page, y grows downwards.
type drawing struct {
	wide, high float64
	shapes     []shape
}

type point struct{ x, y float64 }

// shape is an area; with a width it is a line; with a text it is that text, at its only point.
type shape struct {
	color  role
	points []point
	width  float64
	dash   []float64
	text   string
	size   float64
	bold   bool
	halo   bool    // the text hides the lines behind it
	anchor float64 // which part of the text lies left of the point: begins, centered or ends
}

// Anchors of a text.
const (
	begins   = 0.0
	centered = 0.5
	ends     = 1.0
)

func (d *drawing) area(color role, points ...point) {
	d.shapes = append(d.shapes, shape{color: color, points: points})
}

func (d *drawing) box(color role, x, y, wide, high float64) {
	d.area(color, point{x, y}, point{x + wide, y}, point{x + wide, y + high}, point{x, y + high})
}

func (d *drawing) line(color role, width float64, dash []float64, points ...point) {
	d.shapes = append(d.shapes, shape{color: color, width: width, dash: dash, points: points})
}

// write puts a text on a base line.
func (d *drawing) write(color role, size, anchor float64, at point, text string) {
	d.shapes = append(d.shapes, shape{color: color, size: size, anchor: anchor, points: []point{at}, text: text})
}

// mark draws the i-th of the signs that tell lines apart where colours do not.
func (d *drawing) mark(color role, i int, at point) { d.largeMark(color, i, 3.4, at) }

func (d *drawing) largeMark(color role, i int, radius float64, at point) {
	signs := [...]struct{ corners, turn float64 }{{20, 0}, {4, 0.125}, {3, 0.75}, {4, 0}, {3, 0.25}, {5, 0.75}, {6, 0}}
	s := signs[i%len(signs)]
	var corners []point
	for c := range int(s.corners) {
		sin, cos := math.Sincos(2 * math.Pi * (float64(c)/s.corners + s.turn))
		corners = append(corners, point{at.x + radius*cos, at.y + radius*sin})
	}
	d.area(color, corners...)
}

// svg returns the drawing as an element of an HTML page. Name says what it shows to those who do not see it.
func (d *drawing) svg(class, name string) string {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg class="%s" viewBox="0 0 %.0f %.0f" role="img" aria-label="%s">`, class, d.wide, d.high, html.EscapeString(name))
	for _, s := range d.shapes {
		if s.text != "" {
			weight, anchor := "", map[float64]string{centered: ` text-anchor="middle"`, ends: ` text-anchor="end"`}[s.anchor]
			if s.bold {
				weight = ` font-weight="600"`
			}
			if s.halo {
				weight += ` stroke="var(--paper)" stroke-width="5" paint-order="stroke"`
			}
			fmt.Fprintf(&b, `<text x="%.1f" y="%.1f" font-size="%g" fill="var(--%s)"%s%s>%s</text>`,
				s.points[0].x, s.points[0].y, s.size, s.color.name, anchor, weight, html.EscapeString(s.text))
			continue
		}
		b.WriteString(`<path d="`)
		for i, p := range s.points {
			fmt.Fprintf(&b, "%c%.1f %.1f", "ML"[min(i, 1)], p.x, p.y)
		}
		switch {
		case s.width == 0:
			fmt.Fprintf(&b, `Z" fill="var(--%s)"/>`, s.color.name)
		case len(s.dash) > 0:
			fmt.Fprintf(&b, `" stroke="var(--%s)" stroke-width="%g" stroke-dasharray="%s"/>`, s.color.name, s.width,
				strings.Trim(fmt.Sprint(s.dash), "[]"))
		default:
			fmt.Fprintf(&b, `" stroke="var(--%s)" stroke-width="%g"/>`, s.color.name, s.width)
		}
	}
	b.WriteString("</svg>")
	return b.String()
}

// letter is the width of an average character as a part of the size of its text. The page takes the
// face of the reader's system, so that no text can be measured; few are wider.
const letter = 0.64

func lengthOf(text string, size float64) float64 {
	return float64(utf8.RuneCountInString(text)) * letter * size
}

// fit shortens a text to a length.
func fit(text string, size, length float64) string {
	return clip(text, max(int(length/letter/size), 1))
}
