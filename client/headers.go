package client

import (
	"fmt"
	"net/http"
	"net/textproto"
	"strings"
	"time"
)

// Conditions make a request depend on the current state of the key, using the conditional headers
// of HTTP. If a condition is false, a write fails with [ErrPrecondition], and a read fails with
// [ErrNotModified] or ErrPrecondition.
//
// A conditional write is an atomic compare-and-set, and a false condition results in a [*ConditionError].
// Such a write fails with [ErrBadRequest] unless the bucket type is consistent. In other types, write
// with the context of a read, which keeps concurrent writes as siblings.
type Conditions struct {
	// IfVersion is the [Object.Version] that the key must have, as in new(obj.Version). IfAbsent and
	// the version 0 both require that the key has no value. With either field, the request fails with
	// [ErrBadRequest] unless the bucket type is consistent.
	IfVersion *uint64
	IfAbsent  bool
	// IfMatch is the [Object.ETag] that the key must have, or "*" if the key must have any value.
	IfMatch string
	// IfNoneMatch is an [Object.ETag] that the key must not have, or "*" if the key must have no
	// value.
	IfNoneMatch string
	// IfUnmodifiedSince requires that the key has not changed after this time, which has a resolution
	// of one second.
	IfUnmodifiedSince time.Time
}

// setHeader adds a header to h for each condition that is set.
func (c Conditions) setHeader(h http.Header) error {
	c, err := c.asETags()
	if err != nil {
		return err
	}
	for _, tag := range [...]struct{ name, value string }{{"If-Match", c.IfMatch}, {"If-None-Match", c.IfNoneMatch}} {
		switch {
		case tag.value == "":
			continue
		case tag.value == "*":
			h.Set(tag.name, "*")
			continue
		case strings.Contains(tag.value, `"`):
			return fmt.Errorf("client: the ETag %s must not contain a quotation mark: %w", tag.value, ErrBadRequest)
		}
		if err := checkHeaderValue(tag.name, tag.value); err != nil {
			return err
		}
		h.Set(tag.name, `"`+tag.value+`"`)
	}
	if !c.IfUnmodifiedSince.IsZero() {
		h.Set("If-Unmodified-Since", c.IfUnmodifiedSince.UTC().Format(http.TimeFormat))
	}
	return nil
}

// writeID identifies a write, so that the server can recognize its retries. At most one field may
// be set.
type writeID struct{ requestID, idempotencyKey string }

// setHeader validates the id and adds it to h. If no id is set, it generates one and marks the
// request as a first attempt. A conditional write always sends its id as an idempotency key,
// because a retry could otherwise fail its condition on the value that the first attempt stored.
func (id writeID) setHeader(h http.Header, conditions Conditions) error {
	const maxKeyBytes = 255
	key := id.idempotencyKey
	if key == "" {
		request := id.requestID
		if request == "" {
			request = newTimedID()
			h.Set(headerAttempt, "1") // a new id cannot have been sent before
		}
		if request = withoutDashes(request); !isRequestID(request) {
			return fmt.Errorf("client: the request id %q must be a UUID or 32 hexadecimal digits: %w", id.requestID, ErrBadRequest)
		}
		if conditions == (Conditions{}) {
			h.Set(headerRequestID, request)
			return nil
		}
		key = request
	} else if id.requestID != "" {
		return fmt.Errorf("client: a write can have a request id or an idempotency key, but not both: %w", ErrBadRequest)
	}
	if len(key) > maxKeyBytes || strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return fmt.Errorf("client: the idempotency key %.40q must be 1 to %d visible ASCII characters: %w", key, maxKeyBytes, ErrBadRequest)
	}
	h.Set(headerIdempotency, key)
	return nil
}

// withoutDashes turns a UUID into the equivalent request id that nodes of all releases accept.
func withoutDashes(id string) string { return strings.ReplaceAll(id, "-", "") }

// isRequestID reports whether s consists of exactly 32 hexadecimal digits.
func isRequestID(s string) bool {
	return len(s) == 32 && strings.Trim(s, "0123456789abcdefABCDEF") == ""
}

