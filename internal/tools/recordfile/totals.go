package recordfile

import (
	"bytes"
	"errors"
	"slices"
)

// totalLabels are the names that spreadsheets give to a row of sums. A name in lower case is more
// likely to be a real key.
var totalLabels = [...]string{"Total", "Totals", "TOTAL", "TOTALS", "Grand Total", "Grand total", "GRAND TOTAL", "Total Result", "Sum", "SUM"}

var errTotalsRow = errors.New("the last row is named like a spreadsheet's row of sums; " +
	"delete the row if it holds sums, or move it above another row if it is a record")

// totalsRow detects a row that holds the sums of a table.
type totalsRow struct {
	hasRows bool
	seen    [len(totalLabels)]bool // A label that several rows have is an ordinary value.
}

// observe examines a valid row, whose label can be its key or its first cell. It reports whether the row looks like sums,
// provided that no further row follows.
func (t *totalsRow) observe(key string, firstCell []byte) bool {
	firstCell = bytes.Trim(firstCell, " :")
	i := slices.IndexFunc(totalLabels[:], func(label string) bool { return label == key || label == string(firstCell) })
	isFirstRow := !t.hasRows
	t.hasRows = true
	if i < 0 {
		return false
	}

	isNewLabel := !t.seen[i]
	t.seen[i] = true
	return isNewLabel && !isFirstRow
}
