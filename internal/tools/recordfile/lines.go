package recordfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

const (
	bufferBytes = 64 << 10
	// maxReusedBytes is the largest buffer that is kept for reuse after a long line or object.
	maxReusedBytes = 1 << 20
)

// lineReader reads lines of bounded length and counts them.
type lineReader struct {
	r      *bufio.Reader
	number int    // number of the last line read, from 1
	long   []byte // holds a line that does not fit into the buffer of r
}

func newLineReader(r io.Reader) *lineReader {
	return &lineReader{r: bufio.NewReaderSize(r, bufferBytes)}
}

// readLine returns the next line including its line ending. The slice is valid until the next call.
// readLine returns io.EOF at the end of the input, and never returns a line that another error cut
// short. A line that exceeds MaxRecordBytes is skipped with errTooLong or errNUL, after which
// reading can continue.
func (l *lineReader) readLine() ([]byte, error) {
	part, err := l.r.ReadSlice('\n')
	if len(part) == 0 && err != nil {
		return nil, err
	}
	l.number++
	if !errors.Is(err, bufio.ErrBufferFull) {
		return lineOrError(part, err)
	}
	if cap(l.long) > maxReusedBytes {
		l.long = nil
	}
	l.long = append(l.long[:0], part...)
	tooLong := false
	for size := len(part); errors.Is(err, bufio.ErrBufferFull); {
		part, err = l.r.ReadSlice('\n')
		if size += len(part); size > maxSkippedBytes {
			return nil, fmt.Errorf("line %d: %w", l.number, errEndless)
		}
		if tooLong = size > MaxRecordBytes; !tooLong {
			l.long = appendDoubling(l.long, part)
		}
	}
	line, err := lineOrError(l.long, err)
	if tooLong && err == nil {
		return nil, cmp.Or(checkNoNUL(line), errTooLong)
	}
	return line, err
}

// appendDoubling is append for the text of a record. It leaves less garbage than append, which grows large slices in
// small steps.
func appendDoubling(text, more []byte) []byte {
	if need := len(text) + len(more); need > cap(text) {
		text = append(make([]byte, 0, max(need, min(2*need, MaxRecordBytes))), text...)
	}
	return append(text, more...)
}

// lineOrError returns line if err is nil or io.EOF, and otherwise returns err.
func lineOrError(line []byte, err error) ([]byte, error) {
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return line, nil
}

// hasBufferedRecord reports whether a complete line is buffered, so that readLine would not block.
func (l *lineReader) hasBufferedRecord() bool {
	buffered, err := l.r.Peek(l.r.Buffered())
	return err == nil && bytes.IndexByte(buffered, '\n') >= 0
}

// trimLineEnding removes a trailing LF, CR LF or CR.
func trimLineEnding(line []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
}

var (
	errNUL = errors.New("found NUL bytes: this part of the file is corrupt (for example after a crash), " +
		"or is UTF-16 (as appended by PowerShell's >>); create the file again, " +
		"or pass --encoding utf-16le or utf-16be if the whole file is UTF-16")
	errNotUTF8 = errors.New("the text is not valid UTF-8; " +
		"specify the file's encoding with --encoding (such as windows-1252), or put binary data in value_base64")
	errUndecodable = errors.New("the text contains characters that are not valid in the file's encoding; save the file as UTF-8")
)

func checkNoNUL(text []byte) error {
	if bytes.IndexByte(text, 0) >= 0 {
		return errNUL
	}
	return nil
}

// checkText returns an error if text is not valid UTF-8 or contains NUL bytes. If the file was
// transcoded from another encoding, it also rejects U+FFFD, which the decoder substitutes for
// invalid input.
func checkText(text []byte, transcoded bool) error {
	switch {
	case !utf8.Valid(text):
		return cmp.Or(checkNoNUL(text), errNotUTF8)
	case transcoded && bytes.Contains(text, []byte("\uFFFD")):
		return errUndecodable
	}
	return checkNoNUL(text)
}
