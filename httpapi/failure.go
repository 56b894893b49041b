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
	return later(unavailable, "this node is not ready: it has no ring yet; wait until /readyz answers 200\n")
}

// noRoom answers a read for which there is no memory.
func noRoom() *failure {
	return later(overloaded, "the answers to other requests take the memory that there is for them; try again later\n")
}

// classify is the one place where errors of the coordinator become answers. The receipt is
// zero unless the error carries one.
func classify(err error) (*failure, quorum.Receipt) {
	// First, as its causes are errors of the other kinds.
	if unsatisfied, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok {
		return unsatisfiedFailure(unsatisfied), unsatisfied.Receipt
	}
	return explain(err), quorum.Receipt{}
}

func explain(err error) *failure {
	if level, ok := errors.AsType[*quorum.LevelError](err); ok {
		return bad(badParameter, fmt.Sprintf("Specified w/dw/pw/node_confirms values invalid for bucket n value of %d", level.N))
	}
	switch {
	case errors.Is(err, quorum.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return &failure{status: http.StatusServiceUnavailable, text: "request timed out\n"}
	case errors.Is(err, context.Canceled):
		return &failure{status: statusClientGone, text: "the client is gone\n"}
	case errors.Is(err, quorum.ErrOverloaded):
		return later(overloaded, "too many requests are under way; try again later\n")
	case errors.Is(err, quorum.ErrNoRoom):
		return noRoom()
	case errors.Is(err, quorum.ErrNotReady):
		return notReady()
	case errors.Is(err, quorum.ErrClosed):
		return later(unavailable, "the node is stopping\n")
	}
	if refused, ok := errors.AsType[*quorum.RefusedError](err); ok {
		return refusedFailure(refused)
	}
	return &failure{status: http.StatusInternalServerError, text: "Error:\n" + err.Error() + "\n"}
}

// unsatisfiedFailure says what was reached. A write that some replica has taken is not
// undone, and the client must not think it is.
func unsatisfiedFailure(e *quorum.UnsatisfiedError) *failure {
	text := fmt.Sprintf("%s-value unsatisfied: %d/%d\n", e.Level, e.Got, e.Want)
	if e.Written {
		text += "The write may have been stored on fewer replicas than asked for and may still become visible.\n"
	}
	if e.R1Suffices {
		text += tryR1
	}
	return &failure{status: http.StatusServiceUnavailable, text: text + causes(e.Causes), retry: true}
}

// tryR1 follows the first line of an error, which clients match. It precedes the causes, because the
// Go client truncates long messages.
const tryR1 = "With r=1 the request can succeed, but a single replica may return an old value or miss a key that exists.\n"

// maxCauses bounds how many replicas' reasons an answer gives.
const maxCauses = 5

// causes returns a line for each different reason that replicas gave.
func causes(errs []error) string {
	var lines []string
	for _, err := range errs {
		line := "Because: " + strings.ReplaceAll(err.Error(), "\n", "; ") + "\n"
		if len(lines) < maxCauses && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// otherWrite is the answer to a write whose name another one of the key has, with another value.
const otherWrite = "another value, type or metadata was stored for this key under the same X-Cartwheel-Request-Id or " +
	"Idempotency-Key: give each write its own\n"

// refusedFailure answers a replica's refusal. Too many siblings is 409: the request is well
// formed and clashes with the state of the object, which the client can mend.
func refusedFailure(e *quorum.RefusedError) *failure {
	switch e.Reason {
	case quorum.TooLarge:
		return refusal(http.StatusRequestEntityTooLarge, valueTooLarge, "the object would be too large: "+e.Text+"\n")
	case quorum.TooManySiblings:
		return refusal(http.StatusConflict, tooManySiblings,
			"the object has too many siblings: read it, merge its values, and write the result with its X-Riak-Vclock\n")
	case quorum.OtherWrite:
		return refusal(http.StatusUnprocessableEntity, badHeader, otherWrite)
	case quorum.Busy:
		return later(overloaded, "busy: "+e.Text+"\n")
	default:
		return later(unavailable, "unavailable: "+e.Text+"\n")
	}
}
