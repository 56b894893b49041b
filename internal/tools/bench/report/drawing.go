package report

import (
	"fmt"
	"html"
	"math"
	"strings"
	"unicode/utf8"
)

// drawing is an image as a list of shapes, in which later shapes cover earlier ones. The page shows
// a drawing as SVG, and [PNG] rasterizes it. Coordinates are CSS pixels, and y grows downwards.
type drawing struct {
	width, height float64
	shapes        []shape
}

type point struct{ x, y float64 }

// shape is a text at points[0] if text is set, a line if width is set, and otherwise a filled
// polygon.
type shape struct {
	color  themeColor
	points []point
	width  float64
	dash   []float64
	text   string
	size   float64
	bold   bool
	halo   bool    // the text has a background that hides lines behind it
	anchor float64 // fraction of the text that lies to the left of its point
}

// These are the values of shape.anchor.
const (
	alignLeft   = 0.0
	alignCenter = 0.5
	alignRight  = 1.0
)

func (d *drawing) fillPolygon(color themeColor, points ...point) {
	d.shapes = append(d.shapes, shape{color: color, points: points})
}

func (d *drawing) fillRect(color themeColor, x, y, width, height float64) {
	d.fillPolygon(color, point{x, y}, point{x + width, y}, point{x + width, y + height}, point{x, y + height})
}

func (d *drawing) drawLine(color themeColor, width float64, dash []float64, points ...point) {
	d.shapes = append(d.shapes, shape{color: color, width: width, dash: dash, points: points})
}

// drawText adds a text whose baseline passes through at. anchor aligns the text horizontally
// relative to that point.
func (d *drawing) drawText(color themeColor, size, anchor float64, at point, text string) {
	d.shapes = append(d.shapes, shape{color: color, size: size, anchor: anchor, points: []point{at}, text: text})
}

// drawMarker draws the i-th marker shape in its standard size. Markers distinguish lines without
// relying on colour.
func (d *drawing) drawMarker(color themeColor, i int, at point) { d.drawSizedMarker(color, i, 3.4, at) }

// drawSizedMarker draws the i-th marker shape, a regular polygon, with the given radius.
func (d *drawing) drawSizedMarker(color themeColor, i int, radius float64, at point) {
	markers := [...]struct{ corners, turn float64 }{{20, 0}, {4, 0.125}, {3, 0.75}, {4, 0}, {3, 0.25}, {5, 0.75}, {6, 0}}
	s := markers[i%len(markers)]
	var corners []point
	for c := range int(s.corners) {
		sin, cos := math.Sincos(2 * math.Pi * (float64(c)/s.corners + s.turn))
		corners = append(corners, point{at.x + radius*cos, at.y + radius*sin})
	}
	d.fillPolygon(color, corners...)
}

// toSVG returns the drawing as an svg element with the given CSS class. label describes the drawing
// for screen readers.
func (d *drawing) toSVG(class, label string) string {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg class="%s" viewBox="0 0 %.0f %.0f" role="img" aria-label="%s">`, class, d.width, d.height, html.EscapeString(label))
	for _, s := range d.shapes {
		if s.text != "" {
			weight, anchor := "", map[float64]string{alignCenter: ` text-anchor="middle"`, alignRight: ` text-anchor="end"`}[s.anchor]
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

// charWidth is the estimated width of an average character, as a fraction of the font size. Text
// cannot be measured, because the page uses the reader's system font. Few fonts are wider than this
// estimate.
const charWidth = 0.64

// estimateWidth returns the approximate width of text in the given font size.
func estimateWidth(text string, size float64) float64 {
	return float64(utf8.RuneCountInString(text)) * charWidth * size
}

// wrapText breaks text at spaces into lines whose estimated width is at most width. It truncates only
// a single word that is too long for a line.
func wrapText(text string, size, width float64) (lines []string) {
	for word := range strings.FieldsSeq(escapeUnprintable(text)) {
		last := len(lines) - 1
		if last >= 0 && estimateWidth(lines[last]+" "+word, size) <= width {
			lines[last] += " " + word
		} else {
			lines = append(lines, fitText(word, size, width))
		}
	}
	return lines
}

// drawWrapped draws text between at.x and the right edge, with its first baseline at at.y. It returns
// the y coordinate of the last baseline.
func (d *drawing) drawWrapped(color themeColor, size float64, at point, text string) float64 {
	for i, line := range wrapText(text, size, d.width-at.x) {
		if i > 0 {
			at.y += size + 4
		}
		d.drawText(color, size, alignLeft, at, line)
	}
	return at.y
}

// fitText truncates text so that its estimated width in the given font size is at most width.
func fitText(text string, size, width float64) string {
	return truncate(text, max(int(width/charWidth/size), 1))
}
