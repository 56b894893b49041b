package recordfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// errNoRecord tells a [Reader] that a JSON object is a message about the input, and neither a valid nor an invalid record.
var errNoRecord = errors.New("the object is not a record")

// jsonLinesParser parses one JSON object per line.
type jsonLinesParser struct {
	*lineReader
	opts       *Options
	transcoded bool
}

func (j *jsonLinesParser) nextRecord() (Record, error) {
	for {
		line, err := j.lineReader.readLine()
		at := Position{Line: j.number}
		switch {
		case errors.Is(err, errTooLong) || errors.Is(err, errNUL):
			return Record{}, newError(at, "", err)
		case err != nil:
			return Record{}, err
		case len(bytes.TrimSpace(line)) == 0:
			continue
		}
		return j.opts.parseRecord(line, at, j.transcoded)
	}
}

// parseRecord checks the encoding of a JSON object's text and parses it into a record at the given
// position. transcoded is as in checkText. Any error is an [*Error] or errNoRecord.
func (o *Options) parseRecord(text []byte, at Position, transcoded bool) (Record, error) {
	err := checkText(text, transcoded)
	var rec Record
	if err == nil {
		rec, err = o.parseObject(text)
	}
	if errors.Is(err, errNoKey) && o.gaps.observeFailedExport(bytes.TrimSpace(text), at) {
		return Record{}, errNoRecord
	}
	if err != nil {
		return Record{}, newError(at, rec.Key, err)
	}
	rec.Position = at
	return rec, nil
}

// jsonStreamParser parses JSON objects regardless of line breaks. The objects may be in an array or
// simply follow each other.
type jsonStreamParser struct {
	text    *textReader
	opts    *Options
	line    int    // line number of the next byte
	count   int    // number of objects found so far
	inArray bool   // whether the top-level array is open
	buf     []byte // text of the current object
}

func (j *jsonStreamParser) nextRecord() (Record, error) {
	if err := j.skipToObject(); err != nil {
		return Record{}, err
	}
	j.count++
	at := Position{Line: j.line, Object: j.count}
	tooLong, err := j.readObject()
	switch {
	case errors.Is(err, io.EOF):
		return Record{}, incompletef("%v is not closed: the file is truncated, or a bracket or quote is missing", at)
	case errors.Is(err, errEndless):
		return Record{}, fmt.Errorf("%v: %w", at, err)
	case err != nil:
		return Record{}, err
	case tooLong:
		return Record{}, newError(at, "", errTooLong)
	}
	return j.opts.parseRecord(j.buf, at, j.text.encoding != "")
}

// skipToObject advances to the opening brace of the next object. It returns io.EOF at the end of
// the input, unless the array is still open.
func (j *jsonStreamParser) skipToObject() error {
	for {
		c, err := j.text.ReadByte()
		switch {
		case errors.Is(err, io.EOF) && j.inArray:
			return incompletef("the JSON array is not closed after object %d (line %d), so the file is truncated; "+
				"copy or download it again", j.count, j.line)
		case err != nil:
			return err
		case c == '{':
			return j.text.UnreadByte()
		case c == '\n':
			j.line++
		case c == '[' && !j.inArray, c == ']' && j.inArray:
			j.inArray = !j.inArray
		case c == ',' || bytes.IndexByte([]byte(whitespace), c) >= 0:
		case c == 0:
			return fmt.Errorf("line %d, after object %d: %w", j.line, j.count, errNUL)
		default:
			return fmt.Errorf("line %d, after object %d: expected a JSON object but found %q; "+
				`use objects like {"key":"k","value":"v"}`, j.line, j.count, c)
		}
	}
}

// readObject reads the next object into j.buf. If the object exceeds MaxRecordBytes, it skips the
// object and sets tooLong. The error is errEndless if the object does not end within
// maxSkippedBytes.
func (j *jsonStreamParser) readObject() (tooLong bool, err error) {
	if cap(j.buf) > maxReusedBytes {
		j.buf = nil
	}
	j.buf = j.buf[:0]
	for s, size := (scanner{}), 0; ; {
		if _, err := j.text.Peek(1); err != nil {
			return false, err
		}
		buffered := j.text.bufferedBytes()
		n, done := s.scan(buffered)
		j.line += bytes.Count(buffered[:n], []byte("\n"))
		if size += n; size > maxSkippedBytes {
			return true, errEndless
		}
		if tooLong = size > MaxRecordBytes; !tooLong {
			j.buf = appendDoubling(j.buf, buffered[:n])
		}
		if _, err := j.text.Discard(n); err != nil || done {
			return tooLong, err
		}
	}
}

// hasBufferedRecord reports whether the buffer contains a closing brace, which probably ends the
// next object.
func (j *jsonStreamParser) hasBufferedRecord() bool {
	return bytes.IndexByte(j.text.bufferedBytes(), '}') >= 0
}
