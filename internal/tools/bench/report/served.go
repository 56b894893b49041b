package report

import "fmt"

// ServedChart is a chart of served against offered load. Its first panel is relative to each line's
// capacity, and its second panel is in requests per second.
type ServedChart struct {
	Title, Subtitle string
	Lines           []ServedLine
}

// ServedLine is one system in a [ServedChart].
type ServedLine struct {
	Name     string
	Capacity float64 // in requests per second; above 0
	Points   []ServedPoint
}

// ServedPoint is one measurement, in requests per second.
type ServedPoint struct{ Offered, Served float64 }

// SVG returns the chart as the content of an SVG file, which follows the reader's light or dark theme.
func (s ServedChart) SVG() string {
	const height, gap = 260, 24
	c := chart{title: s.Title, subtitle: s.Subtitle}
	relative := make([][]point, len(s.Lines))
	absolute := make([][]point, len(s.Lines))
	for i, line := range s.Lines {
		c.legend = append(c.legend, legendEntry{line.Name, lineStyle(i).legendSymbol(true, true)})
		for _, p := range line.Points {
			relative[i] = append(relative[i], point{100 * p.Offered / line.Capacity, 100 * p.Served / line.Capacity})
			absolute[i] = append(absolute[i], point{p.Offered, p.Served})
		}
	}

	c.draw = func(d *drawing, top float64) float64 {
		area := panel{drawing: d, top: top + 28, right: d.width/2 - gap, bottom: top + height}
		area.drawServed("share of each system's capacity", "%.0f%%", relative)

		area.left, area.right = d.width/2, d.width-gap
		area.drawServed("requests per second", "%.0f", absolute)
		return area.bottom + 40
	}
	return c.svgFile()
}

// drawServed draws the lines into an area whose axes are not yet set.
func (p panel) drawServed(unit, tickFormat string, lines [][]point) {
	var highest point
	for _, line := range lines {
		for _, v := range line {
			highest = point{max(highest.x, v.x), max(highest.y, v.y)}
		}
	}

	format := func(v float64) string { return fmt.Sprintf(tickFormat, v) }
	p.x = linearAxis(0, highest.x, 7, format)
	p.x.hi = max(1.02*highest.x, 1)
	p.y = linearAxis(0, highest.y, 6, format)
	p.left += p.y.labelWidth() + 6 // A percent sign is wider than the estimate.
	p.drawAxes()
	p.drawText(mutedColor, labelSize, alignCenter, point{(p.left + p.right) / 2, p.bottom + 35}, "Offered, "+unit)
	p.drawText(inkColor, labelSize, alignLeft, point{p.left, p.top - 12}, "Served, "+unit)
	p.shapes[len(p.shapes)-1].bold = true

	for i, line := range lines {
		p.drawCurve(lineStyle(i), line)
		for _, v := range line {
			p.drawMarker(lineStyle(i).color(), i, p.position(v.x, v.y))
		}
	}
}
