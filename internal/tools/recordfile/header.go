package recordfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

const (
	metaPrefix = "meta."
	// maxTitle is how many lines may stand above the header: a title, and empty ones.
	maxTitle = 10
	// maxNamed is how many columns an error names.
	maxNamed = 8
)

// separators are those that files are seen with; the first is taken where all would do.
var separators = []byte{',', ';', '\t', '|'}

// newTable finds the header of a table, and with it the separator. What is ambiguous is an error, before
// any record is returned.
func newTable(l *lines, opts *Options, decoded bool) (*table, error) {
	seps := separators
	var first error // what is wrong with the first line that could be a header
	for above := 0; above < maxTitle; above++ {
		line, err := l.next()
		switch {
		case errors.Is(err, io.EOF):
			return nil, orEarlier(first, errors.New("the input has no header and no records"))
		case errors.Is(err, errTooLong) || errors.Is(err, errEndless) || len(line) > maxHeaderBytes:
			return nil, orEarlier(first, fmt.Errorf("line %d: %w", l.number, errHeaderTooLong))
		case err != nil:
			return nil, err
		}
		line = bytes.Clone(line)
		if err := checkText(line, decoded); err != nil {
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		}
		text := string(withoutEnd(line))
		if sep, ok := strings.CutPrefix(text, "sep="); ok && len(sep) == 1 { // of spreadsheets, for themselves
			seps = []byte(sep)
			continue
		}
		if strings.Trim(text, blanks+string(seps)) == "" {
			continue
		}
		t, err := chooseHeader(line, seps, opts)
		if err == nil {
			t.lines, t.decoded = l, decoded
			return t, nil
		}
		if first = orEarlier(first, fmt.Errorf("line %d: %w", l.number, err)); len(t.named()) > 1 || len(t.ends) == maxFields {
			break // it is no title
		}
	}
	return nil, first
}

func orEarlier(earlier, err error) error {
	if earlier != nil {
		return earlier
	}
	return err
}

// chooseHeader reads a line as a header, with the separator by which it has the most of what is needed.
func chooseHeader(line []byte, seps []byte, opts *Options) (best *table, err error) {
	for _, sep := range seps {
		t := &table{lines: newLines(bytes.NewReader(line)), sep: sep, opts: opts}
		n := bytes.Count(line, []byte{sep})
		t.spaced = n > 0 && bytes.Count(line, []byte{sep, ' '}) == n
		_, flaw, failed := t.read()
		if errors.Is(flaw, errTooManyFields) || errors.Is(failed, errTooManyFields) {
			return t, errors.New("the header has more than 100,000 columns, which is the limit")
		}
		if failed != nil {
			flaw = errors.New("a quoted column name is not closed on this line; the header must be a single line")
		}
		if flaw == nil {
			for i := range t.ends {
				t.header = append(t.header, strings.Trim(string(t.cell(i)), blanks+"\u00a0"))
			}
			for n := len(t.header); n > 0 && t.header[n-1] == ""; n-- { // of separators at the end of the line
				t.header = t.header[:n-1]
			}
			flaw = t.choose()
		}
		if best == nil || err != nil && (flaw == nil || t.has(keyColumn) && !best.has(keyColumn) ||
			t.has(keyColumn) == best.has(keyColumn) && len(t.header) > len(best.header)) {
			best, err = t, flaw
		}
	}
	return best, err
}

func (t *table) has(kind column) bool { return slices.Contains(t.kinds, kind) }

// named returns the columns that have a name.
func (t *table) named() []string {
	return slices.DeleteFunc(slices.Clone(t.header), func(name string) bool { return name == "" })
}

// choose says what each column is, by its name.
func (t *table) choose() error {
	t.kinds = make([]column, len(t.header))
	for i, name := range t.header {
		if name != "" {
			t.kinds[i] = t.opts.column(name)
		}
	}
	switch {
	case !t.has(keyColumn):
		return t.noKey()
	case t.opts.Value != "" && !t.has(valueColumn):
		return fmt.Errorf("the column %q given by --value does not exist; the columns are %s", t.opts.Value, list(t.named()))
	}
	numbers := map[string]int{}
	for i, name := range t.header {
		if t.kinds[i] == ignored {
			continue
		}
		folded := foldCase(name)
		if earlier := numbers[folded]; earlier > 0 {
			return fmt.Errorf("columns %d and %d are both named %q; rename one of them", earlier, i+1, clip(name))
		}
		numbers[folded] = i + 1
	}
	if t.opts.Columns || t.has(valueColumn) || t.has(bytesColumn) {
		return nil
	}
	others := t.leftOut()
	if len(others) == 0 {
		return errors.New(`the table has a key column but no value column; add a column named "value"`)
	}
	return fmt.Errorf(`there is no "value" column, only %s; `+
		"use --value %s to store that column, or --columns to store all columns as a JSON object", list(others), word(others[0]))
}

// leftOut returns the columns of which nothing is stored.
func (t *table) leftOut() (names []string) {
	for i, kind := range t.kinds {
		if kind == ignored && t.header[i] != "" {
			names = append(names, t.header[i])
		}
	}
	return names
}

func (t *table) noKey() error {
	named := t.named()
	switch {
	case t.opts.Key != "":
		return fmt.Errorf("the column %q given by --key does not exist; the columns are %s", t.opts.Key, list(named))
	case len(named) > 1:
		return fmt.Errorf(`the header has no "key" column, only %s; `+
			"choose the key column, for example with --key %s, or add a header line above the data", list(named), word(named[0]))
	}
	return errors.New("this line is neither a JSON object nor a table header; " +
		`use lines like {"key":"k","value":"v"}, or a table with the header key,value`)
}

// column says what a column of that name is.
func (o *Options) column(name string) column {
	lower := strings.ToLower(name)
	switch {
	case is(name, o.Key, "key"):
		return keyColumn
	case o.Columns:
		return memberColumn
	case is(name, o.Value, "value"):
		return valueColumn
	case lower == "value_base64" && o.Value == "":
		return bytesColumn
	case lower == "content_type":
		return typeColumn
	case lower == "content_encoding":
		return encodingColumn
	case strings.HasPrefix(lower, metaPrefix) && len(lower) > len(metaPrefix):
		return metaColumn
	}
	return ignored
}

// list names columns for people.
func list(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxNamed)] {
		quoted = append(quoted, fmt.Sprintf("%q", clip(name)))
	}
	if more := len(names) - len(quoted); more > 0 {
		quoted = append(quoted, fmt.Sprintf("%d more", more))
	}
	return strings.Join(quoted, ", ")
}

// word returns a name as a shell takes it.
func word(name string) string {
	if name = clip(name); strings.ContainsAny(name, " \t'\"\\$`&|;<>()*?[]#~!") {
		return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	}
	return name
}
