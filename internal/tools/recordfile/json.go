package recordfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// jsonLines reads one JSON object from each line.
type jsonLines struct {
	*lines
	opts    *Options
	decoded bool
}

func (j *jsonLines) next() (Record, error) {
	for {
		line, err := j.lines.next()
		at := Place{Line: j.number}
		switch {
		case errors.Is(err, errTooLong) || errors.Is(err, errNUL):
			return Record{}, newError(at, "", err)
		case err != nil:
			return Record{}, err
		case len(bytes.TrimSpace(line)) == 0:
			continue
		}
		return j.opts.record(line, at, j.decoded)
	}
}

// record reads a record from the text of a JSON object.
func (o *Options) record(text []byte, at Place, decoded bool) (Record, error) {
	err := checkText(text, decoded)
	var rec Record
	if err == nil {
		rec, err = o.object(text)
	}
	if err != nil {
		return Record{}, newError(at, rec.Key, err)
	}
	rec.Place = at
	return rec, nil
}

// jsonStream reads JSON objects wherever they begin and end, in one array or one after the other.
type jsonStream struct {
	text    *text
	opts    *Options
	line    int    // of the byte that is read next
	count   int    // objects so far
	inArray bool   // a bracket is open
	buf     []byte // the object being read
}

func (j *jsonStream) next() (Record, error) {
	if err := j.toObject(); err != nil {
		return Record{}, err
	}
	j.count++
	at := Place{Line: j.line, Object: j.count}
	tooLong, err := j.read()
	switch {
	case errors.Is(err, io.EOF):
		return Record{}, fmt.Errorf("%v is not closed: the file is truncated, or a bracket or quote is missing", at)
	case errors.Is(err, errEndless):
		return Record{}, fmt.Errorf("%v: %w", at, err)
	case err != nil:
		return Record{}, err
	case tooLong:
		return Record{}, newError(at, "", errTooLong)
	}
	return j.opts.record(j.buf, at, j.text.encoding != "")
}

// toObject goes to the next object. At the end of the array and the input it returns io.EOF.
func (j *jsonStream) toObject() error {
	for {
		c, err := j.text.ReadByte()
		switch {
		case errors.Is(err, io.EOF) && j.inArray:
			return fmt.Errorf("the JSON array is not closed after object %d (line %d), so the file is truncated; "+
				"copy or download it again", j.count, j.line)
		case err != nil:
			return err
		case c == '{':
			return j.text.UnreadByte()
		case c == '\n':
			j.line++
		case c == '[' && !j.inArray, c == ']' && j.inArray:
			j.inArray = !j.inArray
		case c == ',' || bytes.IndexByte([]byte(blanks), c) >= 0:
		case c == 0:
			return fmt.Errorf("line %d, after object %d: %w", j.line, j.count, errNUL)
		default:
			return fmt.Errorf("line %d, after object %d: expected a JSON object but found %q; "+
				`use objects like {"key":"k","value":"v"}`, j.line, j.count, c)
		}
	}
}

// read reads an object into buf. One that is too long is skipped without being kept.
func (j *jsonStream) read() (tooLong bool, err error) {
	if cap(j.buf) > keptBytes {
		j.buf = nil
	}
	j.buf = j.buf[:0]
	for s, size := (scanner{}), 0; ; {
		if _, err := j.text.Peek(1); err != nil {
			return false, err
		}
		there, err := j.text.Peek(j.text.Buffered())
		if err != nil {
			return false, err
		}
		n, done := s.scan(there)
		j.line += bytes.Count(there[:n], []byte("\n"))
		if size += n; size > maxSkippedBytes {
			return true, errEndless
		}
		if tooLong = size > MaxRecordBytes; !tooLong {
			j.buf = appendDoubling(j.buf, there[:n])
		}
		if _, err := j.text.Discard(n); err != nil || done {
			return tooLong, err
		}
	}
}

// ready reports whether an object's end is at hand, as far as one can see from outside.
func (j *jsonStream) ready() bool {
	there, err := j.text.Peek(j.text.Buffered())
	return err == nil && bytes.IndexByte(there, '}') >= 0
}
