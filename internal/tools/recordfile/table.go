package recordfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"cartwheel/client"
)

// tableParser parses one record from each row of a CSV or TSV file. It follows RFC 4180, with any
// separator, unless Options.LiteralQuotes turns quoting off.
//
// It does not use encoding/csv, for three reasons. That package turns CR LF inside a quoted field
// into LF, so the same data would give a different value than in JSON. After a stray quotation mark,
// it continues on the next line, and returns the lines of a quoted field as rows. It also limits
// neither the length of a field nor the number of fields.
type tableParser struct {
	lines *lineReader
	sep   byte
	// spaced is set if a space follows each separator of the header. That space is then not part of
	// any cell.
	spaced     bool
	opts       *Options
	transcoded bool
	header     []string // the names as the file has them, which may be empty
	kinds      []columnKind
	keyColumns []int // indices of the columns that form the key
	// row holds the cells of the current row without quotes and separators, and ends holds the end
	// offset of each cell.
	row  []byte
	ends []int
	size int // bytes that the current row takes in the input

	// hasTSVQuotes says that the current row of a TSV file has quotation marks that were not taken as text.
	hasTSVQuotes bool
	// doubtsQuotes says that neither the options nor the header confirm that the file quotes its fields like CSV.
	doubtsQuotes bool

	totals totalsRow
	ahead  *result // the row that was read to find out whether its predecessor is the last row
}

// columnKind says how the cells of a column are used.
type columnKind int

const (
	ignoredColumn columnKind = iota
	keyColumn
	valueColumn
	base64Column   // value_base64
	typeColumn     // content_type
	encodingColumn // content_encoding
	metaColumn     // meta.NAME
	fieldColumn    // a field of the JSON object for --columns
	numberColumn   // like fieldColumn, but stored as a number
)

var errRepeatedHeader = errors.New("the row repeats the header, as in files that were joined; delete the row, or load each file separately")

func (t *tableParser) nextRecord() (Record, error) {
	current := t.ahead
	if current == nil {
		record, err := t.parseRow()
		current = &result{record, err}
	}
	t.ahead = nil

	mayBeTotals := current.err == nil && t.totals.observe(current.record.Key, t.cell(0))
	if !mayBeTotals {
		return current.record, current.err
	}

	record, err := t.parseRow()
	t.ahead = &result{record, err}
	if errors.Is(err, io.EOF) {
		return Record{}, newError(current.record.Position, current.record.Key, errTotalsRow)
	}
	return current.record, nil
}

// parseRow converts the next row that is not blank to a record.
func (t *tableParser) parseRow() (Record, error) {
	at, recordErr, err := t.readRow()
	for err == nil && recordErr == nil && t.isBlankRow() {
		at, recordErr, err = t.readRow()
	}
	if err != nil {
		return Record{}, t.adviseOnQuotes(err)
	}

	rec := Record{Position: at}
	if recordErr == nil {
		recordErr = t.fillRecord(&rec)
	}
	if recordErr == nil {
		return rec, nil
	}
	if rec.Key == "" { // The row could not be split into its columns.
		recordErr = t.adviseOnQuotes(recordErr)
	}
	return Record{}, newError(at, rec.Key, recordErr)
}

// adviseOnQuotes adds advice to an error of the current row, if the row may be valid without the quoting of CSV.
func (t *tableParser) adviseOnQuotes(err error) error {
	hasAdvice := errors.Is(err, errMergedRows) || errors.Is(err, errNeedlessQuotes)
	if !t.hasTSVQuotes || hasAdvice {
		return err
	}
	return fmt.Errorf("%w; %s", err, literalQuotesAdvice)
}

// repeatsHeader reports whether the current row, which has a cell for each column, has the names of the columns.
func (t *tableParser) repeatsHeader() bool {
	for i, name := range t.header {
		if string(bytes.Trim(t.cell(i), headerPadding+utf8Mark)) != name {
			return false
		}
	}
	return true
}

