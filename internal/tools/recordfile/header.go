package recordfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/base/shellword"
)

const (
	metaPrefix = "meta."
	// unnamedPrefix and a column's number from 1 form the name of a column whose header cell is empty.
	unnamedPrefix = "unnamed_"
	// headerPadding holds the characters that are removed around the name of a column.
	headerPadding = whitespace + "\u00a0"
	// maxHeaderSearchLines is the number of lines that are searched for the header, which may
	// follow a title and empty lines.
	maxHeaderSearchLines = 10
	// maxListedColumns is the number of columns that a message lists by name.
	maxListedColumns = 8
)

// separators lists the supported column separators. If several fit a header, the first is used.
var separators = []byte{',', ';', '\t', '|'}

var errNoKeyColumn = errors.New(`the header has no "key" column`)

// newTableParser finds the header row and detects the separator from it. An unusable or ambiguous
// header is an error here, before any record is returned. transcoded says that the file was
// converted to UTF-8 from another encoding.
func newTableParser(l *lineReader, opts *Options, transcoded bool) (*tableParser, error) {
	seps := separators
	var firstErr error // the error of the first line that could have been the header
	for above := 0; above < maxHeaderSearchLines; above++ {
		line, err := l.readLine()
		switch {
		case errors.Is(err, io.EOF):
			return nil, cmp.Or(firstErr, errors.New("the input has no header and no records"))
		case errors.Is(err, errTooLong) || errors.Is(err, errEndless) || len(line) > maxHeaderBytes:
			return nil, cmp.Or(firstErr, fmt.Errorf("line %d: %w", l.number, errHeaderTooLong))
		case err != nil:
			return nil, err
		}
		line = bytes.Clone(line)
		if err := checkText(line, transcoded); err != nil {
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		}
		text := string(trimLineEnding(line))
		if sep, ok := strings.CutPrefix(text, "sep="); ok && len(sep) == 1 { // a spreadsheet's declaration of the separator
			seps = []byte(sep)
			continue
		}
		if strings.Trim(text, whitespace+string(seps)) == "" {
			continue
		}
		t, err := parseHeader(line, seps, opts)
		if err == nil {
			t.lines, t.transcoded = l, transcoded
			t.doubtsQuotes = !opts.CSVQuotes && !t.hasTSVQuotes
			return t, nil
		}
		if len(t.header) == 0 && strings.Contains(text, "\t") && strings.Contains(text, `"`) {
			err = fmt.Errorf("%w; %s", err, literalQuotesAdvice)
		}
		if errors.Is(err, errNoKeyColumn) {
			rows, _ := l.r.Peek(l.r.Buffered()) // Peek cannot fail for buffered bytes.
			err = fmt.Errorf("%w; %s, or add a header line above the data", err, t.suggestKey(rows))
		}
		firstErr = cmp.Or(firstErr, fmt.Errorf("line %d: %w", l.number, err))
		if t.countNamedColumns() > 1 || len(t.ends) == maxFields {
			break // a line with several columns is a bad header and not a title
		}
	}
	return nil, firstErr
}

// parseHeader parses line as a header with each of the separators, and returns the parser for the
// first separator that works. If none works, it returns the closest match together with its error:
// a header with a key column is preferred, and then the header with the most columns. The caller
// must point the parser's lines at the rest of the file.
func parseHeader(line []byte, seps []byte, opts *Options) (best *tableParser, err error) {
	for _, sep := range seps {
		t := &tableParser{lines: newLineReader(bytes.NewReader(line)), sep: sep, opts: opts}
		n := bytes.Count(line, []byte{sep})
		t.spaced = n > 0 && bytes.Count(line, []byte{sep, ' '}) == n
		_, recordErr, fatalErr := t.readRow()
		if errors.Is(recordErr, errTooManyFields) || errors.Is(fatalErr, errTooManyFields) {
			return t, errors.New("the header has more than 100,000 columns, which is the limit")
		}
		if fatalErr != nil {
			recordErr = errors.New("a quoted column name is not closed on this line; the header must be a single line")
		}
		if recordErr == nil {
			for i := range t.ends {
				t.header = append(t.header, strings.Trim(string(t.cell(i)), headerPadding))
			}
			for n := len(t.header); n > 0 && t.header[n-1] == ""; n-- { // drop the empty columns of trailing separators
				t.header = t.header[:n-1]
			}
			recordErr = t.classifyColumns()
		}
		if best == nil || err != nil && (recordErr == nil || t.hasKey() && !best.hasKey() ||
			t.hasKey() == best.hasKey() && len(t.header) > len(best.header)) {
			best, err = t, recordErr
		}
	}
	return best, err
}

