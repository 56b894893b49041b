package report

import (
	"slices"
	"strings"

	"cartwheel/internal/base/texttable"
)

// shortNames abbreviates the names of configurations with zones.
var shortNames = strings.NewReplacer("_quorum", "", " per zone", "/zone")

// lines returns the header and the rows in aligned columns.
func (t table) lines() []string {
	var numeric []int
	for i := range t.Header {
		if t.IsNumeric(i) {
			numeric = append(numeric, i)
		}
	}
	return texttable.Lines(append([][]string{t.Header}, t.Rows...), numeric...)
}

// fits reports whether the table fits a terminal of the given width. A width of 0 is no limit.
func (t table) fits(width int) bool {
	isTooWide := func(line string) bool { return texttable.Width(line) > width }
	return width == 0 || !slices.ContainsFunc(t.lines(), isTooWide)
}

// excerpt returns a table with only the given columns, and with abbreviated names.
func (t table) excerpt(columns []int) table {
	pick := func(row []string) (picked []string) {
		for _, i := range columns {
			picked = append(picked, shortNames.Replace(row[i]))
		}
		return picked
	}

	part := table{Header: pick(t.Header), LeftColumns: t.LeftColumns}
	for _, row := range t.Rows {
		part.Rows = append(part.Rows, pick(row))
	}
	return part
}

// splitToFit divides the columns among tables that fit the width, and that each repeat the names of
// the rows. A table has at least one column of figures, however small the width is.
func (t table) splitToFit(width int) (parts []table) {
	if t.fits(width) {
		return []table{t}
	}

	// The figures on speed get their own table, so that the stale reads stay next to "tolerates".
	var names, outcomes, speeds []int
	separatesSpeed := slices.Contains(t.Header, toleratesColumn)
	for i, name := range t.Header {
		switch {
		case !t.IsNumeric(i):
			names = append(names, i)
		case t.isSecondary && (name == overlapColumn || name == "CPU/op"): // These are not worth another table.
		case separatesSpeed && isSpeedColumn(name):
			speeds = append(speeds, i)
		default:
			outcomes = append(outcomes, i)
		}
	}

	for _, left := range [][]int{speeds, outcomes} {
		for len(left) > 0 {
			count := len(left)
			for count > 1 && !t.excerpt(slices.Concat(names, left[:count])).fits(width) {
				count--
			}

			parts = append(parts, t.excerpt(slices.Concat(names, left[:count])))
			left = left[count:]
		}
	}
	return parts
}

func isSpeedColumn(name string) bool {
	return name == "ops/s" || name == "CPU/op" || strings.Contains(name, "p50") || strings.Contains(name, "p99")
}

// groupByFirstColumn returns a table for each stretch of rows that have the same first entry. That
// entry becomes the caption.
func (t table) groupByFirstColumn() (groups []table) {
	for i, row := range t.Rows {
		if i == 0 || row[0] != t.Rows[i-1][0] {
			groups = append(groups, table{Caption: row[0], Header: t.Header[1:], isSecondary: t.isSecondary})
		}

		last := &groups[len(groups)-1]
		last.Rows = append(last.Rows, row[1:])
	}
	return groups
}
