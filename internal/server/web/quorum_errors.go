package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cartwheel/quorum"
)

// CoordinatorError returns the answer to an error of the coordinator, whose receipt is in the header already. written says
// that replicas may have been asked to write.
func (c *Context) CoordinatorError(err error, receipt quorum.Receipt, written bool) *Error {
	e, receipt := c.router.CoordinatorError(c.Op, err, receipt, written)
	c.SetReceipt(receipt)
	return e
}

func (rt *Router) CoordinatorError(op *Op, err error, receipt quorum.Receipt, written bool) (*Error, quorum.Receipt) {
	e, own := ClassifyError(err)
	if written && errors.Is(err, quorum.ErrTimeout) {
		e.Text += "The write may still become visible.\n"
	}
	if e.Status == http.StatusInternalServerError {
		rt.cfg.Logger.Error("request failed", "op", op.Label, "err", err)
	}
	return e, cmp.Or(own, receipt)
}

// ClassifyError is the one place where errors of the coordinator become answers. The receipt is
// zero unless the error carries one.
func ClassifyError(err error) (*Error, quorum.Receipt) {
	// First, as its causes are errors of the other kinds.
	if unsatisfied, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok {
		return unsatisfiedFailure(unsatisfied, hintOf(err)), unsatisfied.Receipt
	}
	return ExplainError(err), quorum.Receipt{}
}

func ExplainError(err error) *Error {
	if level, ok := errors.AsType[*quorum.LevelError](err); ok {
		// The first line is Riak's, also for reads.
		return NewError(http.StatusBadRequest, BadParameter, fmt.Sprintf(
			"Specified w/dw/pw/node_confirms values invalid for bucket n value of %d\n"+
				"The quorum %s=%d is larger than the bucket's number of replicas (n_val=%[1]d).\n%[4]s",
			level.N, strings.ToLower(level.Level), level.Value, hintOf(err)))
	}
	switch {
	case errors.Is(err, quorum.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return &Error{Status: http.StatusServiceUnavailable, Text: "request timed out\n"}
	case errors.Is(err, context.Canceled):
		return &Error{Status: StatusClientClosed, Text: "the client closed the connection\n"}
	case errors.Is(err, quorum.ErrOverloaded):
		return TryLater(Overloaded, "too many requests are in flight on this node; try again later\n")
	case errors.Is(err, quorum.ErrNoRoom):
		return OutOfMemory()
	case errors.Is(err, quorum.ErrNotReady):
		return NotReady()
	case errors.Is(err, quorum.ErrClosed):
		return TryLater(Unavailable, "the node is shutting down\n")
	}
	if refused, ok := errors.AsType[*quorum.RefusedError](err); ok {
		return refusedFailure(refused)
	}
	return &Error{Status: http.StatusInternalServerError, Text: "Error:\n" + err.Error() + "\n"}
}

// unsatisfiedFailure says what was reached. A write that some replica has taken is not
// undone, and the client must not think it is.
func unsatisfiedFailure(e *quorum.UnsatisfiedError, hint string) *Error {
	text := UnsatisfiedLine(e) + "\n"
	if e.Written {
		text += "The write may have been stored on fewer replicas than requested and may still become visible.\n"
	}
	if e.R1Suffices {
		text += TryR1
	}
	return &Error{Status: http.StatusServiceUnavailable, Text: text + hint + causes(e.Causes), Retry: true}
}

// UnsatisfiedLine returns Riak's text for a missed quorum, which clients match.
func UnsatisfiedLine(e *quorum.UnsatisfiedError) string {
	return fmt.Sprintf("%s-value unsatisfied: %d/%d", e.Level, e.Got, e.Want)
}

// OneLine returns the text of an error without line breaks.
func OneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// TryR1 follows the first line of an error, which clients match. It precedes the causes, because the
// Go client truncates long messages.
const TryR1 = "With r=1 the request can succeed, but a single replica may return an old value or miss a key that exists.\n"

// maxCauses bounds how many replicas' reasons an answer gives.
const maxCauses = 5

// causes returns a line for each different reason that replicas gave.
func causes(errs []error) string {
	var lines []string
	for _, err := range errs {
		line := "Because: " + OneLine(err) + "\n"
		if len(lines) < maxCauses && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// RequestIDReused is the answer to a write whose name another one of the key has, with another value.
const RequestIDReused = "this X-Cartwheel-Request-Id or Idempotency-Key was already used to write a different value, " +
	"content type or metadata to this key; use a new id for each write\n"

// refusedFailure answers a replica's refusal. Too many siblings is 409: the request is well
// formed and clashes with the state of the object, which the client can mend.
func refusedFailure(e *quorum.RefusedError) *Error {
	switch e.Reason {
	case quorum.TooLarge:
		return NewError(http.StatusRequestEntityTooLarge, ValueTooLarge, "the object would be too large: "+e.Text+"\n")
	case quorum.TooManySiblings:
		return NewError(http.StatusConflict, TooManySiblings,
			"the object has too many siblings; read it, merge the values, and write the result with the X-Riak-Vclock of that read\n")
	case quorum.OtherWrite:
		return NewError(http.StatusUnprocessableEntity, BadHeader, RequestIDReused)
	case quorum.Busy:
		return TryLater(Overloaded, "busy: "+e.Text+"\n")
	default:
		return TryLater(Unavailable, "unavailable: "+e.Text+"\n")
	}
}

// hintedError is an error of the coordinator with advice that depends on the request's parameters, which the
// coordinator does not know. The hint consists of complete lines.
type hintedError struct {
	error
	hint string
}

func (e hintedError) Unwrap() error { return e.error }

// hintOf returns the advice that withWriteHint has attached to err, or "".
func hintOf(err error) string {
	hinted, _ := errors.AsType[hintedError](err)
	return hinted.hint
}

// WithHint attaches advice to a coordinator error, which the error response then includes. The hint
// must consist of complete lines.
func WithHint(err error, hint string) error { return hintedError{err, hint} }
