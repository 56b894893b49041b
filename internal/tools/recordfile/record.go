package recordfile

import (
	"cmp"
	"fmt"

	"cartwheel/client"
)

// These are the default content types for a value that is given as a string, as other JSON, or in
// base64.
const (
	TextType   = "text/plain; charset=utf-8"
	JSONType   = "application/json"
	BinaryType = "application/octet-stream"
)

// MaxRecordBytes limits the text of one record. It fits three siblings of 8 MB in base64.
const MaxRecordBytes = 32 << 20

// Record is the entry of a file for one key. The caller owns its memory.
type Record struct {
	Position Position
	Key      string
	Context  string         // context of the read that returned the values, if any
	Values   []client.Value // one value, or the siblings
	// Typed is the value of a key with a data type, which has neither Context nor Values. Only its
	// fields Type, JSON, Sketch and Expires belong to the record.
	Typed *client.TypedValue
}

// Position is the location of a record in a file.
type Position struct {
	Line     int // first line, from 1
	LastLine int // last line of a multi-line table row, otherwise 0
	Object   int // number of the object in a JSON array or stream, otherwise 0
}

func (p Position) String() string {
	switch {
	case p.Object > 0:
		return fmt.Sprintf("object %d (line %d)", p.Object, p.Line)
	case p.LastLine > p.Line:
		return fmt.Sprintf("lines %d to %d", p.Line, p.LastLine)
	}
	return fmt.Sprintf("line %d", p.Line)
}

// Compare orders two positions in the same file, and returns -1, 0 or 1.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Line, q.Line), cmp.Compare(p.Object, q.Object))
}

// Error describes a problem with one record. Records with the same problem have the same Reason, so
// that callers can group them.
type Error struct {
	Position Position
	Key      string // empty if the key is missing or unreadable
	Reason   string // one sentence with the field, the problem and the remedy

	cause error // the error with whose text Reason starts; may be nil
}

// newError returns an Error for the record at the given position.
func newError(at Position, key string, cause error) *Error {
	return &Error{Position: at, Key: key, Reason: cause.Error(), cause: cause}
}

func (e *Error) Error() string {
	if e.Position == (Position{}) { // the error comes from a Writer
		return fmt.Sprintf("key %q: %s", e.Key, e.Reason)
	}
	return e.Position.String() + ": " + e.Reason
}
