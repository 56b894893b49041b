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

// CoordinatorError converts an error of the coordinator into a response error, and logs it if it is
// an internal error. It also returns the receipt that err carries, or else the given one. written
// must be true if the write may have been sent to replicas, in which case the text of a timeout
// warns that the write may still become visible.
func (rt *Router) CoordinatorError(op *Op, err error, receipt quorum.Receipt, written bool) (*Error, quorum.Receipt) {
	e, own := ClassifyError(err)
	if written && errors.Is(err, quorum.ErrTimeout) {
		e.Textf("%sThe write may still become visible.\n", e)
	}
	if op == OpUpdate && e.Status == http.StatusUnprocessableEntity {
		e.Text = "this X-Cartwheel-Request-Id or Idempotency-Key was already used for a different operation on this key; " +
			"use a new id for each operation\n"
	}
	if e.Status == http.StatusInternalServerError {
		rt.cfg.Logger.Error("request failed", "op", op.Label, "err", err)
	}
	return e, cmp.Or(own, receipt)
}

// ClassifyError converts any error of the coordinator into a response error. The receipt is zero
// unless err reports a missed quorum.
func ClassifyError(err error) (*Error, quorum.Receipt) {
	// Check for a missed quorum first, because that error wraps errors of the other kinds.
	if unsatisfied, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok {
		return missedQuorumError(unsatisfied, hintOf(err)), unsatisfied.Receipt
	}
	return ExplainError(err), quorum.Receipt{}
}

// ExplainError converts an error of the coordinator other than a missed quorum into a response
// error. An unknown error becomes a 500.
func ExplainError(err error) *Error {
	if level, ok := errors.AsType[*quorum.LevelError](err); ok {
		// Riak's line names the write quorums even for a read.
		heading := Wording{Riak: fmt.Sprintf("Specified w/dw/pw/node_confirms values invalid for bucket n value of %d\n", level.N)}
		return Errorf(http.StatusBadRequest, BadParameter, "%sThe quorum %s=%d is larger than the bucket's number of replicas (n_val=%d).\n%s",
			heading, strings.ToLower(level.Level), level.Value, level.N, hintOf(err))
	}
	if zones, ok := errors.AsType[*quorum.ZoneError](err); ok {
		if zones.Temporary {
			return NotReadyBecause(zones.Text + "; try another node\n")
		}
		return NewError(http.StatusBadRequest, BadParameter, zones.Text+"\n")
	}
	switch {
	case errors.Is(err, quorum.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return &Error{Status: http.StatusServiceUnavailable, Code: "timeout", Text: "request timed out\n"}
	case errors.Is(err, context.Canceled):
		return &Error{Status: StatusClientClosed, Text: "the client closed the connection\n"}
	case errors.Is(err, quorum.ErrSessionUnsatisfied):
		return TryLater(Unavailable, "session unsatisfied: no reachable replica has the writes that this session has seen\n"+
			"Another node may be able to reach these writes. To accept an older value, start a new session.\n").WithCode("session_unsatisfied")
	case errors.Is(err, quorum.ErrOverloaded):
		return TryLater(Overloaded, "too many requests are in flight on this node; try again later\n")
	case errors.Is(err, quorum.ErrQuotaExceeded):
		return OutOfMemory()
	case errors.Is(err, quorum.ErrNotReady):
		return NotReady()
	case errors.Is(err, quorum.ErrClosed):
		return TryLater(Unavailable, "the node is shutting down\n")
	}
	if refused, ok := errors.AsType[*quorum.RefusedError](err); ok {
		return replicaRefusalError(refused)
	}
	return InternalError(err.Error())
}

// missedQuorumError returns the 503 error for a missed quorum. A write that reached some replicas
// is not rolled back, so the text warns that it may still become visible.
func missedQuorumError(e *quorum.UnsatisfiedError, hint string) *Error {
	name, text := fmt.Sprintf("quorum %s=%d", e.Level, e.Want), ""
	if e.Level == "W" || e.Level == "DW" { // The client may have set neither, and DW follows W.
		name = "write quorum"
	}
	if e.Written {
		text += "The write may have been stored on fewer replicas than requested and may still become visible.\n"
	}
	if e.R1Suffices {
		text += SmallerQuorumHint("r", e.Got)
	}
	first := Wording{fmt.Sprintf("the %s was not reached, because only %d of the replicas replied", name, e.Got), UnsatisfiedLine(e)}
	missed := &Error{Status: http.StatusServiceUnavailable, Code: "quorum_not_reached", Retry: true}
	return missed.Textf("%s\n%s", first, text+hint+FormatCauses(e.Causes))
}

// UnsatisfiedLine returns Riak's text for a missed quorum, which clients match.
func UnsatisfiedLine(e *quorum.UnsatisfiedError) string {
	return fmt.Sprintf("%s-value unsatisfied: %d/%d", e.Level, e.Got, e.Want)
}

// OneLine returns the text of an error without line breaks.
func OneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// SmallerQuorumHint is the hint for a read that could succeed if the named quorum were the number of replicas that have replied.
// It follows the first line of the error, which clients match. It precedes the causes, because the Go client truncates long messages.
func SmallerQuorumHint(name string, replied int) string {
	if replied > 1 {
		return fmt.Sprintf("With %s=%d the request can succeed, but it may miss a recent write unless R+W>N.\n", name, replied)
	}
	return "With " + name + "=1 the request can succeed, but a single replica may return an old value or miss a key that exists.\n"
}

// maxCauses limits how many replica errors a response lists.
const maxCauses = 5

// FormatCauses returns one line for each distinct replica error, up to maxCauses lines.
func FormatCauses(errs []error) string {
	var lines []string
	for _, err := range errs {
		line := "Because: " + OneLine(err) + "\n"
		if len(lines) < maxCauses && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// RequestIDReused is the error message for a write whose request id was already used for a
// different write to the same key.
const RequestIDReused = "this X-Cartwheel-Request-Id or Idempotency-Key was already used to write a different value, " +
	"content type or metadata to this key; use a new id for each write\n"

// replicaRefusalError converts a replica's rejection into a response error. Too many siblings is a
// 409, because the request is valid but conflicts with a state of the object that the client can
// fix.
func replicaRefusalError(e *quorum.RefusedError) *Error {
	switch e.Reason {
	case quorum.TooLarge:
		return NewError(http.StatusRequestEntityTooLarge, ValueTooLarge, "the object would be too large: "+e.Text+"\n")
	case quorum.TooManySiblings:
		return Errorf(http.StatusConflict, TooManySiblings,
			"the object has too many siblings; read it, merge the values, and write the result with the %s of that read\n", HeaderName("X-Riak-Vclock"))
	case quorum.RequestIDReused:
		return NewError(http.StatusUnprocessableEntity, BadHeader, RequestIDReused)
	case quorum.InvalidOperation:
		return BadRequest(BadOperation, e.Text)
	case quorum.WrongType:
		return NewError(http.StatusConflict, WrongDataType, e.Text+"\n")
	case quorum.NotPresent:
		return NewError(http.StatusPreconditionFailed, NotPresent, e.Text+"\n")
	case quorum.OldContext:
		return &Error{Status: http.StatusConflict, Reason: BadContext, Code: "context_too_old", Text: e.Text + "\n"}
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

// hintOf returns the advice that WithHint has attached to err, or "".
func hintOf(err error) string {
	hinted, _ := errors.AsType[hintedError](err)
	return hinted.hint
}

// WithHint attaches advice to a coordinator error, which the error response then includes. The hint
// must consist of complete lines.
func WithHint(err error, hint string) error { return hintedError{err, hint} }
