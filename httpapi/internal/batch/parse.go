package batch

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
)

// actions has the values of a line's field "op".
var actions = map[string]keyops.Action{"get": keyops.Get, "put": keyops.Put, "delete": keyops.Delete, "update": keyops.Update}

// conditionField is the field if_match or if_none_match of a line. Unlike other fields it rejects null, which a client
// produces from a missing version, and which would silently make the write unconditional.
type conditionField struct{ text *string }

func (f *conditionField) UnmarshalJSON(b []byte) error {
	if err := json.Unmarshal(b, &f.text); err != nil || f.text == nil {
		return errors.New("expected a string")
	}
	return nil
}

// lineFields holds the decoded fields of a line before validation. Missing fields are nil.
type lineFields struct {
	op, key, value, base64, contentType, context, requestID, link, coding, expires *string
	meta                                                                           headerMap[string]
	indexes                                                                        headerMap[indexValues]
	session                                                                        *string
	update                                                                         json.RawMessage
	ifMatch, ifNoneMatch                                                           conditionField
}

// headerMap is a JSON object whose names become header names. Decoding converts the names to lower
// case and rejects duplicates. JSON null leaves the map nil.
type headerMap[T any] map[string]T

// UnmarshalJSON decodes a JSON object into m, with the names in lower case. It rejects null values,
// and names that are equal except for case.
func (m *headerMap[T]) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		return nil
	}
	*m = headerMap[T]{}
	return eachMember(json.NewDecoder(bytes.NewReader(b)), func(d *json.Decoder, name string) error {
		var v *T
		if err := d.Decode(&v); err != nil {
			return err
		}
		if v == nil {
			return errors.New("null is not allowed")
		}
		(*m)[strings.ToLower(name)] = *v
		return nil
	})
}

// indexValues holds the values of one index. In JSON it is a string, an integer, or a list of
// these.
type indexValues []string

// UnmarshalJSON keeps numbers as text, because float64 would round large integers.
func (v *indexValues) UnmarshalJSON(b []byte) error {
	var list []json.RawMessage
	if json.Unmarshal(b, &list) != nil {
		list = []json.RawMessage{b}
	}
	*v = nil
	for _, raw := range list {
		var text string
		var number json.Number
		switch {
		case json.Unmarshal(raw, &number) == nil && number != "" && raw[0] != '"':
			text = number.String()
		case raw[0] != '"' || json.Unmarshal(raw, &text) != nil:
			return errors.New("expected a string, a number or a list of them")
		}
		*v = append(*v, text)
	}
	return nil
}

// decodeLine parses the JSON object of one operation. Unlike encoding/json, it rejects unknown
// fields, duplicate fields and invalid UTF-8, which would silently store something that the client
// did not intend. (encoding/json/v2 is strict too, but is experimental in Go 1.26.) After an error,
// the line still has its key if the key could be read.
func decodeLine(b []byte) (objects.Line, error) {
	f, err := decodeFields(b)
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
		f.meta != nil || f.indexes != nil
	plain := !hasValue && f.expires == nil
	if f.update != nil && *f.op != "update" {
		return errors.New(`only a line with the op "update" may have the field "update"`)
	}
	if (f.ifMatch.text != nil || f.ifNoneMatch.text != nil) && *f.op != "put" && *f.op != "delete" {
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
		l.Body = f.update
		if hasValue || f.update == nil {
			err = errors.New(`an update must have its operation in the field "update", and must not have a value or metadata`)
		}
	default:
		err = fmt.Errorf("unknown op %s: use get, put, delete or update", strconv.Quote(*f.op))
	}
	if err != nil {
		return err
	}
	return f.fillHeader(l)
}

// fillValue sets the value and content type of a put from the field "value" or "base64".
func (f *lineFields) fillValue(l *objects.Line) error {
	switch {
	case (f.value == nil) == (f.base64 == nil):
		return errors.New(`a put must have exactly one of "value" and "base64"`)
	case f.value != nil:
		l.Body, l.ContentType = []byte(*f.value), "text/plain; charset=utf-8"
	default:
		var err error
		if l.Body, err = base64.StdEncoding.DecodeString(*f.base64); err != nil {
			return errors.New(`the field "base64" is not valid base64 (standard alphabet, with padding)`)
		}
		l.ContentType = "application/octet-stream"
	}
	if f.contentType != nil {
		stored, ok := web.ParseContentType(*f.contentType)
		if !ok {
			return fmt.Errorf("%s is not a valid media type", strconv.Quote(*f.contentType))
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
			err = fmt.Errorf("%s contains a control character, or starts or ends with whitespace", field)
		}
		l.Header[name] = append(l.Header[name], value)
	}
	for _, one := range [...]struct {
		name, field string
		value       *string
	}{
		{"If-Match", "if_match", f.ifMatch.text}, {"If-None-Match", "if_none_match", f.ifNoneMatch.text},
		{"X-Riak-Vclock", "context", f.context}, {"X-Cartwheel-Request-Id", "request_id", f.requestID},
		{"Link", "link", f.link}, {"Content-Encoding", "content_encoding", f.coding}, {web.ExpiresHeader, "expires", f.expires},
	} {
		// An empty condition is kept, so that it cannot make a write in a consistent type unconditional.
		isCondition := one.field == "context" || strings.HasPrefix(one.field, "if_")
		if one.value != nil && (*one.value != "" || isCondition) {
			set(one.name, one.field, *one.value)
		}
	}
	for name, value := range f.meta {
		if !web.IsToken(name) {
			return fmt.Errorf("%s is not a valid metadata name: use letters, digits and dashes", strconv.Quote(name))
		}
		set(http.CanonicalHeaderKey(keyops.MetaUser+name), "meta."+name, value)
	}
	for name, values := range f.indexes {
		if !web.IsToken(name) {
			return fmt.Errorf("%s is not a valid index name: use letters and digits, followed by _bin or _int", strconv.Quote(name))
		}
		for _, v := range values {
			set(http.CanonicalHeaderKey(keyops.MetaIndex+name), "indexes."+name, v)
		}
	}
	return err
}