func (t *tableParser) hasColumn(kind columnKind) bool { return slices.Contains(t.kinds, kind) }

func (t *tableParser) hasKey() bool { return len(t.keyColumns) > 0 }

// findColumn returns the index of the column that a flag names, or -1.
func (t *tableParser) findColumn(name string) int {
	return slices.IndexFunc(t.columnNames(), func(column string) bool { return strings.EqualFold(column, strings.TrimSpace(name)) })
}

// findKeyColumns returns the indices of the columns that form the key, or nil if one of those columns is missing.
func (t *tableParser) findKeyColumns() (indices []int) {
	if i := slices.Index(t.kinds, keyColumn); i >= 0 {
		return []int{i}
	}
	for name := range strings.SplitSeq(t.opts.Key, ",") {
		indices = append(indices, t.findColumn(name))
	}
	if slices.Contains(indices, -1) {
		return nil
	}
	return indices
}

// columnName returns the name of column i in flags and in stored objects.
func (t *tableParser) columnName(i int) string {
	if t.header[i] == "" {
		return unnamedPrefix + strconv.Itoa(i+1)
	}
	return t.header[i]
}

func (t *tableParser) columnNames() []string {
	names := make([]string, len(t.header))
	for i := range names {
		names[i] = t.columnName(i)
	}
	return names
}

// countNamedColumns returns the number of header cells that are not empty.
func (t *tableParser) countNamedColumns() int {
	return len(slices.DeleteFunc(slices.Clone(t.header), func(name string) bool { return name == "" }))
}

// classifyColumns derives the kind of each column from its name. It returns an error if the key or
// the value column is missing, if a name occurs twice, or if a named column would be lost.
func (t *tableParser) classifyColumns() error {
	t.kinds = make([]columnKind, len(t.header))
	for i := range t.header {
		t.kinds[i] = t.opts.classifyColumn(t.columnName(i))
	}
	t.keyColumns = t.findKeyColumns()
	switch {
	case !t.hasKey():
		return t.missingKeyError()
	case t.opts.Value != "" && !t.hasColumn(valueColumn):
		return fmt.Errorf("the column %q given by --value does not exist; the columns are %s", t.opts.Value, formatNames(t.columnNames()))
	}
	for _, name := range t.opts.Numbers {
		i := t.findColumn(name)
		if i < 0 {
			return fmt.Errorf("the column %q given by --numbers does not exist; the columns are %s", name, formatNames(t.columnNames()))
		}
		t.kinds[i] = numberColumn
	}
	numbers := map[string]int{}
	for i, name := range t.columnNames() {
		if t.kinds[i] == ignoredColumn {
			continue
		}
		folded := foldCase(name)
		if earlier := numbers[folded]; earlier > 0 {
			return fmt.Errorf("columns %d and %d are both named %q; rename one of them", earlier, i+1, truncateName(name))
		}
		numbers[folded] = i + 1
	}
	return t.checkValueColumns()
}

// checkValueColumns returns an error unless the header and the options say which columns form the value.
func (t *tableParser) checkValueColumns() error {
	hasValue := t.hasColumn(valueColumn) || t.hasColumn(base64Column)
	others := t.ignoredColumns()
	switch {
	case t.opts.Columns, t.opts.Value != "", hasValue && len(others) == 0:
		return nil
	case hasValue:
		return fmt.Errorf("a record has no place for the columns %s; %s", formatNames(others), t.extraColumnsAdvice())
	case len(others) == 0:
		return errors.New(`the table has a key column but no value column; add a column named "value"`)
	}
	return fmt.Errorf(`there is no "value" column, only %s; `+
		"use --columns to store all columns as a JSON object, and add --numbers COLUMN,... for numeric columns, "+
		"or use --value COLUMN to store one column and ignore the others", formatNames(others))
}

