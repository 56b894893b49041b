package crdt

import (
	"errors"
	"fmt"
	"strconv"
)

// An operation that fails changes nothing. Its error wraps one of these errors, and its text is meant for the client.
var (
	ErrInvalid    = errors.New("crdt: the operation is malformed, would overflow a counter, or would degrade a sketch")
	ErrWrongType  = errors.New("crdt: the key has a value that is not of this data type")
	ErrNotPresent = errors.New("crdt: the element or field to remove does not exist")
	ErrOldContext = errors.New("crdt: the removal would keep a total that its context covers")
	ErrTooLarge   = errors.New("crdt: the value would exceed the size limit")
	ErrReused     = errors.New("crdt: the request id was already used for a different operation")
	ErrBehind     = errors.New("crdt: the update depends on operations that unreachable members may have")
)

// clientError has a text for the client, and wraps one of the exported errors without repeating its text.
type clientError struct {
	cause error
	text  string
}

func (e *clientError) Error() string { return e.text }

func (e *clientError) Unwrap() error { return e.cause }

func newError(cause error, format string, args ...any) error {
	return &clientError{cause, fmt.Sprintf(format, args...)}
}

// quote returns a client's text in single quotes, shortened and without control characters.
func quote[T ~string | ~[]byte](text T) string {
	const limit = 200
	quoted := strconv.Quote(string(text[:min(len(text), limit)]))
	quoted = quoted[1 : len(quoted)-1]
	if len(text) > limit {
		quoted += "..."
	}
	return "'" + quoted + "'"
}
