package batch

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
)

// actions has the values of a line's field "op".
var actions = map[string]keyops.Action{"get": keyops.Get, "put": keyops.Put, "delete": keyops.Delete, "update": keyops.Update}

// decodeLine parses the JSON object of one operation. It rejects unknown fields, duplicate fields and invalid UTF-8, which
// would silently store something that the client did not intend. After an error, the line still has its key if the key could
// be read. The result shares no memory with b, so that a slow replica does not keep the whole batch in memory.
func (d *lineDecoder) decodeLine(b []byte) (objects.Line, error) {
	f, err := d.decodeFields(b)
	l := objects.Line{}
	if f.key != nil {
		l.Key = *f.key
	}
	if err != nil {
		return l, err
	}
	switch {
	case f.op == nil:
		return l, errors.New(`the line has no "op": use get, put, delete or update`)
	case l.Key == "":
		return l, errors.New(`the line has no "key"`)
	}
	l.Action = actions[*f.op]
	l.Session = f.session
	return l, f.fillLine(&l)
}

// fillLine checks that the fields are valid for their operation, and copies them into l.
func (f *lineFields) fillLine(l *objects.Line) error {
	hasValue := f.value != nil || f.base64 != nil || f.contentType != nil || f.link != nil || f.coding != nil ||
		f.json != nil || f.meta != nil || f.indexes != nil
	plain := !hasValue && (f.expires == nil || *f.expires == "")
	if f.update != nil && *f.op != "update" {
		return errors.New(`only a line with the op "update" may have the field "update"`)
	}
	if (f.ifMatch != nil || f.ifNoneMatch != nil) && *f.op != "put" && *f.op != "delete" {
		return errors.New(`only a put or a delete may have the fields "if_match" and "if_none_match"`)
	}
	var err error
	switch *f.op {
	case "get":
		if !plain || f.context != nil || f.requestID != nil {
			err = errors.New("a get must not have a value, metadata, context or request_id")
		}
	case "delete":
		if !plain {
			err = errors.New("a delete must not have a value or metadata")
		}
	case "put":
		err = f.fillValue(l)
	case "update":
		l.Body = bytes.Clone(f.update)
		if hasValue || f.update == nil {
			err = errors.New(`an update must have its operation in the field "update", and must not have a value or metadata`)
		}
	default:
		err = fmt.Errorf("unknown op %.80q: use get, put, delete or update", *f.op)
	}
	if err != nil {
		return err
	}
	return f.fillHeader(l)
}

// fillValue sets the value and content type of a put from the field "value" or "base64".
func (f *lineFields) fillValue(l *objects.Line) error {
	switch {
	case f.json != nil && (f.value != nil || f.base64 != nil):
		return errors.New(`a put with the field "json" must have neither "value" nor "base64"`)
	case f.json != nil:
		l.Body, l.ContentType = bytes.Clone(f.json), "application/json"
	case f.value == nil && f.base64 == nil && f.mayHaveJSON:
		return errors.New(`a put must have "value", "base64" or "json"; a "value" that is null counts as missing, so send "json":null to store null`)
	case (f.value == nil) == (f.base64 == nil):
		return errors.New(`a put must have exactly one of "value" and "base64"`)
	case f.value != nil:
		l.Body, l.ContentType = bytes.Clone(f.value), "text/plain; charset=utf-8"
	default:
		var err error
		if l.Body, err = base64.StdEncoding.AppendDecode([]byte{}, f.base64); err != nil {
			return errors.New(`the field "base64" is not valid base64 (standard alphabet, with padding)`)
		}
		l.ContentType = "application/octet-stream"
	}
	l.IsUntyped = f.contentType == nil
	if f.contentType != nil {
		stored, ok := web.ParseContentType(*f.contentType)
		if !ok {
			return fmt.Errorf("%.80q is not a valid media type", *f.contentType)
		}
		l.ContentType = stored
	}
	return nil
}

// fillHeader converts the fields into l.Header. It rejects names and values that are invalid in an
// HTTP header, because a single GET could not return them unchanged.
func (f *lineFields) fillHeader(l *objects.Line) error {
	l.Header = http.Header{}
	var err error
	set := func(name, field, value string) {
		if strings.ContainsFunc(value, func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }) || strings.TrimSpace(value) != value {
			err = fmt.Errorf("%.80s contains a control character, or starts or ends with whitespace", field)
		}
		l.Header[name] = append(l.Header[name], value)
	}
	for _, one := range [...]struct {
		name, field string
		value       *string
	}{
		{"If-Match", "if_match", f.ifMatch}, {"If-None-Match", "if_none_match", f.ifNoneMatch},
		{"X-Riak-Vclock", "context", f.context}, {"X-Cartwheel-Request-Id", "request_id", f.requestID},
		{"Link", "link", f.link}, {"Content-Encoding", "content_encoding", f.coding}, {web.ExpiresHeader, "expires", f.expires},
	} {
		// An empty condition or expiry time is kept, so that it cannot make a write unconditional or permanent.
		keepsEmpty := one.field == "context" || one.field == "expires" || strings.HasPrefix(one.field, "if_")
		if one.value != nil && (*one.value != "" || keepsEmpty) {
			set(one.name, one.field, *one.value)
		}
	}
	for name, values := range f.meta {
		if !web.IsToken(name) {
			return fmt.Errorf("%.80q is not a valid metadata name: use letters, digits and dashes", name)
		}
		set(http.CanonicalHeaderKey(keyops.MetaUser+name), "meta."+name, values[0])
	}
	for name, values := range f.indexes {
		if !web.IsToken(name) {
			return fmt.Errorf("%.80q is not a valid index name: use letters and digits, followed by _bin or _int", name)
		}
		for _, v := range values {
			set(http.CanonicalHeaderKey(keyops.MetaIndex+name), "indexes."+name, v)
		}
	}
	return err
}