// extraColumnsAdvice says how to load a table that has other columns than its key and its value.
func (t *tableParser) extraColumnsAdvice() string {
	if t.hasColumn(base64Column) {
		return "use --columns to store all columns as a JSON object, or remove the other columns"
	}
	return "use --columns to store all columns as a JSON object, or --value value to store that column and ignore the others"
}

// ignoredColumns returns the named columns that are not stored.
func (t *tableParser) ignoredColumns() (names []string) {
	for i, kind := range t.kinds {
		if kind == ignoredColumn && t.header[i] != "" && !slices.Contains(t.keyColumns, i) {
			names = append(names, t.header[i])
		}
	}
	return names
}

// missingKeyError returns the error for a header without a key column.
func (t *tableParser) missingKeyError() error {
	named := t.columnNames()
	switch {
	case t.opts.Key != "":
		return fmt.Errorf("the column %q given by --key does not exist; the columns are %s", t.opts.Key, formatNames(named))
	case len(named) > 1:
		return fmt.Errorf("%w, only %s", errNoKeyColumn, formatNames(named))
	}
	return errors.New("this line is neither a JSON object nor a table header; " +
		`use lines like {"key":"k","value":"v"}, or a table with the header key,value`)
}

// suggestKey returns advice that names the first column without empty or repeated cells in rows, which is the start of the
// text below the header. The parser cannot read the file afterwards.
func (t *tableParser) suggestKey(rows []byte) string {
	if len(rows) > bufferBytes/2 { // The buffer may end within a row.
		rows = rows[:bytes.LastIndexByte(rows, '\n')+1]
	}
	t.lines = newLineReader(bytes.NewReader(rows))
	type cell struct {
		column int
		text   string
	}
	seen, unsuitable := map[cell]bool{}, map[int]bool{}
	for {
		_, recordErr, err := t.readRow()
		if err != nil {
			break
		}
		if recordErr != nil || t.isBlankRow() {
			continue
		}
		for i := range t.ends {
			c := cell{i, string(t.cell(i))}
			unsuitable[i] = unsuitable[i] || c.text == "" || seen[c]
			seen[c] = true
		}
	}
	for i, name := range t.columnNames() {
		if !unsuitable[i] {
			return "choose the key column, for example with --key " + shellQuote(name)
		}
	}
	return "every column has repeated or empty cells, so combine columns with --key COLUMN,COLUMN, add a column with row numbers"
}

// classifyColumn returns the kind of the column with the given name.
func (o *Options) classifyColumn(name string) columnKind {
	lower := strings.ToLower(name)
	switch {
	case matchesField(name, o.Key, "key"):
		return keyColumn
	case o.Columns:
		return fieldColumn
	case matchesField(name, o.Value, "value"):
		return valueColumn
	case lower == "value_base64" && o.Value == "":
		return base64Column
	case lower == "content_type":
		return typeColumn
	case lower == "content_encoding":
		return encodingColumn
	case strings.HasPrefix(lower, metaPrefix) && len(lower) > len(metaPrefix):
		return metaColumn
	}
	return ignoredColumn
}

// formatNames formats names as a quoted, comma-separated list for a message, and abbreviates a long
// list.
func formatNames(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxListedColumns)] {
		quoted = append(quoted, fmt.Sprintf("%q", truncateName(name)))
	}
	if more := len(names) - len(quoted); more > 0 {
		quoted = append(quoted, fmt.Sprintf("%d more", more))
	}
	return strings.Join(quoted, ", ")
}

// shellQuote shortens a name for a message, and quotes it if a shell would require that.
func shellQuote(name string) string {
	return shellword.Quote(truncateName(name))
}
