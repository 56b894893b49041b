package report

import (
	"fmt"
	"strings"
)

// themeColor is a named colour with one value for the light theme and one for the dark theme. The
// page declares it as a CSS variable, and PNG files use the light value.
type themeColor struct {
	name        string
	light, dark uint32
}

var (
	paperColor = themeColor{"paper", 0xffffff, 0x0d1117}
	inkColor   = themeColor{"ink", 0x1b1f24, 0xe6edf3}
	mutedColor = themeColor{"muted", 0x57606a, 0x9aa6b2}
	ruleColor  = themeColor{"rule", 0xd5dbe1, 0x30363d}
	shadeColor = themeColor{"shade", 0xf6dcc8, 0x4d3320}

	// seriesColors are the colours of lines and bar segments. They are derived from the palette of
	// Okabe and Ito, which colour-blind readers can distinguish, and adjusted to a contrast of at
	// least 4.5:1 against the background.
	seriesColors = []themeColor{
		{"s0", 0x0063a6, 0x6cb6ff}, {"s1", 0xb84a00, 0xff9b5e}, {"s2", 0x00775a, 0x4fd1a5}, {"s3", 0xa8487f, 0xf0a3d0},
		{"s4", 0x7d5c00, 0xe3c04f}, {"s5", 0x4a5568, 0xb8c1cc}, {"s6", 0x5b3fa8, 0xb3a4ff}, {"s7", 0x8c2d2d, 0xff9c94},
	}

	// The heat maps use these single-hue scales. In both themes, later steps have more contrast
	// with the background.
	blueScale = []themeColor{
		{"b0", 0xe9f1f9, 0x16202c}, {"b1", 0xcfe1f2, 0x182f4a}, {"b2", 0xa9cbe8, 0x1d4268}, {"b3", 0x78aeda, 0x255a8d},
		{"b4", 0x3f82bd, 0x4f92d0}, {"b5", 0x1f629f, 0x80b8ea}, {"b6", 0x0b4076, 0xb5d8f8},
	}
	orangeScale = []themeColor{
		{"o0", 0xfbefe4, 0x281d14}, {"o1", 0xf8dcc1, 0x45290f}, {"o2", 0xf3bf90, 0x663a10}, {"o3", 0xe99a58, 0x864c14},
		{"o4", 0xb5601c, 0xcf8440}, {"o5", 0x934809, 0xefaf74}, {"o6", 0x6a3102, 0xfbd5b0},
	}
)

// textColorOn returns a text colour that is readable on the given step of a heat map's scale.
func textColorOn(step int) themeColor {
	if step >= 4 {
		return paperColor
	}
	return inkColor
}

// cssVariables returns the CSS declarations of all colours, for the light or the dark theme.
func cssVariables(dark bool) string {
	var b strings.Builder
	for _, colors := range [][]themeColor{{paperColor, inkColor, mutedColor, ruleColor, shadeColor}, seriesColors, blueScale, orangeScale} {
		for _, r := range colors {
			value := r.light
			if dark {
				value = r.dark
			}
			fmt.Fprintf(&b, "--%s:#%06x;", r.name, value)
		}
	}
	return b.String()
}