// readRow reads the next row into t.row and t.ends. recordErr means that only this row is invalid,
// and err is fatal. Even an invalid row is read to its end, because a quoted field may continue
// over lines that look like rows.
func (t *tableParser) readRow() (at Position, recordErr, err error) {
	line, err := t.lines.readLine()
	at.Line = t.lines.number
	hasQuotes := !t.opts.LiteralQuotes && bytes.IndexByte(line, '"') >= 0
	t.hasTSVQuotes = hasQuotes && t.sep == '\t'
	if errors.Is(err, errTooLong) || errors.Is(err, errNUL) {
		return at, err, nil
	}
	if err != nil {
		return at, nil, err
	}
	t.row, t.ends, t.size = make([]byte, 0, len(line)), t.ends[:0], len(line)
	for line != nil {
		if len(t.ends) == maxFields {
			if hasQuotes && bytes.IndexByte(line, '"') >= 0 { // The row may continue on the next line.
				return at, nil, fmt.Errorf("%v: %w", at, errTooManyFields)
			}
			recordErr = errTooManyFields
			break
		}
		var cellErr error
		if t.spaced && len(t.ends) > 0 {
			line = bytes.TrimPrefix(line, []byte(" "))
		}
		if hasQuotes && len(line) > 0 && line[0] == '"' {
			start := len(t.row)
			line, cellErr, err = t.readQuotedCell(line[1:], at)
			if t.hasTSVQuotes && t.doubtsQuotes && cellErr == nil {
				cellErr = checkQuotedCell(t.row[start:])
			}
		} else {
			line, cellErr = t.readUnquotedCell(line)
		}
		if err != nil {
			return at, nil, err
		}
		if recordErr == nil {
			recordErr = cellErr
		}
		t.ends = append(t.ends, len(t.row))
	}
	if t.lines.number > at.Line {
		at.LastLine = t.lines.number
	}
	if recordErr == nil {
		recordErr = t.checkCells()
	}
	return at, recordErr, nil
}

// checkCells returns the error of checkText for the first invalid cell of the current row. Checking t.row as a whole would
// not be enough, because the invalid bytes of two adjacent cells can form a valid character.
func (t *tableParser) checkCells() error {
	for i := range t.ends {
		if err := checkText(t.cell(i), t.transcoded); err != nil {
			return fmt.Errorf("%s: %w", t.columnLabel(i), err)
		}
	}
	return nil
}

// readUnquotedCell appends an unquoted cell to t.row. It returns the rest of the line after the
// separator, or nil after the last cell.
func (t *tableParser) readUnquotedCell(line []byte) (rest []byte, recordErr error) {
	cell := line
	if i := bytes.IndexByte(line, t.sep); i >= 0 {
		cell, rest = line[:i], line[i+1:]
	} else {
		cell = trimLineEnding(line)
	}
	if !t.opts.LiteralQuotes && bytes.IndexByte(cell, '"') >= 0 {
		recordErr = fmt.Errorf(`%s contains a " but is not quoted; quote the field and double each " in it, as in "a ""b"" c"`, t.columnLabel(len(t.ends)))
	}
	t.row = append(t.row, cell...)
	return rest, recordErr
}

// readQuotedCell appends a quoted cell to t.row, and reads further lines if the cell spans them.
// line starts after the opening quote. It returns the rest of the line after the separator, or nil
// after the last cell.
func (t *tableParser) readQuotedCell(line []byte, at Position) (rest []byte, recordErr, err error) {
	for {
		i := bytes.IndexByte(line, '"')
		switch {
		case i < 0:
			t.row = appendDoubling(t.row, line)
			line, err = t.lines.readLine()
			if t.size += len(line); errors.Is(err, errTooLong) || t.size > MaxRecordBytes {
				return nil, nil, fmt.Errorf(`the quoted field on line %d, %s, is not closed within 32 MiB, which is the limit `+
					`for one record; check for a missing "`, at.Line, t.columnLabel(len(t.ends)))
			}
			if errors.Is(err, io.EOF) {
				return nil, nil, fmt.Errorf(`the quoted field on line %d, %s, is not closed: a " is missing, `+
					"or the file is truncated", at.Line, t.columnLabel(len(t.ends)))
			}
			if err != nil {
				return nil, nil, err
			}
		case i+1 < len(line) && line[i+1] == '"':
			t.row, line = append(t.row, line[:i+1]...), line[i+2:]
		default:
			t.row, line = append(t.row, line[:i]...), line[i+1:]
			if len(line) > 0 && line[0] == t.sep {
				return line[1:], nil, nil
			}
			if len(trimLineEnding(line)) == 0 {
				return nil, nil, nil
			}
			rest, _ = t.readUnquotedCell(line)
			return rest, fmt.Errorf(`%s has text after its closing quote; inside a quoted field, write each " as ""`, t.columnLabel(len(t.ends))), nil
		}
	}
}

