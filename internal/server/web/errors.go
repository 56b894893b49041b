package web

import "net/http"

// Error is an answer that is not what was asked for.
type Error struct {
	Status int
	Reason Reason // under which it is counted as rejected; 0 not at all
	Text   string // ends in a newline where the object API wants one
	Retry  bool   // the same request may succeed soon: say so in Retry-After
}

// Reason is why a request was rejected, the label of a counter.
type Reason uint8

const (
	BadPath Reason = iota + 1
	BadParameter
	BadHeader
	BadContext
	BadBody
	BadProperties
	UnknownType
	NameTooLong
	ValueTooLarge
	MetadataTooLarge
	TooManySiblings
	ContextRequired
	ForeignOrigin
	Overloaded
	Unavailable
	Unauthenticated
	Forbidden
	RateLimited
	numReasons
)

var reasonNames = [numReasons]string{
	BadPath: "path", BadParameter: "parameter", BadHeader: "header", BadContext: "context", BadBody: "body",
	BadProperties: "properties", UnknownType: "type", NameTooLong: "name_too_long", ValueTooLarge: "value_too_large",
	MetadataTooLarge: "metadata_too_large", TooManySiblings: "too_many_siblings",
	ContextRequired: "context_required", ForeignOrigin: "foreign", Overloaded: "overloaded",
	Unavailable: "unavailable", Unauthenticated: "unauthenticated", Forbidden: "forbidden", RateLimited: "rate",
}

// StatusClientClosed counts requests whose client went away before the answer. Nobody sees it.
const StatusClientClosed = 499

// BadRequest is a malformed request.
func BadRequest(r Reason, text string) *Error { return NewError(http.StatusBadRequest, r, text+"\n") }

// NewError is a request that is not served, and would not be if it were sent again.
func NewError(status int, r Reason, text string) *Error {
	return &Error{Status: status, Reason: r, Text: text}
}

// TryLater is a request that cannot be served now.
func TryLater(r Reason, text string) *Error {
	return &Error{Status: http.StatusServiceUnavailable, Reason: r, Text: text, Retry: true}
}

// NotReady answers object requests of a node without a ring.
func NotReady() *Error {
	return TryLater(Unavailable, "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200\n")
}

// OutOfMemory answers a read for which there is no memory.
func OutOfMemory() *Error {
	return TryLater(Overloaded, "this node's memory budget for responses is used up by other requests; try again later\n")
}
