package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cartwheel/quorum"
)

// failure is an answer that is not what was asked for.
type failure struct {
	status int
	reason reason // under which it is counted as rejected; 0 not at all
	text   string // ends in a newline where the object API wants one
	retry  bool   // the same request may succeed soon: say so in Retry-After
}

// reason is why a request was rejected, the label of a counter.
type reason uint8

const (
	badPath reason = iota + 1
	badParameter
	badHeader
	badContext
	badBody
	badProperties
	unknownType
	nameTooLong
	valueTooLarge
	metadataTooLarge
	tooManySiblings
	contextRequired
	foreign
	overloaded
	unavailable
	unauthenticated
	forbidden
	tooFast
	reasons
)

var reasonNames = [reasons]string{
	badPath: "path", badParameter: "parameter", badHeader: "header", badContext: "context", badBody: "body",
	badProperties: "properties", unknownType: "type", nameTooLong: "name_too_long", valueTooLarge: "value_too_large",
	metadataTooLarge: "metadata_too_large", tooManySiblings: "too_many_siblings",
	contextRequired: "context_required", foreign: "foreign", overloaded: "overloaded",
	unavailable: "unavailable", unauthenticated: "unauthenticated", forbidden: "forbidden", tooFast: "rate",
}

// statusClientGone counts requests whose client went away before the answer. Nobody sees it.
const statusClientGone = 499

// bad is a malformed request.
func bad(r reason, text string) *failure { return refusal(http.StatusBadRequest, r, text+"\n") }

// refusal is a request that is not served, and would not be if it were sent again.
func refusal(status int, r reason, text string) *failure {
	return &failure{status: status, reason: r, text: text}
}

// later is a request that cannot be served now.
func later(r reason, text string) *failure {
	return &failure{status: http.StatusServiceUnavailable, reason: r, text: text, retry: true}
}

// notReady answers object requests of a node without a ring.
func notReady() *failure {
	return later(unavailable, "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200\n")
}

// noRoom answers a read for which there is no memory.
func noRoom() *failure {
	return later(overloaded, "this node's memory budget for responses is used up by other requests; try again later\n")
}

// classify is the one place where errors of the coordinator become answers. The receipt is
// zero unless the error carries one.
func classify(err error) (*failure, quorum.Receipt) {
	// First, as its causes are errors of the other kinds.
	if unsatisfied, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok {
		return unsatisfiedFailure(unsatisfied, hintOf(err)), unsatisfied.Receipt
	}
	return explain(err), quorum.Receipt{}
}

func explain(err error) *failure {
	if level, ok := errors.AsType[*quorum.LevelError](err); ok {
		// The first line is Riak's, also for reads.
		return refusal(http.StatusBadRequest, badParameter, fmt.Sprintf(
			"Specified w/dw/pw/node_confirms values invalid for bucket n value of %d\n"+
				"The quorum %s=%d is larger than the bucket's number of replicas (n_val=%[1]d).\n%[4]s",
			level.N, strings.ToLower(level.Level), level.Value, hintOf(err)))
	}
	switch {
	case errors.Is(err, quorum.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return &failure{status: http.StatusServiceUnavailable, text: "request timed out\n"}
	case errors.Is(err, context.Canceled):
		return &failure{status: statusClientGone, text: "the client closed the connection\n"}
	case errors.Is(err, quorum.ErrOverloaded):
		return later(overloaded, "too many requests are in flight on this node; try again later\n")
	case errors.Is(err, quorum.ErrNoRoom):
		return noRoom()
	case errors.Is(err, quorum.ErrNotReady):
		return notReady()
	case errors.Is(err, quorum.ErrClosed):
		return later(unavailable, "the node is shutting down\n")
	}
	if refused, ok := errors.AsType[*quorum.RefusedError](err); ok {
		return refusedFailure(refused)
	}
	return &failure{status: http.StatusInternalServerError, text: "Error:\n" + err.Error() + "\n"}
}

// unsatisfiedFailure says what was reached. A write that some replica has taken is not
// undone, and the client must not think it is.
func unsatisfiedFailure(e *quorum.UnsatisfiedError, hint string) *failure {
	text := unsatisfiedLine(e) + "\n"
	if e.Written {
		text += "The write may have been stored on fewer replicas than requested and may still become visible.\n"
	}
	if e.R1Suffices {
		text += tryR1
	}
	return &failure{status: http.StatusServiceUnavailable, text: text + hint + causes(e.Causes), retry: true}
}

// unsatisfiedLine returns Riak's text for a missed quorum, which clients match.
func unsatisfiedLine(e *quorum.UnsatisfiedError) string {
	return fmt.Sprintf("%s-value unsatisfied: %d/%d", e.Level, e.Got, e.Want)
}

// oneLine returns the text of an error without line breaks.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// tryR1 follows the first line of an error, which clients match. It precedes the causes, because the
// Go client truncates long messages.
const tryR1 = "With r=1 the request can succeed, but a single replica may return an old value or miss a key that exists.\n"

// maxCauses bounds how many replicas' reasons an answer gives.
const maxCauses = 5

// causes returns a line for each different reason that replicas gave.
func causes(errs []error) string {
	var lines []string
	for _, err := range errs {
		line := "Because: " + oneLine(err) + "\n"
		if len(lines) < maxCauses && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// otherWrite is the answer to a write whose name another one of the key has, with another value.
const otherWrite = "this X-Cartwheel-Request-Id or Idempotency-Key was already used to write a different value, " +
	"content type or metadata to this key; use a new id for each write\n"

// refusedFailure answers a replica's refusal. Too many siblings is 409: the request is well
// formed and clashes with the state of the object, which the client can mend.
func refusedFailure(e *quorum.RefusedError) *failure {
	switch e.Reason {
	case quorum.TooLarge:
		return refusal(http.StatusRequestEntityTooLarge, valueTooLarge, "the object would be too large: "+e.Text+"\n")
	case quorum.TooManySiblings:
		return refusal(http.StatusConflict, tooManySiblings,
			"the object has too many siblings; read it, merge the values, and write the result with the X-Riak-Vclock of that read\n")
	case quorum.OtherWrite:
		return refusal(http.StatusUnprocessableEntity, badHeader, otherWrite)
	case quorum.Busy:
		return later(overloaded, "busy: "+e.Text+"\n")
	default:
		return later(unavailable, "unavailable: "+e.Text+"\n")
	}
}
