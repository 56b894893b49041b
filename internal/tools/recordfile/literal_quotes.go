package recordfile

import (
	"bytes"
	"errors"
)

const literalQuotesAdvice = "if the file's quotation marks are part of its text, load it with --literal-quotes"

const bothDialectsAdvice = literalQuotesAdvice + ", and if they enclose fields as in CSV, with --literal-quotes=false"

var (
	errMergedRows = errors.New("a quotation mark starts a field with tabs and line breaks, which may be several rows; " +
		bothDialectsAdvice)
	errNeedlessQuotes = errors.New("a field is in quotation marks that it does not need; " + bothDialectsAdvice)
)

// checkQuotedCell returns an error if the content of a quoted cell suggests that a TSV file does not use the quoting of CSV.
// Spreadsheets quote TSV like CSV, but many other programs never quote it, and one file can be valid in both dialects.
func checkQuotedCell(cell []byte) error {
	mayHoldRows := bytes.IndexByte(cell, '\n') >= 0 && bytes.IndexByte(cell, '\t') >= 0
	if mayHoldRows {
		return errMergedRows
	}

	// Spreadsheets also quote the separators of CSV in a TSV file.
	needsQuotes := len(cell) == 0 || bytes.ContainsAny(cell, "\t\r\n\",;")
	if !needsQuotes {
		return errNeedlessQuotes
	}
	return nil
}
