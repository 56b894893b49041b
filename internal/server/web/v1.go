package web

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"cartwheel/internal/base/typo"
)

// Every route is also served below V1Prefix, with the defaults that people expect instead of Riak's. The router translates
// such a request into the form without the prefix, and translates the response back:
//
//	v1.go              the path and the names of headers
//	v1_query.go        the query, in which a mistake is an error
//	v1_conditions.go   the conditions that a route would ignore
//	v1_errors.go       the codes and the messages of errors
//
// A handler looks at Context.V1 only where the meaning of a request differs.

// V1Prefix starts the paths of Cartwheel's own API.
const V1Prefix = "/v1"

// v1Request is the translated copy of a request. It is part of the pooled Context, so that the copy allocates nothing.
type v1Request struct {
	request  http.Request
	url      url.URL
	original *url.URL
}

// withoutV1Prefix returns r itself unless its path starts with V1Prefix. Otherwise it sets c.V1, and returns a copy of r
// whose path has no prefix and no unescaped plus sign.
func (c *Context) withoutV1Prefix(r *http.Request) *http.Request {
	raw, ok := cutV1Prefix(cmp.Or(r.URL.RawPath, r.URL.Path))
	if !ok {
		return r
	}
	v := &c.v1
	c.V1, v.request, v.url, v.original = true, *r, *r.URL, r.URL
	v.request.URL = &v.url
	v.url.Path, _ = cutV1Prefix(r.URL.Path)
	if v.url.RawPath != "" {
		v.url.RawPath = raw
	}
	if strings.Contains(raw, "+") {
		v.url.RawPath = strings.ReplaceAll(cmp.Or(v.url.RawPath, v.url.EscapedPath()), "+", "%2B")
	}
	return &v.request
}

// cutV1Prefix removes the prefix from a path. Like the router, it ignores empty segments.
func cutV1Prefix(path string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(strings.TrimLeft(path, "/"), V1Prefix[1:])
	return rest, ok && (rest == "" || rest[0] == '/')
}

// headerNames pairs Cartwheel's names of headers with Riak's, which the handlers use. A name that ends in a dash is a prefix.
var headerNames = [...]struct{ v1, riak string }{
	{"X-Cartwheel-Context", "X-Riak-Vclock"},
	{"X-Cartwheel-Meta-", "X-Riak-Meta-"},
	{"X-Cartwheel-Index-", "X-Riak-Index-"},
	{"X-Cartwheel-If-Not-Modified", "X-Riak-If-Not-Modified"},
	{"X-Cartwheel-Deleted", "X-Riak-Deleted"},
}

// sharedHeaders have the same name in both APIs. The list includes response headers, because programs copy those into requests.
var sharedHeaders = []string{"X-Cartwheel-Request-Id", "X-Cartwheel-Attempt", SessionHeader, ExpiresHeader, ScanHeader, RoutedHeader,
	"X-Cartwheel-Receipt", "X-Cartwheel-Refresh-At", VersionHeader, OutcomeHeader, OwnerHeader, IsolatedHeader, RefusedHeader, warningHeader, codeHeader}

// renameHeader replaces from by to, if from is the header's name or, with a final dash, its prefix.
func renameHeader(name, from, to string) (renamed string, ok bool) {
	if len(name) < len(from) || !strings.EqualFold(name[:len(from)], from) || strings.HasSuffix(from, "-") == (len(name) == len(from)) {
		return "", false
	}
	return to + name[len(from):], true
}

// translateRequestHeaders adds Riak's name for each header that has one. An unknown header of either API is an error, because
// a write with a misspelled context would replace values that the client has not read.
func translateRequestHeaders(r *http.Request) *Error {
	given := r.Header
	hasValue := r.Method == http.MethodPut || r.Method == http.MethodPost
	if hasValue && len(given["X-Amz-Copy-Source"]) > 0 { // The empty body of S3's copy request would replace the value.
		return BadRequest(BadHeader, "the header x-amz-copy-source is not supported, so nothing was written; to copy a value, GET it and PUT it")
	}

next:
	for name, values := range given {
		if strings.HasPrefix(name, "X-Meta-") || strings.HasPrefix(name, "X-Amz-Meta-") {
			return BadRequest(BadHeader, "the header "+quoteInput(name)+" would not be stored; did you mean X-Cartwheel-Meta-NAME?")
		}
		if !strings.HasPrefix(name, "X-Cartwheel-") && !strings.HasPrefix(name, "X-Riak-") || slices.Contains(sharedHeaders, name) {
			continue
		}
		for _, n := range headerNames {
			if _, ok := renameHeader(name, n.riak, ""); ok {
				continue next
			}
			if riak, ok := renameHeader(name, n.v1, n.riak); ok {
				if len(given[riak]) > 0 {
					return BadRequest(BadHeader, "the header "+quoteInput(name)+" is also given under its name in the Riak-compatible API")
				}
				if len(r.Header) == len(given) { // The first change needs a copy, because the map belongs to the caller.
					r.Header = maps.Clone(given)
				}
				r.Header[riak] = values
				continue next
			}
		}
		return unknownHeaderError(name)
	}
	return nil
}

// rejectV1Headers returns an error if a request without V1Prefix has a header of Cartwheel that would have no effect there.
func rejectV1Headers(h http.Header) *Error {
	for name := range h {
		if !strings.HasPrefix(name, "X-Cartwheel-") || slices.Contains(sharedHeaders, name) {
			continue
		}

		for _, n := range headerNames {
			if riak, ok := renameHeader(name, n.v1, n.riak); ok {
				return BadRequest(BadHeader, "the header "+quoteInput(name)+" needs a path that starts with "+V1Prefix+
					"; add that prefix, or send "+quoteInput(riak))
			}
		}
		return unknownHeaderError(name)
	}
	return nil
}

func unknownHeaderError(name string) *Error {
	advice := "on " + V1Prefix + " paths, a write can have X-Cartwheel-Context, X-Cartwheel-Expires, X-Cartwheel-Meta-NAME and X-Cartwheel-Index-FIELD"
	if meant := typo.Closest(name, append([]string{headerNames[0].v1}, sharedHeaders...)); meant != "" {
		advice = "did you mean " + meant + "?"
	}
	return BadRequest(BadHeader, "the header "+quoteInput(strings.ToLower(name))+" is unknown; "+advice)
}

// translateResponseHeaders replaces Riak's names of headers, and adds the prefix to a location.
func translateResponseHeaders(h http.Header) {
	for name, values := range h {
		if !strings.HasPrefix(name, "X-Riak-") && !strings.HasPrefix(name, "x-riak-") {
			continue
		}
		for _, n := range headerNames {
			if v1, ok := renameHeader(name, n.riak, n.v1); ok {
				delete(h, name)
				h[v1] = values
				break
			}
		}
	}
	if location := h["Location"]; len(location) > 0 && strings.HasPrefix(location[0], "/") {
		h["Location"] = []string{V1Prefix + location[0]}
	}
}

// Ignore handles a part of a request that has no effect. Below V1Prefix it returns the sentence as an error, and otherwise it
// adds the sentence as a warning. It does nothing if the sentence is empty.
func (c *Context) Ignore(reason Reason, sentence string) *Error {
	switch {
	case sentence == "":
	case c.V1:
		return BadRequest(reason, sentence)
	default:
		c.Warn(sentence)
	}
	return nil
}