// setWriteHeaders validates the context, the id and the conditions of a write, and adds them to h.
// It generates an id if none is set.
func setWriteHeaders(h http.Header, context string, id writeID, conditions Conditions) error {
	if context != "" {
		if err := checkHeaderValue("context", context); err != nil {
			return err
		}
		h.Set(headerContext, context)
	}
	if err := id.setHeader(h, conditions); err != nil {
		return err
	}
	return conditions.setHeader(h)
}

// requestHeader returns the request headers for the value's content type, metadata and expiry time.
// It rejects a TTL below a millisecond, and metadata that HTTP cannot carry unchanged.
func (v Value) requestHeader() (http.Header, error) {
	h := http.Header{}
	for name, values := range v.Extra {
		h[http.CanonicalHeaderKey(name)] = values
	}
	contentType := v.ContentType
	if contentType == "" {
		contentType = "application/octet-stream"
	}
	h.Set("Content-Type", contentType)
	if v.ContentEncoding != "" {
		h.Set("Content-Encoding", v.ContentEncoding)
	}
	switch {
	case v.TTL < 0:
		return nil, fmt.Errorf("client: the TTL %v is negative: %w", v.TTL, ErrBadRequest)
	case v.TTL > 0 && v.TTL < time.Millisecond:
		return nil, fmt.Errorf("client: the TTL %v is shorter than a millisecond; for seconds, multiply it by time.Second: %w", v.TTL, ErrBadRequest)
	case v.TTL == Never:
		h.Set(headerExpires, "never")
	case v.TTL > 0:
		h.Set(headerExpires, "+"+formatMillis(v.TTL)+"ms")
	case !v.ExpireAt.IsZero():
		h.Set(headerExpires, v.ExpireAt.UTC().Format(time.RFC3339Nano))
	}
	for name, value := range v.Meta {
		if !isToken(name) {
			return nil, fmt.Errorf("client: the metadata name %q may contain only letters, digits and the characters [-_.!#$%%&'*+^`|~]: %w", name, ErrBadRequest)
		}
		if h.Get(metaPrefix+name) != "" {
			return nil, fmt.Errorf("client: the metadata name %q occurs twice (names are case-insensitive): %w", name, ErrBadRequest)
		}
		h.Set(metaPrefix+name, value)
	}
	for name, values := range h {
		for _, value := range values {
			if err := checkHeaderValue(name, value); err != nil {
				return nil, err
			}
		}
	}
	return h, nil
}

// checkHeaderValue rejects a value that an HTTP header cannot carry unchanged. Control characters
// are illegal, and leading or trailing whitespace would be stripped.
func checkHeaderValue(name, value string) error {
	bad := func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }
	if strings.ContainsFunc(value, bad) || textproto.TrimString(value) != value {
		return fmt.Errorf("client: the value %q of %s contains a control character, "+
			"or starts or ends with whitespace: %w", value, name, ErrBadRequest)
	}
	return nil
}

// isToken reports whether s is an HTTP token, and can therefore be part of a header name.
func isToken(s string) bool {
	for i := range len(s) {
		ch := s[i] | 0x20 // converts a letter to lower case
		if (ch < 'a' || 'z' < ch) && (s[i] < '0' || '9' < s[i]) && !strings.ContainsRune("-_.!#$%&'*+^`|~", rune(s[i])) {
			return false
		}
	}
	return s != ""
}

// useRiakNames gives the headers of a response on a /v1 path the names that they have on Riak's paths. Nodes accept those
// names on all paths, so the client needs only one set of names.
func useRiakNames(h http.Header) {
	const v1Prefix, riakPrefix = "X-Cartwheel-", "X-Riak-"
	for name, values := range h {
		rest, isOwn := strings.CutPrefix(http.CanonicalHeaderKey(name), v1Prefix)
		switch {
		case !isOwn:
			continue
		case rest == "Context":
			h[headerContext] = values
		case rest == "Deleted":
			h[headerDeleted] = values
		case strings.HasPrefix(rest, "Meta-"), strings.HasPrefix(rest, "Index-"):
			h[riakPrefix+rest] = values
		default:
			continue
		}
		delete(h, name)
	}
}
