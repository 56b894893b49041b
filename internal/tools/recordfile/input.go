package recordfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"cartwheel/internal/base/filekind"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxZstdWindow limits the memory that a zstd stream can demand. The zstd command needs at most 8
// MiB up to level 19.
const maxZstdWindow = 32 << 20

// refuseOtherFormat returns an error that names the format of the input, if that is a known format
// that this package cannot read, such as a spreadsheet.
func refuseOtherFormat(head []byte) error {
	kind := filekind.Detect(head)
	advice := "convert it to CSV or JSON"
	switch kind.Class {
	case filekind.Unknown:
		return nil
	case filekind.Backup:
		advice = `use "cartwheel restore" for backups`
	case filekind.Compressed:
		advice = "decompress it first"
	case filekind.Archive:
		advice = "unpack it, and load its files one at a time"
	case filekind.Spreadsheet:
		advice = "save the sheet as CSV"
	case filekind.Document:
		advice = "use a CSV or JSON file"
	}
	return fmt.Errorf("the input is %s; %s", kind.Name, advice)
}

// textReader reads the input after decompression and conversion to UTF-8.
type textReader struct {
	*bufio.Reader
	compression string // "gzip", "zstd" or ""
	encoding    string // "" for UTF-8
}

// newTextReader detects the compression and the encoding from the start of the input. It returns a
// reader of UTF-8 text without a byte-order mark, in which bare CR line endings become LF. It
// rejects binary data and known formats without records, such as spreadsheets. encodingName is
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
	if head, err = peekHead(t.Reader, 4); err != nil {
		return nil, err
	}
	if err := refuseOtherFormat(head); err != nil {
		return nil, err
	}
	if err := t.detectEncoding(head, encodingName); err != nil {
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

// detectEncoding adds a decoder that converts the text to UTF-8, if necessary, and skips a
// byte-order mark. It detects UTF-8 and UTF-16 from head. Any other encoding must be named in
// encodingName, and is an error otherwise. A byte-order mark or detected UTF-16 overrides the name.
func (t *textReader) detectEncoding(head []byte, encodingName string) error {
	var from, named encoding.Encoding
	if encodingName != "" {
		var err error
		if named, err = htmlindex.Get(encodingName); err != nil {
			return fmt.Errorf("unknown encoding %q; use an HTML encoding name such as utf-8, windows-1252, iso-8859-2 or shift_jis", encodingName)
		}
	}
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		_, err := t.Discard(3)
		return err
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM)
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM)
	case len(head) >= 2 && head[0] != 0 && head[1] == 0: // every format starts with an ASCII character
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case len(head) >= 2 && head[0] == 0 && head[1] != 0:
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	case named != nil:
		from = named
		if t.encoding, _ = htmlindex.Name(from); t.encoding == "utf-8" {
			t.encoding = ""
			return nil
		}
	default:
		return t.refuseLegacyEncoding()
	}
	t.Reader = bufio.NewReaderSize(transform.NewReader(t.Reader, from.NewDecoder()), bufferBytes)
	return nil
}

// refuseLegacyEncoding returns an error if the buffered text is binary, or has non-ASCII bytes but
// no valid multi-byte UTF-8 character. The whole file then has another encoding, and failing early
// avoids storing its first records.
func (t *textReader) refuseLegacyEncoding() error {
	buffered := t.bufferedBytes()
	if !utf8.Valid(buffered) && looksBinary(buffered) {
		return errors.New("the input is binary data in an unknown format; use a CSV or JSON file")
	}
	line, at, found := 1, 0, byte(0)
	for i := 0; i < len(buffered); {
		r, size := utf8.DecodeRune(buffered[i:])
		switch {
		case r == utf8.RuneError && size == 1 && !utf8.FullRune(buffered[i:]): // a character split by the end of the buffer
			i = len(buffered)
			continue
		case r == utf8.RuneError && size == 1 && found == 0:
			found, at = buffered[i], line
		case size > 1:
			return nil
		case r == '\n':
			line++
		}
		i += size
	}
	if found == 0 {
		return nil
	}
	return fmt.Errorf("the input is not UTF-8: line %d contains the byte 0x%x; "+
		"specify the encoding, such as --encoding windows-1252 for Western European Windows files", at, found)
}

// looksBinary reports whether the input begins with several control characters that text does not contain. NUL does not
// count, because a crash can leave it in a text file.
func looksBinary(input []byte) bool {
	n := 0
	for _, c := range input[:min(len(input), filekind.HeadBytes)] {
		if c > 0 && c < '\t' || c > '\r' && c < 0x1b {
			n++
		}
	}
	return n > 8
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
