package plan

import (
	"bytes"
	"fmt"
	"html"
)

// SVG draws a bar chart with one bar per member. Each bar shows the partitions that the member
// keeps, with the received partitions on top. A line marks the count before the change.
func (f Plan) SVG() []byte {
	const height, foot, widest = 300.0, 40.0, 40.0
	bar := min(widest, 1200/float64(max(1, len(f.Members))))
	highest := 1
	for _, m := range f.Members {
		highest = max(highest, m.Before, m.After)
	}
	tall := func(n int) float64 { return height * float64(n) / float64(highest) }
	var b bytes.Buffer
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %.1f %.0f" font-family="sans-serif" font-size="10">`+"\n", bar*float64(len(f.Members)), height+foot)
	rect := func(x, top, tall float64, colour string) {
		fmt.Fprintf(&b, `<rect x="%.2f" y="%.2f" width="%.2f" height="%.2f" fill="%s"/>`, x+bar*0.1, top, bar*0.8, tall, colour)
	}
	for i, m := range f.Members {
		x := bar * float64(i)
		fmt.Fprintf(&b, "<g><title>%s: %d partitions before, %d after</title>", html.EscapeString(m.Name), m.Before, m.After)
		rect(x, height-tall(m.After-m.In), tall(m.After-m.In), "#4477aa")
		rect(x, height-tall(m.After), tall(m.In), "#ee6677")
		rect(x, height-tall(m.Before), 1, "#222222")
		if bar == widest {
			fmt.Fprintf(&b, `<text x="%.2f" y="%.0f" text-anchor="middle">%s</text>`, x+bar/2, height+14, html.EscapeString(m.Name))
		}
		b.WriteString("</g>\n")
	}
	fmt.Fprintf(&b, `<text x="2" y="%.0f">partitions: kept (blue), new (red), before (line); maximum %d</text>`+"\n</svg>\n", height+32, highest)
	return b.Bytes()
}