// decodeFields decodes a line, which must be exactly one JSON object in valid UTF-8.
func decodeFields(b []byte) (f lineFields, err error) {
	if !utf8.Valid(b) {
		return f, errors.New(`the line is not valid UTF-8; send binary values in the field "base64"`)
	}
	if hasLoneSurrogate(b) {
		return f, errors.New(`the line contains an unpaired surrogate in a \u escape; send binary values in the field "base64"`)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	if err := eachMember(d, f.decodeField); err != nil {
		return f, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return f, errors.New("unexpected data after the JSON object; each line must contain exactly one object")
	}
	return f, nil
}

// duplicateFieldError reports a name that occurs twice in a JSON object.
type duplicateFieldError string

func (e duplicateFieldError) Error() string {
	return "the field " + strconv.Quote(string(e)) + " occurs twice"
}

// eachMember reads a JSON object and calls member for each name, which must decode the value. Names
// that are equal except for case are an error, whereas encoding/json would use the last one.
func eachMember(d *json.Decoder, member func(d *json.Decoder, name string) error) error {
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return errors.New("the line is not a JSON object")
	}
	seen := map[string]bool{}
	for d.More() {
		t, err := d.Token()
		name, ok := t.(string)
		if err != nil || !ok {
			return errors.New("the line is not a complete, valid JSON object")
		}
		folded := strings.ToLower(name)
		if seen[folded] {
			return duplicateFieldError(name)
		}
		seen[folded] = true
		if err := member(d, name); err != nil {
			return err
		}
	}
	if _, err := d.Token(); err != nil {
		return errors.New("the line is not a complete, valid JSON object")
	}
	return nil
}

// decodeField decodes the value of the named field into f, and rejects unknown names.
func (f *lineFields) decodeField(d *json.Decoder, name string) error {
	kind, to := "a string", any(nil)
	switch name {
	case "op":
		to = &f.op
	case "key":
		to = &f.key
	case "value":
		to = &f.value
	case "base64":
		to = &f.base64
	case "content_type":
		to = &f.contentType
	case "context":
		to = &f.context
	case "request_id":
		to = &f.requestID
	case "session":
		to = &f.session
	case "link":
		to = &f.link
	case "content_encoding":
		to = &f.coding
	case "expires":
		to = &f.expires
	case "if_match":
		kind, to = `a version as a string, or "*"`, &f.ifMatch
	case "if_none_match":
		kind, to = `a version as a string, or "*"`, &f.ifNoneMatch
	case "update":
		kind, to = "an operation in JSON", &f.update
	case "meta":
		kind, to = "an object of strings", &f.meta
	case "indexes":
		kind, to = "an object whose values are strings, integers or lists of them", &f.indexes
	default:
		return fmt.Errorf("unknown field %s", strconv.Quote(name))
	}
	switch err := d.Decode(to); err.(type) {
	case nil, duplicateFieldError:
		return err
	case *json.SyntaxError:
		return errors.New("the line is not a complete, valid JSON object")
	default:
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return errors.New("the line is not a complete, valid JSON object")
		}
		return fmt.Errorf("%s must be %s", name, kind)
	}
}

// hasLoneSurrogate reports whether JSON text contains a \u escape for an unpaired UTF-16 surrogate,
// which encoding/json would silently replace by U+FFFD.
func hasLoneSurrogate(b []byte) bool {
	for {
		i := bytes.IndexByte(b, '\\')
		if i < 0 {
			return false
		}
		half, size := parseUnicodeEscape(b[i:])
		b = b[i+size:]
		if !utf16.IsSurrogate(half) {
			continue
		}
		other, size := parseUnicodeEscape(b)
		if utf16.DecodeRune(half, other) == utf8.RuneError {
			return true
		}
		b = b[size:]
	}
}

// parseUnicodeEscape returns the code unit and the length of the \u escape at the start of b. For
// anything else it returns 0 and the length of a two-byte escape.
func parseUnicodeEscape(b []byte) (r rune, size int) {
	if len(b) >= 6 && b[0] == '\\' && b[1] == 'u' {
		code, _ := strconv.ParseUint(string(b[2:6]), 16, 16) // An error yields 0, and the decoder rejects the line later.
		return rune(code), 6
	}
	return 0, min(2, len(b))
}
