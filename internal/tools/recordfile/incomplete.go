package recordfile

import (
	"encoding/json"
	"io"
	"unicode/utf8"
)

// An export has no trailer, so each line can be used alone. An incomplete export is instead marked by a line that is not
// a record: an error line if it has failed, or a torn line if it was killed.

const (
	incompleteText = "the export is incomplete: "
	// maxAtomicWrite is the size up to which Linux writes to a pipe either everything or nothing.
	maxAtomicWrite = 4096
)

// WriteError writes a line that says why the export is incomplete. A Reader then ends with [ErrIncomplete].
func (w *Writer) WriteError(reason error) error {
	return json.NewEncoder(w.out).Encode(map[string]string{"error": incompleteText + reason.Error()})
}

// Buffer buffers the lines of a Writer. Until Flush is called, its output never ends with a whole record, so the output
// of a killed process cannot look complete.
type Buffer struct {
	out     io.Writer
	pending []byte
	err     error // the first error of out
}

// NewBuffer returns a Buffer that writes to w.
func NewBuffer(w io.Writer) *Buffer { return &Buffer{out: w} }

func (b *Buffer) Write(lines []byte) (int, error) {
	b.pending = append(b.pending, lines...)

	rest := b.pending
	for len(rest) > maxAtomicWrite && b.err == nil {
		n := cutWithinLine(rest, maxAtomicWrite)
		_, b.err = b.out.Write(rest[:n])
		rest = rest[n:]
	}
	if b.err != nil {
		return 0, b.err
	}

	b.pending = b.pending[:copy(b.pending, rest)]
	return len(lines), nil
}

// Flush writes the remaining bytes. It also returns the error of an earlier write.
func (b *Buffer) Flush() error {
	if b.err == nil {
		_, b.err = b.out.Write(b.pending)
		b.pending = b.pending[:0]
	}
	return b.err
}

// cutWithinLine returns the last offset up to limit that lies between two characters of one line.
func cutWithinLine(lines []byte, limit int) int {
	for n := limit; n > 0; n-- {
		touchesLineEnd := lines[n-1] == '\n' || lines[n] == '\n'
		if !touchesLineEnd && utf8.RuneStart(lines[n]) {
			return n
		}
	}
	return limit
}