// columnLabel describes column i for a message, by its name or else by its number.
func (t *tableParser) columnLabel(i int) string {
	if i < len(t.header) && t.header[i] != "" {
		return fmt.Sprintf("column %q", truncateName(t.header[i]))
	}
	return fmt.Sprintf("column %d", i+1)
}

func (t *tableParser) cell(i int) []byte {
	start := 0
	if i > 0 {
		start = t.ends[i-1]
	}
	return t.row[start:t.ends[i]:t.ends[i]]
}

// isBlankRow reports whether the current row is an empty line or has only empty cells, like the
// rows that spreadsheets leave at the end of a file.
func (t *tableParser) isBlankRow() bool {
	return len(t.row) == 0 || len(t.ends) == 1 && !t.hasTSVQuotes && len(bytes.Trim(t.row, whitespace)) == 0
}

// fillRecord sets the key and the value of rec from the current row. It fails if the row does not
// match the header's columns, if the key is empty, or if a cell is invalid. The body may share
// memory with t.row, which is allocated again for each row.
func (t *tableParser) fillRecord(rec *Record) error {
	for i := len(t.kinds); i < len(t.ends); i++ {
		if len(t.cell(i)) > 0 {
			advice := "put quotes around any field that contains a "
			if t.opts.LiteralQuotes {
				advice = "with --literal-quotes, no field can contain a "
			}
			return errors.New("the row has more fields than the header has columns; " + advice + separatorName(t.sep))
		}
	}
	if len(t.ends) < len(t.kinds) {
		return errors.New("the row has fewer fields than the header has columns; it may be truncated")
	}
	if t.repeatsHeader() {
		return errRepeatedHeader
	}
	parts := make([]string, 0, 2)
	for _, i := range t.keyColumns {
		if len(t.cell(i)) == 0 {
			return fmt.Errorf("the key (%s) is empty", t.columnLabel(i))
		}
		parts = append(parts, string(t.cell(i)))
	}
	rec.Key = joinKey(parts)
	var (
		d         valueBuilder
		columns   objectBuilder
		recordErr error
	)
	for i, kind := range t.kinds {
		switch cell := t.cell(i); kind {
		case numberColumn:
			number, err := parseNumberCell(string(cell), t.opts.Decimal, t.sep)
			if err != nil {
				return fmt.Errorf("%s %w", t.columnLabel(i), err)
			}
			columns.addRaw(t.columnName(i), []byte(number))
		case fieldColumn:
			if t.header[i] != "" || len(cell) > 0 { // An unnamed column may only be a margin of the table.
				columns.addText(t.columnName(i), cell)
			}
		case ignoredColumn:
			if len(cell) > 0 && t.opts.Value == "" && !slices.Contains(t.keyColumns, i) {
				return fmt.Errorf("%s has text but no name; %s", t.columnLabel(i), t.extraColumnsAdvice())
			}
		default:
			if err := d.setFromCell(kind, t.header[i], cell); recordErr == nil {
				recordErr = err
			}
		}
	}
	switch {
	case recordErr != nil:
		return recordErr
	case t.opts.Columns:
		rec.Values = []client.Value{columns.build()}
		return nil
	}
	if d.defaultType == "" { // empty value cells mean an empty text
		d.value.Body, d.defaultType = []byte{}, TextType
	}
	if cap(t.row) > 2*len(d.value.Body)+1024 { // A small value must not keep a large row in memory.
		d.value.Body = bytes.Clone(d.value.Body)
	}
	v, err := d.build()
	rec.Values = []client.Value{v}
	return err
}

// setFromCell sets the part of the value that the column holds. It ignores an empty cell.
func (d *valueBuilder) setFromCell(kind columnKind, name string, cell []byte) error {
	if len(cell) == 0 {
		return nil
	}
	switch kind {
	case valueColumn:
		return d.setBody(cell, TextType)
	case base64Column:
		body, err := decodeBase64(name, cell)
		if err != nil {
			return err
		}
		return d.setBody(body, BinaryType)
	case typeColumn:
		d.value.ContentType = string(cell)
	case encodingColumn:
		d.value.ContentEncoding = string(cell)
	case metaColumn:
		if d.value.Meta == nil {
			d.value.Meta = map[string]string{}
		}
		d.value.Meta[name[len(metaPrefix):]] = string(cell)
	}
	return nil
}

func separatorName(sep byte) string {
	switch sep {
	case '\t':
		return "tab"
	case ',':
		return "comma"
	case ';':
		return "semicolon"
	}
	return strings.Trim(fmt.Sprintf("%q", sep), "'")
}
