package web

import (
	"cmp"
	"net/http"
	"regexp"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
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
	}
)

// V1Code returns the code of the error below V1Prefix.
func (e *Error) V1Code() string {
	switch {
	case e.Status == http.StatusUnprocessableEntity:
		return "request_id_reused"
	case e.Reason == Unavailable && e.Status != http.StatusServiceUnavailable: // The same request would fail again.
		return cmp.Or(codeOfStatus[e.Status], "refused")
	}
	return cmp.Or(e.Code, codeOfReason[e.Reason], codeOfStatus[e.Status], "refused")
}

// plainWords replaces the texts that exist only because Riak's clients match them, and the names of the Riak-compatible API.
var plainWords = []struct {
	riak  *regexp.Regexp
	plain string
}{
	{regexp.MustCompile(`^(` + riakQuorumLine + `|Bucket datatype 'undefined'|Can not use term regular|Error:).*\n`), ""},
	{regexp.MustCompile(`^bucket (type )?PUT must be .*\n.*\n`), `the body must be a JSON object such as {"n":3,"w":2}: `},
	{regexp.MustCompile(`^the HTTP method PATCH .*`), "$0; GET the value, and PUT the changed value with the header X-Cartwheel-Context of that read"},
	{regexp.MustCompile(`^D?W-value unsatisfied: (\d+)/\d+`), "the write quorum was not reached, because only $1 of the replicas replied"},
	{regexp.MustCompile(`^(\w+)-value unsatisfied: (\d+)/(\d+)`), "the quorum $1=$3 was not reached, because only $2 of the replicas replied"},
	{regexp.MustCompile(`^Invalid query: \{unknown_field_type,(.*)\}`), "the field $1 has no valid suffix"},
	{regexp.MustCompile(`^Invalid query: \{field_parsing_failed,\{(".*?"),(.*)\}\}`), "$2 is not a valid term of the field $1"},
	{regexp.MustCompile(`^Unknown field type for field: (.*)\.$`), "the name of the index $1 must end in _bin for text, or in _int for integers"},
	{regexp.MustCompile(`^Unknown bucket type: .*$`), "$0; to create a type, send its properties with PUT /types/TYPE/props"},
	{regexp.MustCompile(`X-Riak-Vclock`), "X-Cartwheel-Context"},
	{regexp.MustCompile(`X-Riak-`), "X-Cartwheel-"},
	{regexp.MustCompile(` /(buckets|types|cluster|openapi)\b`), " " + V1Prefix + "/$1"},
	{regexp.MustCompile(`([.:?])\n`), "$1 "},
	{regexp.MustCompile(`\n`), ". "},
}

// V1Message returns the text of an error or a warning as one line, in the terms of the API below V1Prefix.
func V1Message(text string) string {
	text = strings.TrimSuffix(text, "\n")
	if text == "" || text == "not found" { // These are frequent.
		return text
	}
	for _, words := range plainWords {
		text = words.riak.ReplaceAllString(text, words.plain)
	}
	return text
}

// AppendError appends the JSON members of an error that ends a response which has already begun.
func (c *Context) AppendError(b []byte, e *Error) []byte {
	text := strings.TrimSuffix(e.Text, "\n")
	if c.V1 {
		text = V1Message(text)
	}
	b, _ = jsontext.AppendQuote(append(b, `"error":`...), text) // The error only reports that invalid UTF-8 was replaced.
	if c.V1 {
		b = append(b, `,"code":"`+e.V1Code()+`"`...)
	}
	return b
}
