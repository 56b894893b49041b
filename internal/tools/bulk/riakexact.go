package bulk

import (
	"bytes"
	"fmt"
	"mime"
	"strings"

	"golang.org/x/net/http/httpguts"

	"cartwheel/client"
	"cartwheel/internal/base/valuesize"
)

// This file has the pure rules that decide whether a response of Riak can be copied exactly.

var (
	crlf      = []byte("\r\n")
	blankLine = []byte("\r\n\r\n")
)

// uncopyableError explains why a key cannot be copied exactly. A retry does not help.
type uncopyableError string

func (e uncopyableError) Error() string { return string(e) }

func uncopyablef(format string, args ...any) error {
	return uncopyableError(fmt.Sprintf(format, args...) + "; rewrite the key in Riak")
}

var errFraming = uncopyablef("the response is damaged, probably by a line break in a metadata entry or an index term")

// checkHeaderLines returns an error if an HTTP parser would change the raw header lines of a value.
func checkHeaderLines(lines []byte) error {
	for line := range strings.SplitSeq(string(lines), "\r\n") {
		name, value, found := strings.Cut(line, ": ")
		switch {
		case !found, strings.ContainsAny(line, "\r\n"):
			return errFraming
		case !httpguts.ValidHeaderFieldName(name):
			return uncopyablef("the metadata name %.80q is not a valid HTTP header name", name)
		case !httpguts.ValidHeaderFieldValue(value):
			return uncopyablef("the entry %.80q contains a control character", name)
		case value != strings.Trim(value, " \t"), isIndexHeader(name) && hasPaddedTerm(value):
			return uncopyablef("the entry %.80q has white space that HTTP would remove", name)
		}
	}
	return nil
}

func isIndexHeader(name string) bool {
	return strings.HasPrefix(strings.ToLower(name), "x-riak-index-")
}

// hasPaddedTerm reports whether a node would trim or split one of the terms that Riak has joined in a line.
func hasPaddedTerm(line string) bool {
	for term := range strings.SplitSeq(line, ", ") {
		if term != strings.TrimSpace(term) || strings.Contains(term, ",\t") {
			return true
		}
	}
	return false
}

// mayHaveEndedEarly reports whether the blank line after the header lines may belong to a metadata entry. Riak sorts
// its headers in descending order, so Content-Length is usually the last one.
func mayHaveEndedEarly(lines []byte) bool {
	last := lines[bytes.LastIndexByte(lines, '\n')+1:]
	return !bytes.HasPrefix(last, []byte("Content-Length: "))
}

// mayStartWithHeaders reports whether the body of a sibling may include the rest of its headers. A sibling has no length
// that would reveal a metadata entry that ends in CR LF.
func mayStartWithHeaders(v client.Value) bool {
	hasMetadata := len(v.Meta)+len(v.Extra) > 0
	return hasMetadata && (bytes.HasPrefix(v.Body, crlf) || bytes.Contains(v.Body, blankLine))
}

// checkStorable returns an error unless a node can store all of the plain values unchanged.
func checkStorable(values []client.Value) error {
	if bodyBytes(values) > maxObjectBytes {
		return errResponseTooLarge
	}
	for _, v := range values {
		if len(v.Body) > valuesize.MaxLimit {
			return uncopyablef("the value has %d bytes, but max_value_bytes cannot exceed %d", len(v.Body), valuesize.MaxLimit)
		}
		if losesParameters(v.ContentType) {
			return uncopyablef("the content type %.80q has a parameter other than charset, which would be lost", v.ContentType)
		}
	}
	return nil
}

func losesParameters(contentType string) bool {
	if !strings.Contains(contentType, ";") {
		return false
	}
	_, params, err := mime.ParseMediaType(contentType)
	delete(params, "charset")
	return err != nil || len(params) > 0
}

// checkOnlyTyped returns an error if a key in a bucket with a data type has a plain value, which Riak's API for data types
// would silently omit.
func checkOnlyTyped(values []client.Value) error {
	for _, v := range values {
		if !strings.HasPrefix(v.ContentType, "application/riak_") || !bytes.HasPrefix(v.Body, []byte{riakCounterTag}) {
			return uncopyablef("the bucket has a data type, but the key has a plain value of the type %.80q", v.ContentType)
		}
	}
	return nil
}
