package recordfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxZstdWindow limits the memory that a zstd stream can demand. The zstd command needs at most 8
// MiB up to level 19.
const maxZstdWindow = 32 << 20

const utf8Mark = "\uFEFF"

// textReader reads the input after decompression and conversion to UTF-8.
type textReader struct {
	*bufio.Reader
	compression string // "gzip", "zstd" or ""
	encoding    string // "" for UTF-8
}

// newTextReader detects the compression from the start of the input. It returns a reader of UTF-8
// text without a byte-order mark, in which bare CR line endings become LF. encodingName is
// Options.Encoding.
func newTextReader(in *sourceReader, encodingName string) (*textReader, error) {
	raw := bufio.NewReaderSize(in, bufferBytes)
	head, err := peekHead(raw, 4)
	if err != nil {
		return nil, err
	}
	t := &textReader{Reader: raw}
	u := decompressor{source: in}
	switch {
	case bytes.HasPrefix(head, []byte{0x1f, 0x8b}):
		u.kind = "gzip"
		u.r, err = gzip.NewReader(raw)
	// pzstd starts with a skippable frame
	case bytes.HasPrefix(head, []byte{0x28, 0xb5, 0x2f, 0xfd}), bytes.HasPrefix(head, []byte{0x50, 0x2a, 0x4d, 0x18}):
		u.kind = "zstd"
		// Decode without goroutines, so that there is nothing to close. Decompression is only a
		// small part of the work.
		u.r, err = zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
	}
	if err != nil {
		return nil, u.explainError(err)
	}
	if u.r != nil {
		t.compression, t.Reader = u.kind, bufio.NewReaderSize(u, bufferBytes)
	}
	if err := t.decode(encodingName); err != nil {
		return nil, err
	}
	return t, t.convertCRLineEndings()
}

// convertCRLineEndings converts each CR to LF if the first line ends with a bare CR, as in files
// that spreadsheets on a Mac save.
func (t *textReader) convertCRLineEndings() error {
	for { // A pipe may deliver the first line in parts.
		buffered := t.bufferedBytes()
		end := bytes.IndexAny(buffered, "\r\n")
		isDecided := end >= 0 && (buffered[end] == '\n' || end+1 < len(buffered))
		if isDecided {
			if buffered[end] == '\r' && buffered[end+1] != '\n' {
				t.Reader = bufio.NewReaderSize(crReader{t.Reader}, bufferBytes)
			}
			return nil
		}

		_, err := t.Peek(len(buffered) + 1)
		if errors.Is(err, io.EOF) || errors.Is(err, bufio.ErrBufferFull) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// crReader turns each CR into LF.
type crReader struct{ r io.Reader }

// Read reads from the underlying reader, and replaces each CR with LF.
func (c crReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	for i, b := range p[:n] {
		if b == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// bufferedBytes returns the buffered text without consuming it.
func (t *textReader) bufferedBytes() []byte {
	buffered, _ := t.Peek(t.Buffered()) // peeking at buffered bytes cannot fail
	return buffered
}

// decode converts the text to UTF-8 from the encoding of its byte-order mark, or else from the named
// encoding. UTF-8 passes unchanged, because a decoder would hide its invalid bytes from checkText.
func (t *textReader) decode(encodingName string) error {
	named, err := htmlindex.Get(cmp.Or(encodingName, "utf-8"))
	if err != nil {
		return fmt.Errorf("unknown encoding %q; use an HTML encoding name such as utf-8, windows-1252, iso-8859-2 or shift_jis", encodingName)
	}
	head, err := peekHead(t.Reader, len(utf8Mark))
	if err != nil {
		return err
	}

	switch {
	case bytes.HasPrefix(head, []byte(utf8Mark)):
		_, err := t.Discard(len(utf8Mark))
		return err
	case bytes.HasPrefix(head, []byte("\xff\xfe")), bytes.HasPrefix(head, []byte("\xfe\xff")):
		t.encoding = "UTF-16"
	case named == unicode.UTF8:
		return nil
	default:
		t.encoding, _ = htmlindex.Name(named) // Every result of Get has a name.
	}

	t.Reader = bufio.NewReaderSize(transform.NewReader(t.Reader, unicode.BOMOverride(named.NewDecoder())), bufferBytes)
	return nil
}

// peekHead waits for at least n bytes or the end of the input, and returns all buffered bytes
// without consuming them.
func peekHead(r *bufio.Reader, n int) ([]byte, error) {
	if b, err := r.Peek(n); err != nil && !errors.Is(err, io.EOF) {
		return b, err
	}
	return r.Peek(r.Buffered())
}

// sourceReader reads the raw input. It counts the bytes, and remembers a read error because a
// decompressor might report it as corruption.
type sourceReader struct {
	r     io.Reader
	bytes int64
	err   error // the last error other than io.EOF
}

// Read reads from the raw input, counts the bytes, and saves any error other than io.EOF in s.err.
func (s *sourceReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.bytes += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// decompressor wraps a gzip or zstd reader, and replaces its errors with messages that give advice.
type decompressor struct {
	r      io.Reader
	kind   string
	source *sourceReader
}

func (u decompressor) Read(p []byte) (int, error) {
	n, err := u.r.Read(p)
	return n, u.explainError(err)
}

// explainError replaces a gzip or zstd error with a message that tells the user what to do. It
// returns nil and io.EOF unchanged. If reading the compressed input has failed, it returns that
// read error instead.
func (u decompressor) explainError(err error) error {
	switch {
	case err == nil, errors.Is(err, io.EOF):
		return err
	case u.source.err != nil:
		return u.source.err
	case errors.Is(err, io.ErrUnexpectedEOF):
		return incompletef("the %s data is truncated; copy or download the file again", u.kind)
	case errors.Is(err, gzip.ErrHeader):
		return errors.New("the gzip data is followed by other data; unpack the file with gzip first")
	case errors.Is(err, gzip.ErrChecksum), errors.Is(err, zstd.ErrCRCMismatch):
		return errors.New("the " + u.kind + " checksum does not match, so any record may be corrupt; copy or download the file again")
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return errors.New("decompressing the zstd data needs a window of more than 32 MiB, which is the limit; unpack the file with zstd first")
	}
	return errors.New("the " + u.kind + " data is corrupt; copy or download the file again")
}
