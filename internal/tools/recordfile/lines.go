package recordfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

const (
	bufferBytes = 64 << 10
	// keptBytes is the room for a long line that is kept for the next one.
	keptBytes = 1 << 20
)

// lines reads lines of bounded length and counts them.
type lines struct {
	r      *bufio.Reader
	number int    // of the line read last
	long   []byte // a line that does not fit into the buffer of r
}

func newLines(r io.Reader) *lines { return &lines{r: bufio.NewReaderSize(r, bufferBytes)} }

// next returns the next line with its end, until the next call. The end of the input is io.EOF. A line
// that any other error cuts off is not returned. After errTooLong it can be called again.
func (l *lines) next() ([]byte, error) {
	part, err := l.r.ReadSlice('\n')
	if len(part) == 0 && err != nil {
		return nil, err
	}
	l.number++
	if !errors.Is(err, bufio.ErrBufferFull) {
		return whole(part, err)
	}
	if cap(l.long) > keptBytes {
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
	line, err := whole(l.long, err)
	if tooLong && err == nil {
		if damaged := nulBytes(line); damaged != nil {
			return nil, damaged
		}
		return nil, errTooLong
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

// whole returns a line with the error that ended it, if that is not the end of the input.
func whole(line []byte, err error) ([]byte, error) {
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return line, nil
}

// ready reports whether a whole line is at hand, so that next would not wait for input.
func (l *lines) ready() bool {
	there, err := l.r.Peek(l.r.Buffered())
	return err == nil && bytes.IndexByte(there, '\n') >= 0
}

// withoutEnd returns a line without its end.
func withoutEnd(line []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
}

var (
	errNUL = errors.New("found NUL bytes: this part of the file is corrupt (for example after a crash), " +
		"or is UTF-16 (as appended by PowerShell's >>); create the file again")
	errNotUTF8 = errors.New("the text is not valid UTF-8; " +
		"specify the file's encoding with --encoding (such as windows-1252), or put binary data in value_base64")
	errReplaced = errors.New("the text contains characters that are not valid in the file's encoding; save the file as UTF-8")
)

func nulBytes(text []byte) error {
	if bytes.IndexByte(text, 0) >= 0 {
		return errNUL
	}
	return nil
}

// checkText refuses text that cannot be taken as it is. The text was decoded if the file was
// not in UTF-8; then a replacement character stands for what could not be.
func checkText(text []byte, decoded bool) error {
	switch {
	case !utf8.Valid(text):
		if err := nulBytes(text); err != nil {
			return err
		}
		return errNotUTF8
	case decoded && bytes.Contains(text, []byte("\uFFFD")):
		return errReplaced
	}
	return nulBytes(text)
}
