package recordfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
)

// Options say how a file is to be taken where its own names would not do.
type Options struct {
	Key      string // the column, or member of the objects, that is the key; empty: "key"
	Value    string // likewise for the value; if it is given, others that are not known are left out
	Columns  bool   // the value is a JSON object of all columns but the key
	Encoding string // by its name in HTML; empty: UTF-8 or UTF-16
}

// Reader reads the records of one file. It is not safe for concurrent use, has no goroutines and need
// not be closed.
type Reader struct {
	from *source
	text *text
	form form
	name string

	ahead []result // what NewReader has read, and Next has yet to return
}

// result is the outcome of reading one record.
type result struct {
	record Record
	err    error
}

// form is a way to write records.
type form interface {
	next() (Record, error)
	ready() bool
}

func (t *table) ready() bool { return t.lines.ready() }

// NewReader finds out what in is. An error says why none of it can be read; then nothing was.
func NewReader(in io.Reader, opts Options) (*Reader, error) {
	r := &Reader{from: &source{r: in}}
	var err error
	if r.text, err = unpack(r.from, opts.Encoding); err != nil {
		return nil, err
	}
	decoded := r.text.encoding != ""
	blank, first, err := r.toFirst()
	switch {
	case errors.Is(err, io.EOF):
		first = '{' // no records are no lines
	case err != nil:
		return nil, err
	}
	if err := refuseOtherFormat(r.text.buffered()); err != nil { // for XML and HTML in UTF-16
		return nil, err
	}
	var object outline
	if first == '{' {
		object = readOutline(r.text, &opts)
	}
	l := &lines{r: r.text.Reader, number: blank}
	switch {
	case first == '[':
		r.name, r.form = "a JSON array", &jsonStream{text: r.text, opts: &opts, line: blank + 1}
	case first == '{' && (object.spansLines || spansLines(r.text.buffered())):
		r.name, r.form = "JSON objects", &jsonStream{text: r.text, opts: &opts, line: blank + 1}
	case first == '{' || jsonFollows(r.text.buffered()):
		r.name, r.form = "JSON lines", &jsonLines{l, &opts, decoded}
	case first == 0:
		return nil, errNUL
	default:
		t, err := newTable(l, &opts, decoded)
		if err != nil {
			return nil, err
		}
		r.name, r.form = t.describe(), t
	}
	if object.array != "" && !object.hasKey && r.firstObjectIsWrapper() {
		return nil, object.wrapperError()
	}
	return r, nil
}

// firstObjectIsWrapper reads ahead to find out whether the first object, which holds an array of objects, is no record. That
// is so if the object is too long for a record, or if it has no key and is the only object of the input.
func (r *Reader) firstObjectIsWrapper() bool {
	readAhead := func() error {
		record, err := r.form.next()
		r.ahead = append(r.ahead, result{record, err})
		return err
	}
	err := readAhead()
	if flaw, ok := errors.AsType[*Error](err); ok {
		return errors.Is(flaw.cause, errTooLong) || errors.Is(flaw.cause, errNoKey) && errors.Is(readAhead(), io.EOF)
	}
	return errors.Is(err, errEndless)
}

// toFirst goes to the line of the first byte that is not blank, and returns that byte and how many lines
// come before.
func (r *Reader) toFirst() (lines int, first byte, err error) {
	for {
		if _, err := r.text.Peek(1); err != nil {
			return lines, 0, err
		}
		there := r.text.buffered()
		blank := len(there) - len(bytes.TrimLeft(there, blanks))
		skip := blank
		if blank < len(there) { // what is before it on its line may be an empty cell
			skip, first = bytes.LastIndexByte(there[:blank], '\n')+1, there[blank]
		}
		lines += bytes.Count(there[:skip], []byte("\n"))
		if _, err := r.text.Discard(skip); err != nil || blank < len(there) {
			return lines, first, err
		}
	}
}

// spansLines reports whether the first JSON object goes on after its line, or is followed by a comma.
func spansLines(text []byte) bool {
	line, _, whole := bytes.Cut(text, []byte("\n"))
	line = bytes.TrimSpace(line)
	if before, ok := bytes.CutSuffix(line, []byte(",")); ok {
		return whole && json.Valid(before)
	}
	return whole && (len(line) == 1 || bytes.HasSuffix(line, []byte("[")))
}

// jsonFollows reports whether the first line that begins like a JSON object is one: then what is before
// are lines that do not belong there.
func jsonFollows(text []byte) bool {
	_, rest, found := bytes.Cut(text, []byte("\n{"))
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	return found && json.Valid(append([]byte("{"), line...))
}

// Next returns the next record, io.EOF at the end, an [*Error] for a record that cannot be used, after
// which it can be called again, or why the rest cannot be read.
func (r *Reader) Next() (Record, error) {
	if len(r.ahead) == 0 {
		return r.form.next()
	}
	next := r.ahead[0]
	r.ahead = slices.Delete(r.ahead, 0, 1)
	return next.record, next.err
}

// Ready reports whether Next would most likely return without waiting for input.
func (r *Reader) Ready() bool { return len(r.ahead) > 0 || r.form.ready() }

// Bytes returns how many bytes of the file were read, ahead of the records by some buffers.
func (r *Reader) Bytes() int64 { return r.from.bytes }

// Plain reports whether the file is what Writer writes: JSON lines in UTF-8, not compressed.
func (r *Reader) Plain() bool {
	_, ok := r.form.(*jsonLines)
	return ok && r.text.encoding == "" && r.text.packing == ""
}

// Form says for people what the file is, such as "CSV with semicolons, UTF-16, gzip".
func (r *Reader) Form() string {
	parts := []string{r.name}
	if r.text.encoding != "" {
		parts = append(parts, r.text.encoding)
	}
	if r.text.packing != "" {
		parts = append(parts, r.text.packing)
	}
	return strings.Join(parts, ", ")
}

// describe says what kind of table it is and which of its columns are left out.
func (t *table) describe() string {
	text := "CSV"
	switch t.sep {
	case ',':
		if t.spaced {
			text = "CSV with commas"
		}
	case '\t':
		text = "TSV"
	default:
		text = "CSV with " + separatorName(t.sep) + "s"
	}
	if t.spaced {
		text += " and spaces"
	}
	if out := t.leftOut(); len(out) > 0 {
		text += ", ignoring the columns " + list(out)
		if t.opts.Value == "" {
			text += " (use --columns to store all columns as a JSON object)"
		}
	}
	return text
}
