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

// table reads one record from each row of a table. Its rows are those of RFC 4180, with any separator.
// encoding/csv is not used for two reasons: it turns CR LF within a quoted text into LF, so that the
// same data would be another value than in JSON, and it keeps a text without end whole in memory.
type table struct {
	lines   *lines
	sep     byte
	spaced  bool // a blank follows each separator of the header, and is no part of any cell
	opts    *Options
	decoded bool
	header  []string
	kinds   []column
	// The row that was read last: its text without quotes and separators, and where each cell ends in it.
	row  []byte
	ends []int
	size int // of the row in the input
}

// column says what the cells of a column are.
type column int

const (
	ignored column = iota
	keyColumn
	valueColumn
	bytesColumn    // value_base64
	typeColumn     // content_type
	encodingColumn // content_encoding
	metaColumn     // meta.NAME
	memberColumn   // of the object that --columns makes
)

func (t *table) next() (Record, error) {
	for {
		at, flaw, err := t.read()
		switch {
		case err != nil:
			return Record{}, err
		case flaw == nil && t.blank():
			continue
		}
		rec := Record{Place: at}
		if flaw == nil {
			flaw = t.record(&rec)
		}
		if flaw != nil {
			return Record{}, newError(at, rec.Key, flaw)
		}
		return rec, nil
	}
}

// read reads the next row. After a flaw it has read the row to its end all the same: a text in quotes may
// go on for lines that look like rows.
func (t *table) read() (at Place, flaw, err error) {
	line, err := t.lines.next()
	at.Line = t.lines.number
	if errors.Is(err, errTooLong) || errors.Is(err, errNUL) {
		return at, err, nil
	}
	if err != nil {
		return at, nil, err
	}
	t.row, t.ends, t.size = make([]byte, 0, len(line)), t.ends[:0], len(line)
	for line != nil {
		if len(t.ends) == maxFields {
			if bytes.IndexByte(line, '"') >= 0 { // The row may continue on the next line.
				return at, nil, fmt.Errorf("%v: %w", at, errTooManyFields)
			}
			flaw = errTooManyFields
			break
		}
		var wrong error
		if t.spaced && len(t.ends) > 0 {
			line = bytes.TrimPrefix(line, []byte(" "))
		}
		if len(line) > 0 && line[0] == '"' {
			line, wrong, err = t.quoted(line[1:], at)
		} else {
			line, wrong = t.plain(line)
		}
		if err != nil {
			return at, nil, err
		}
		if flaw == nil {
			flaw = wrong
		}
		t.ends = append(t.ends, len(t.row))
	}
	if t.lines.number > at.Line {
		at.Last = t.lines.number
	}
	if flaw == nil && checkText(t.row, t.decoded) != nil {
		flaw = t.unreadable()
	}
	return at, flaw, nil
}

// unreadable names the first cell whose text cannot be taken.
func (t *table) unreadable() error {
	for i := range t.ends {
		if err := checkText(t.cell(i), t.decoded); err != nil {
			return fmt.Errorf("%s: %w", t.name(i), err)
		}
	}
	return checkText(t.row, t.decoded)
}

// plain reads a cell without quotes and returns the rest of the line after the separator, nil at its end.
func (t *table) plain(line []byte) (rest []byte, flaw error) {
	cell := line
	if i := bytes.IndexByte(line, t.sep); i >= 0 {
		cell, rest = line[:i], line[i+1:]
	} else {
		cell = withoutEnd(line)
	}
	if bytes.IndexByte(cell, '"') >= 0 {
		flaw = fmt.Errorf(`%s contains a " but is not quoted; quote the field and double each " in it, as in "a ""b"" c"`, t.name(len(t.ends)))
	}
	t.row = append(t.row, cell...)
	return rest, flaw
}

// quoted reads a cell after its first quote, from as many lines as it has, and returns the rest like plain.
func (t *table) quoted(line []byte, at Place) (rest []byte, flaw, err error) {
	for {
		i := bytes.IndexByte(line, '"')
		switch {
		case i < 0:
			t.row = appendDoubling(t.row, line)
			line, err = t.lines.next()
			if t.size += len(line); errors.Is(err, errTooLong) || t.size > MaxRecordBytes {
				return nil, nil, fmt.Errorf(`the quoted field on line %d, %s, is not closed within 24 MiB, which is the limit `+
					`for one record; check for a missing "`, at.Line, t.name(len(t.ends)))
			}
			if errors.Is(err, io.EOF) {
				return nil, nil, fmt.Errorf(`the quoted field on line %d, %s, is not closed: a " is missing, `+
					"or the file is truncated", at.Line, t.name(len(t.ends)))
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
			if len(withoutEnd(line)) == 0 {
				return nil, nil, nil
			}
			rest, _ = t.plain(line)
			return rest, fmt.Errorf(`%s has text after its closing quote; inside a quoted field, write each " as ""`, t.name(len(t.ends))), nil
		}
	}
}

// name names a column for people.
func (t *table) name(i int) string {
	if i < len(t.header) && t.header[i] != "" {
		return fmt.Sprintf("column %q", clip(t.header[i]))
	}
	return fmt.Sprintf("column %d", i+1)
}

func (t *table) cell(i int) []byte {
	begin := 0
	if i > 0 {
		begin = t.ends[i-1]
	}
	return t.row[begin:t.ends[i]:t.ends[i]]
}

// blank reports whether the row is an empty line, or one of empty cells as spreadsheets leave them at the end.
func (t *table) blank() bool {
	return len(t.row) == 0 || len(t.ends) == 1 && len(bytes.Trim(t.row, blanks)) == 0
}

// record fills in what the row says. The body shares the memory of the row, which is not used again.
func (t *table) record(rec *Record) error {
	for i := len(t.kinds); i < len(t.ends); i++ {
		if len(t.cell(i)) > 0 {
			return fmt.Errorf("the row has more fields than the header has columns; "+
				"put quotes around any field that contains a %s", separatorName(t.sep))
		}
	}
	if len(t.ends) < len(t.kinds) {
		return errors.New("the row has fewer fields than the header has columns; it may be truncated")
	}
	var (
		d     draft
		whole object
		flaw  error
	)
	for i, kind := range t.kinds {
		switch cell := t.cell(i); kind {
		case keyColumn:
			rec.Key = string(cell)
		case memberColumn:
			whole.addText(t.header[i], cell)
		default:
			if err := d.cell(kind, t.header[i], cell); flaw == nil {
				flaw = err
			}
		}
	}
	switch {
	case rec.Key == "":
		return fmt.Errorf("the key (%s) is empty", t.name(slices.Index(t.kinds, keyColumn)))
	case flaw != nil:
		return flaw
	case t.opts.Columns:
		rec.Values = []client.Value{whole.value()}
		return nil
	}
	if d.guess == "" { // no cell has a value, so it is the empty text
		d.value.Body, d.guess = []byte{}, TextType
	}
	if cap(t.row) > 2*len(d.value.Body)+1024 { // A small value must not keep a large row in memory.
		d.value.Body = bytes.Clone(d.value.Body)
	}
	v, err := d.finish()
	rec.Values = []client.Value{v}
	return err
}

// cell takes a cell of a column that describes a value. An empty one says nothing.
func (d *draft) cell(kind column, name string, cell []byte) error {
	if len(cell) == 0 {
		return nil
	}
	switch kind {
	case valueColumn:
		return d.setBody(cell, TextType)
	case bytesColumn:
		body, err := fromBase64(name, string(cell))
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
