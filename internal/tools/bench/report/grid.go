package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// LatencyGrid is a chart of latency over time, with one panel for each fault. All panels have the same logarithmic y axis.
type LatencyGrid struct {
	Title, Subtitle string
	Step            float64 // the seconds that each value of a line covers
	Failed          float64 // the latency, in microseconds, that stands for failed operations; no value is higher
	Panels          []LatencyPanel
}

// LatencyPanel is one panel of a [LatencyGrid].
type LatencyPanel struct {
	Title      string
	FaultBegin float64 // in seconds; 0 if there is no fault
	Lines      []LatencyLine
}

// LatencyLine is one line of a panel. Lines with the same name have the same style in all panels.
type LatencyLine struct {
	Name   string
	Micros []float64 // values of 0 are left out
}

// SVG returns the chart as the content of an SVG file, which follows the reader's light or dark theme.
func (g LatencyGrid) SVG() string {
	const columns, rowHeight = 3, 190
	c := chart{title: g.Title, subtitle: g.Subtitle}
	styles, lowest := map[string]lineStyle{}, 1000.0
	for _, p := range g.Panels {
		for _, line := range p.Lines {
			if _, ok := styles[line.Name]; !ok {
				styles[line.Name] = lineStyle(len(c.legend))
				c.legend = append(c.legend, legendEntry{line.Name, styles[line.Name].legendSymbol(true, false)})
			}
			for _, v := range line.Micros {
				if v > 0 {
					lowest = min(lowest, v)
				}
			}
		}
	}
	c.legend = append(c.legend, legendEntry{"start of the fault", func(d *drawing, at point) { d.drawFaultBegin(at.x+symbolWidth-4, at.y-7, at.y+7) }})
	y := logAxis(lowest, g.Failed, 6, tickMicros)
	y.hi = math.Log10(g.Failed)
	y.ticks = append(slices.DeleteFunc(y.ticks, func(t tick) bool { return t.at >= y.hi }), tick{y.hi, "failed"})
	c.draw = func(d *drawing, top float64) (bottom float64) {
		cell := d.width / columns
		for i, p := range g.Panels {
			left := float64(i%columns) * cell
			bottom = top + float64(i/columns+1)*rowHeight
			g.drawPanel(panel{drawing: d, left: left + y.labelWidth(), top: bottom - rowHeight + 28, right: left + cell - 16, bottom: bottom - 28, y: y}, p, styles)
		}
		return max(top, bottom)
	}
	return c.svgFile()
}

// svgFile returns the chart as a picture for the manual, which needs no style sheet.
func (c chart) svgFile() string {
	const width, margin = 860, 12
	d := c.layOut(width)
	inner := strings.Replace(d.toSVG("", c.title+". "+c.subtitle), "<svg ",
		fmt.Sprintf(`<svg x="%d" y="%[1]d" width="%d" height="%.0f" `, margin, width, d.height), 1)
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" viewBox="0 0 %[1]d %.0f" font-family="system-ui,sans-serif" fill="none" stroke-linejoin="round">`+
		`<style>:root{%s}@media(prefers-color-scheme:dark){:root{%s}}</style><rect width="100%%" height="100%%" fill="var(--paper)"/>%s</svg>`+"\n",
		width+2*margin, d.height+2*margin, cssVariables(false), cssVariables(true), inner)
}

// drawPanel draws p into an area whose x axis is not yet set.
func (g LatencyGrid) drawPanel(area panel, p LatencyPanel, styles map[string]lineStyle) {
	seconds := g.Step
	for _, line := range p.Lines {
		seconds = max(seconds, float64(len(line.Micros))*g.Step)
	}
	area.x = linearAxis(0, seconds, 5, formatSeconds)
	area.x.hi = seconds
	area.drawText(inkColor, labelSize, alignLeft, point{area.left, area.top - 12}, p.Title)
	area.shapes[len(area.shapes)-1].bold = true
	if p.FaultBegin > 0 {
		area.drawFaultBegin(area.position(p.FaultBegin, 0).x, area.top, area.bottom)
	}
	area.drawAxes()
	for _, line := range p.Lines {
		var values []point
		for i, v := range line.Micros {
			if v > 0 {
				values = append(values, point{(float64(i) + 0.5) * g.Step, math.Log10(v)})
			}
		}
		area.drawCurve(styles[line.Name], values)
	}
}

func (d *drawing) drawFaultBegin(x, top, bottom float64) {
	d.drawLine(shadeColor, 4, nil, point{x, top}, point{x, bottom})
}
