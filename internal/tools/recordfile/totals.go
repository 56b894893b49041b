package recordfile

import (
	"bytes"
	"fmt"
	"slices"
)

// totalLabels are the names that spreadsheets give to a row of sums. A name in lower case is more
// likely to be a real key.
var totalLabels = [...]string{"Total", "Totals", "TOTAL", "TOTALS", "Grand Total", "Grand total", "GRAND TOTAL", "Total Result", "Sum", "SUM"}

// totalsRow detects a last row that holds the sums of a table.
type totalsRow struct {
	hasRows bool
	seen    [len(totalLabels)]bool // A label that several rows have is an ordinary value.
	warning string                 // applies if no further row follows
}

// observe examines a valid row, whose label can be its key or its first cell.
func (t *totalsRow) observe(rec *Record, firstCell []byte) {
	firstCell = bytes.Trim(firstCell, " :")
	i := slices.IndexFunc(totalLabels[:], func(label string) bool { return label == rec.Key || label == string(firstCell) })
	isFirstRow := !t.hasRows
	t.hasRows = true
	if i < 0 {
		return
	}

	if !isFirstRow && !t.seen[i] {
		t.warning = fmt.Sprintf("%v: the last row is named %q, and was read as a record; if it holds a spreadsheet's sums, delete the key %q",
			rec.Position, totalLabels[i], truncateName(rec.Key))
	}
	t.seen[i] = true
}
