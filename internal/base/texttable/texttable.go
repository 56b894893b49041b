// Package texttable aligns text in columns, in the style that all commands share.
package texttable

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

const columnGap = "  "

var colourCode = regexp.MustCompile(`\x1b\[[0-9;]*m`)

// Width returns the number of columns that a text takes on a terminal. A wide character takes two,
// and a colour code takes none. The caller must have escaped all other control characters.
func Width(text string) int {
	return uniseg.StringWidth(colourCode.ReplaceAllString(text, ""))
}

// Lines returns one line for each row. The columns with the given indexes are aligned to the right.
func Lines(rows [][]string, rightAligned ...int) (lines []string) {
	widths := map[int]int{}
	for _, row := range rows {
		for i, text := range row {
			widths[i] = max(widths[i], Width(text))
		}
	}

	for _, row := range rows {
		var line strings.Builder
		for i, text := range row {
			padding := strings.Repeat(" ", widths[i]-Width(text))
			if slices.Contains(rightAligned, i) {
				line.WriteString(padding + text + columnGap)
			} else {
				line.WriteString(text + padding + columnGap)
			}
		}
		lines = append(lines, strings.TrimRight(line.String(), " "))
	}
	return lines
}
