package report

import (
	"fmt"
	"strings"
)

// role is a colour by what it is for: a variable of the page's style, which has another value on dark
// screens. Pictures have the light ones.
type role struct {
	name        string
	light, dark uint32
}

var (
	paper = role{"paper", 0xffffff, 0x0d1117}
	ink   = role{"ink", 0x1b1f24, 0xe6edf3}
	muted = role{"muted", 0x57606a, 0x9aa6b2}
	rule  = role{"rule", 0xd5dbe1, 0x30363d}
	shade = role{"shade", 0xf6dcc8, 0x4d3320}

	// series are for lines and segments: derived from the palette of Okabe and Ito, which colour-blind
	// people can tell apart, darkened and lightened to at least 4.5:1 against the paper.
	series = []role{
		{"s0", 0x0063a6, 0x6cb6ff}, {"s1", 0xb84a00, 0xff9b5e}, {"s2", 0x00775a, 0x4fd1a5}, {"s3", 0xa8487f, 0xf0a3d0},
		{"s4", 0x7d5c00, 0xe3c04f}, {"s5", 0x4a5568, 0xb8c1cc}, {"s6", 0x5b3fa8, 0xb3a4ff}, {"s7", 0x8c2d2d, 0xff9c94},
	}

	// Scales of one hue: more is further from the paper, on light and on dark screens.
	moreIsBlue = []role{
		{"b0", 0xe9f1f9, 0x16202c}, {"b1", 0xcfe1f2, 0x182f4a}, {"b2", 0xa9cbe8, 0x1d4268}, {"b3", 0x78aeda, 0x255a8d},
		{"b4", 0x3f82bd, 0x4f92d0}, {"b5", 0x1f629f, 0x80b8ea}, {"b6", 0x0b4076, 0xb5d8f8},
	}
	slowerIsOrange = []role{
		{"o0", 0xfbefe4, 0x281d14}, {"o1", 0xf8dcc1, 0x45290f}, {"o2", 0xf3bf90, 0x663a10}, {"o3", 0xe99a58, 0x864c14},
		{"o4", 0xb5601c, 0xcf8440}, {"o5", 0x934809, 0xefaf74}, {"o6", 0x6a3102, 0xfbd5b0},
	}
)

// readable is the colour of text on the given step of a scale.
func readable(step int) role {
	if step >= 4 {
		return paper
	}
	return ink
}

// variables returns the declarations of all colours for the page's style.
func variables(dark bool) string {
	var b strings.Builder
	for _, roles := range [][]role{{paper, ink, muted, rule, shade}, series, moreIsBlue, slowerIsOrange} {
		for _, r := range roles {
			value := r.light
			if dark {
				value = r.dark
			}
			fmt.Fprintf(&b, "--%s:#%06x;", r.name, value)
		}
	}
	return b.String()
}
