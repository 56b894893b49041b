package recordfile

import (
	"fmt"

	"cartwheel/client"
)

// Content types of values that come without one, by their form.
const (
	TextType   = "text/plain; charset=utf-8"
	JSONType   = "application/json"
	BinaryType = "application/octet-stream"
)

// MaxRecordBytes bounds the text of one record: a value of 1 MiB of which every byte is escaped
// (\u0001), or siblings of 16 MiB in base64, the largest that nodes take by default.
const MaxRecordBytes = 24 << 20

// Record is what a file has for one key. It is the caller's.
type Record struct {
	Place   Place
	Key     string
	Context string         // of the read that the values come from; empty: none
	Values  []client.Value // one, or siblings
}

// Place says where in a file a record is.
type Place struct {
	Line   int // where it begins, from 1
	Last   int // where it ends, if that is another line; else 0
	Object int // its number, where many may stand on one line; else 0
}

func (p Place) String() string {
	switch {
	case p.Object > 0:
		return fmt.Sprintf("object %d (line %d)", p.Object, p.Line)
	case p.Last > p.Line:
		return fmt.Sprintf("lines %d to %d", p.Line, p.Last)
	}
	return fmt.Sprintf("line %d", p.Line)
}

// Before reports whether p comes before q in one file.
func (p Place) Before(q Place) bool {
	return p.Line < q.Line || p.Line == q.Line && p.Object < q.Object
}

// Error says what is wrong with one record. Reason is the same for records with the same fault.
type Error struct {
	Place  Place
	Key    string // empty if it has none, or none that could be read
	Reason string // one sentence: the field, the fault, what to do

	cause error // the error whose text is Reason; may be nil
}

// newError returns the error of a record in a file.
func newError(at Place, key string, cause error) *Error {
	return &Error{Place: at, Key: key, Reason: cause.Error(), cause: cause}
}

func (e *Error) Error() string {
	if e.Place == (Place{}) { // it is not from a file
		return fmt.Sprintf("key %q: %s", e.Key, e.Reason)
	}
	return e.Place.String() + ": " + e.Reason
}
