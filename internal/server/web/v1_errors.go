package web

import (
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Programs compare the codes of errors, so a code must never change. docs/reference/errors-and-limits.md lists them.
var (
	codeOfReason = [numReasons]string{
		BadPath: "invalid_path", BadParameter: "invalid_parameter", BadHeader: "invalid_header", BadContext: "invalid_context",
		BadBody: "invalid_body", BadProperties: "invalid_properties", UnknownType: "unknown_type", NameTooLong: "name_too_long",
		ValueTooLarge: "value_too_large", MetadataTooLarge: "metadata_too_large", TooManySiblings: "too_many_siblings",
		ContextRequired: "context_required", ForeignOrigin: "foreign_origin", Overloaded: "overloaded", Unavailable: "unavailable",
		Unauthenticated: "unauthenticated", Forbidden: "forbidden", RateLimited: "rate_limited", BadOperation: "invalid_operation",
		WrongDataType: "wrong_data_type", NotPresent: "not_present",
	}
	codeOfStatus = map[int]string{
		http.StatusMovedPermanently: "moved", http.StatusNotFound: "not_found", http.StatusMethodNotAllowed: "method_not_allowed",
		http.StatusGone: "gone", http.StatusPreconditionFailed: "precondition_failed", http.StatusInternalServerError: "internal_error",
		http.StatusNotImplemented: "not_implemented", http.StatusServiceUnavailable: "unavailable",
		http.StatusRequestedRangeNotSatisfiable: "range_not_satisfiable",
	}
)

// StableCode returns the code by which programs recognize the error.
func (e *Error) StableCode() string {
	switch {
	case e.Code != "":
		return e.Code
	case e.Status == http.StatusUnprocessableEntity:
		return "request_id_reused"
	case e.Reason == Unavailable && e.Status != http.StatusServiceUnavailable: // The same request would fail again.
		return cmp.Or(codeOfStatus[e.Status], "refused")
	}
	return cmp.Or(codeOfReason[e.Reason], codeOfStatus[e.Status], "refused")
}

// codeHeader carries the code of an error in the Riak-compatible API, whose bodies have no room for it, and after any HEAD.
const codeHeader = "X-Cartwheel-Error-Code"

// WithCode sets e.Code, and returns e.
func (e *Error) WithCode(code string) *Error {
	e.Code = code
	return e
}

// Wording is a part of a message that differs between the two APIs.
type Wording struct{ V1, Riak string }

// Path returns the wording of a path that is given without V1Prefix.
func Path(path string) Wording { return Wording{V1Prefix + path, path} }

// HeaderName returns the wording of a header that is given by its name in the Riak-compatible API.
func HeaderName(riak string) Wording {
	for _, n := range headerNames {
		if v1, ok := renameHeader(riak, n.riak, n.v1); ok {
			return Wording{v1, riak}
		}
	}
	return Wording{riak, riak}
}

// Errorf is like NewError, but formats the message as [Error.Textf] does.
func Errorf(status int, r Reason, format string, args ...any) *Error {
	return NewError(status, r, "").Textf(format, args...)
}

// Textf formats the message of e for each API, and returns e. An argument that is a [Wording] or an *Error gives each
// API its own text.
func (e *Error) Textf(format string, args ...any) *Error {
	v1, riak := slices.Clone(args), slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Wording:
			v1[i], riak[i] = arg.V1, arg.Riak
		case *Error:
			v1[i], riak[i] = arg.Text, cmp.Or(arg.RiakText, arg.Text)
		}
	}
	e.Text, e.RiakText = fmt.Sprintf(format, v1...), fmt.Sprintf(format, riak...)
	return e
}

var lineJoiner = strings.NewReplacer(".\n", ". ", ":\n", ": ", "?\n", "? ", "\n", ". ")

// Message returns the message for a JSON response. Below V1Prefix, it is one line.
func (e *Error) Message(v1 bool) string {
	if v1 {
		return lineJoiner.Replace(strings.TrimSuffix(e.Text, "\n"))
	}
	return strings.TrimSuffix(cmp.Or(e.RiakText, e.Text), "\n")
}

// AppendError appends the JSON members of an error that ends a response which has already begun.
func (c *Context) AppendError(b []byte, e *Error) []byte {
	b, _ = jsontext.AppendQuote(append(b, `"error":`...), e.Message(c.V1)) // The error only reports that invalid UTF-8 was replaced.
	if code := e.LateCode(c.V1); code != "" {
		b = append(b, `,"code":"`+code+`"`...)
	}
	return b
}

// MayMissWrites is the code of a range read that can be repeated with partial=true for a nearly complete result.
const MayMissWrites = "may_miss_writes"

// LateCode returns the code for an error that is too late for the header, or "". On Riak's paths, such
// an error keeps Riak's form, unless clients need the code to continue.
func (e *Error) LateCode(v1 bool) string {
	if v1 || e.Code == MayMissWrites {
		return e.StableCode()
	}
	return ""
}
