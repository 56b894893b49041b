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

// maxWindow bounds the memory that zstd data ask for. "zstd" itself takes 8 MiB up to -19.
const maxWindow = 32 << 20

// refuseOtherFormat returns an error that names the format of the input, if that is a known format without records.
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

// text is the decompressed and decoded input.
type text struct {
	*bufio.Reader
	packing  string // "gzip", "zstd" or ""
	encoding string // "" for UTF-8
}

// unpack looks at the beginning of the input and returns its text as UTF-8, without a byte-order mark.
func unpack(in *source, name string) (*text, error) {
	raw := bufio.NewReaderSize(in, bufferBytes)
	begin, err := beginning(raw, 4)
	if err != nil {
		return nil, err
	}
	t := &text{Reader: raw}
	u := unpacker{from: in}
	switch {
	case bytes.HasPrefix(begin, []byte{0x1f, 0x8b}):
		u.kind = "gzip"
		u.r, err = gzip.NewReader(raw)
	case bytes.HasPrefix(begin, []byte{0x28, 0xb5, 0x2f, 0xfd}), bytes.HasPrefix(begin, []byte{0x50, 0x2a, 0x4d, 0x18}): // pzstd writes the second
		u.kind = "zstd"
		// Without goroutines of its own: unpacking is a small part of the work, and then there is nothing to close.
		u.r, err = zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	}
	if err != nil {
		return nil, u.explain(err)
	}
	if u.r != nil {
		t.packing, t.Reader = u.kind, bufio.NewReaderSize(u, bufferBytes)
	}
	if begin, err = beginning(t.Reader, 4); err != nil {
		return nil, err
	}
	if err := refuseOtherFormat(begin); err != nil {
		return nil, err
	}
	if err := t.decode(begin, name); err != nil {
		return nil, err
	}
	return t, t.splitAtCR()
}

// splitAtCR makes lines of a text whose lines end with CR alone, as spreadsheets on a Mac save them.
func (t *text) splitAtCR() error {
	if _, err := t.Peek(1); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	there := t.buffered()
	if i := bytes.IndexAny(there, "\r\n"); i >= 0 && i+1 < len(there) && there[i] == '\r' && there[i+1] != '\n' {
		t.Reader = bufio.NewReaderSize(crReader{t.Reader}, bufferBytes)
	}
	return nil
}

// crReader turns each CR into LF.
type crReader struct{ r io.Reader }

func (c crReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	for i, b := range p[:n] {
		if b == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// buffered returns the text that is at hand.
func (t *text) buffered() []byte {
	there, _ := t.Peek(t.Buffered()) // as many as there are is no error
	return there
}

// decode makes the text UTF-8 if it is not. An encoding other than UTF-8 and UTF-16 shows no
// mark and has to be named. A mark wins over the name.
func (t *text) decode(begin []byte, name string) error {
	var from, named encoding.Encoding
	if name != "" {
		var err error
		if named, err = htmlindex.Get(name); err != nil {
			return fmt.Errorf("unknown encoding %q; use an HTML encoding name such as utf-8, windows-1252, iso-8859-2 or shift_jis", name)
		}
	}
	switch {
	case bytes.HasPrefix(begin, []byte("\xef\xbb\xbf")):
		_, err := t.Discard(3)
		return err
	case bytes.HasPrefix(begin, []byte("\xff\xfe")):
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM)
	case bytes.HasPrefix(begin, []byte("\xfe\xff")):
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM)
	case len(begin) >= 2 && begin[0] != 0 && begin[1] == 0: // an ASCII character, as every form begins with one
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case len(begin) >= 2 && begin[0] == 0 && begin[1] != 0:
		t.encoding, from = "UTF-16", unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	case named != nil:
		from = named
		if t.encoding, _ = htmlindex.Name(from); t.encoding == "utf-8" {
			t.encoding = ""
			return nil
		}
	default:
		return t.refuseLegacy()
	}
	t.Reader = bufio.NewReaderSize(transform.NewReader(t.Reader, from.NewDecoder()), bufferBytes)
	return nil
}

// refuseLegacy fails if the beginning of the text has bytes beyond ASCII and none of them is UTF-8: then
// the whole file has another encoding, and its first lines should not be stored before that is found out.
func (t *text) refuseLegacy() error {
	there := t.buffered()
	if !utf8.Valid(there) && looksBinary(there) {
		return errors.New("the input is binary data in an unknown format; use a CSV or JSON file")
	}
	line, at, found := 1, 0, byte(0)
	for i := 0; i < len(there); {
		r, size := utf8.DecodeRune(there[i:])
		switch {
		case r == utf8.RuneError && size == 1 && !utf8.FullRune(there[i:]): // cut off by the buffer
			i = len(there)
			continue
		case r == utf8.RuneError && size == 1 && found == 0:
			found, at = there[i], line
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

// beginning returns what the input begins with: at least n bytes, if it has as many.
func beginning(r *bufio.Reader, n int) ([]byte, error) {
	if b, err := r.Peek(n); err != nil && !errors.Is(err, io.EOF) {
		return b, err
	}
	return r.Peek(r.Buffered())
}

// source is the input as it is. It counts what was read and remembers its own error, which those who
// unpack might hide.
type source struct {
	r     io.Reader
	bytes int64
	err   error // other than io.EOF
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.bytes += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// unpacker reads from a decompressor and puts its errors into words.
type unpacker struct {
	r    io.Reader
	kind string
	from *source
}

func (u unpacker) Read(p []byte) (int, error) {
	n, err := u.r.Read(p)
	return n, u.explain(err)
}

func (u unpacker) explain(err error) error {
	switch {
	case err == nil, errors.Is(err, io.EOF):
		return err
	case u.from.err != nil:
		return u.from.err
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the " + u.kind + " data is truncated; copy or download the file again")
	case errors.Is(err, gzip.ErrHeader):
		return errors.New("the gzip data is followed by other data; unpack the file with gzip first")
	case errors.Is(err, gzip.ErrChecksum), errors.Is(err, zstd.ErrCRCMismatch):
		return errors.New("the " + u.kind + " checksum does not match, so any record may be corrupt; copy or download the file again")
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return errors.New("decompressing the zstd data needs a window of more than 32 MiB, which is the limit; unpack the file with zstd first")
	}
	return errors.New("the " + u.kind + " data is corrupt; copy or download the file again")
}
