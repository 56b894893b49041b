package client

import (
	"encoding/json"
	"fmt"
	"mime"
	"strings"
	"time"
	"unicode/utf8"
)

// mergeSiblings calls merge. It gives the result the attributes of the newest sibling, and the latest expiry time.
func mergeSiblings(siblings []Value, merge func([]Value) (Value, error)) (Value, error) {
	newest := siblings[0]
	expires := newest.Expires
	for _, sibling := range siblings[1:] {
		if !sibling.LastModified.Before(newest.LastModified) {
			newest = sibling
		}
		expires = laterExpiry(expires, sibling.Expires)
	}
	newest.Expires = expires

	merged, err := merge(siblings)
	if err != nil {
		return Value{}, err
	}
	return merged.withAttributesOf(newest)
}

// withAttributesOf returns v with the attributes of old in place of those that v leaves unset. The expiry time stays in
// Expires until a write needs it, so that a change function can still set a TTL or ExpireAt.
func (v Value) withAttributesOf(old Value) (Value, error) {
	if v.Meta == nil {
		v.Meta = old.Meta
	}
	if v.Extra == nil {
		v.Extra = old.Extra
	}

	v.Expires = old.Expires
	if v.TTL == 0 && v.ExpireAt.IsZero() {
		v.TTL = old.TTL
		v.ExpireAt = old.ExpireAt
	}

	// A value without a body and a type is probably a mistake, which the node then refuses.
	if v.ContentType != "" || v.Body == nil {
		return v, nil
	}

	if old.isEncoded() && v.ContentEncoding == "" {
		return Value{}, fmt.Errorf("client: the old value has the content encoding %q, and the client cannot tell whether the new body has it too; "+
			"set ContentEncoding, or set only ContentType for a body that is not encoded: %w", old.ContentEncoding, ErrBadRequest)
	}
	if v.isEncoded() || suitsContentType(v.Body, old.ContentType) {
		v.ContentType = old.ContentType
	}
	return v, nil
}

// withKeptExpiry returns v such that a write keeps the time in Expires, unless v has a TTL or ExpireAt.
func (v Value) withKeptExpiry() Value {
	if v.TTL == 0 && v.ExpireAt.IsZero() {
		v.ExpireAt = v.Expires
	}
	return v
}

// asWritten returns v without the fields that describe the value which it has replaced. Only the node knows
// the expiry time that results from a TTL.
func (v Value) asWritten() Value {
	v.VTag = ""
	v.LastModified = time.Time{}
	v.Expires = time.Time{}
	if v.TTL == 0 {
		v.Expires = v.ExpireAt
	}
	return v
}

func (v Value) isEncoded() bool {
	return v.ContentEncoding != "" && !strings.EqualFold(v.ContentEncoding, "identity")
}

// suitsContentType reports whether body can be a value of the given type. It checks only JSON and UTF-8.
func suitsContentType(body []byte, contentType string) bool {
	media, params, _ := mime.ParseMediaType(contentType) // A malformed type promises nothing about the body.
	switch {
	case media == "application/json" || strings.HasSuffix(media, "+json"):
		return json.Valid(body)
	case strings.EqualFold(params["charset"], "utf-8"):
		return utf8.Valid(body)
	}
	return true
}
