package recordfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
	"unicode/utf8"

	"cartwheel/client"
)

// Writer writes records as JSON lines, from which a Reader returns equal records. It is not safe
// for concurrent use.
type Writer struct {
	out io.Writer
	buf bytes.Buffer
}

// NewWriter returns a Writer that writes each line to w in one call, so w should be buffered.
func NewWriter(w io.Writer) *Writer { return &Writer{out: w} }

// jsonRecord is the JSON form of a record. It has either one embedded value or Siblings.
type jsonRecord struct {
	Key       string `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
	Context   string `json:"context,omitempty"`
	*jsonValue
	Siblings []*jsonValue `json:"siblings,omitempty"`
}

type jsonValue struct {
	Value           any               `json:"value,omitempty"` // a string or a json.RawMessage
	ValueBase64     *[]byte           `json:"value_base64,omitempty"`
	ContentType     string            `json:"content_type,omitempty"`
	ContentEncoding string            `json:"content_encoding,omitempty"`
	Expires         time.Time         `json:"expires,omitzero"`
	Meta            map[string]string `json:"meta,omitempty"`
	Headers         http.Header       `json:"headers,omitempty"`
}

// Write writes one record. If JSON cannot represent the record exactly, Write returns an [*Error]
// and writes nothing.
func (w *Writer) Write(r Record) error {
	l := jsonRecord{Context: r.Context}
	if utf8.ValidString(r.Key) {
		l.Key = r.Key
	} else {
		l.KeyBase64 = []byte(r.Key)
	}
	if v := r.Typed; v != nil {
		return w.writeLine(jsonTypedRecord{l.Key, l.KeyBase64, v.Type, v.JSON, v.Sketch, v.Expires})
	}
	for _, v := range r.Values {
		one, err := newJSONValue(v)
		if err != nil {
			return &Error{Key: r.Key, Reason: err.Error()}
		}
		l.Siblings = append(l.Siblings, one)
	}
	if len(l.Siblings) == 1 {
		l.jsonValue, l.Siblings = l.Siblings[0], nil
	}
	return w.writeLine(l)
}

func (w *Writer) writeLine(l any) error {
	w.buf.Reset()
	enc := json.NewEncoder(&w.buf) // Encode appends the newline
	enc.SetEscapeHTML(false)
	if err := enc.Encode(l); err != nil {
		return fmt.Errorf("encode the record: %w", err)
	}
	_, err := w.out.Write(w.buf.Bytes())
	return err
}

// newJSONValue chooses the most readable form of a value that preserves its bytes: inline JSON, a
// string, or base64.
func newJSONValue(v client.Value) (*jsonValue, error) {
	l := &jsonValue{ContentType: v.ContentType, ContentEncoding: v.ContentEncoding, Meta: v.Meta, Headers: v.Extra}
	l.Expires = cmp.Or(v.Expires, v.ExpireAt) // a node sets Expires, and a Reader sets ExpireAt
	for name, value := range v.Meta {
		if !utf8.ValidString(value) {
			return nil, fmt.Errorf("the metadata %q is not valid UTF-8 and cannot be exported as JSON; "+
				"rewrite the object with UTF-8 metadata", name)
		}
	}
	for name, values := range v.Extra {
		for _, value := range values {
			if !utf8.ValidString(value) {
				return nil, fmt.Errorf("the header %s is not valid UTF-8 and cannot be exported as JSON; "+
					"rewrite the object with UTF-8 headers", name)
			}
		}
	}
	defaultType := BinaryType
	switch {
	case v.ContentType == JSONType && isCompactJSON(v.Body):
		l.Value, defaultType = json.RawMessage(v.Body), JSONType
	case utf8.Valid(v.Body) && !hasManyControlBytes(v.Body):
		l.Value, defaultType = string(v.Body), TextType
	default:
		l.ValueBase64 = &v.Body
	}
	if l.ContentType == defaultType {
		l.ContentType = ""
	}
	return l, nil
}

// isCompactJSON reports whether body is compact JSON other than a string, so that it can be
// embedded in a line unchanged.
func isCompactJSON(body []byte) bool {
	if len(body) == 0 || body[0] == '"' || !utf8.Valid(body) {
		return false
	}
	var b bytes.Buffer
	return json.Compact(&b, body) == nil && bytes.Equal(b.Bytes(), body)
}

// hasManyControlBytes reports whether text has so many control characters that base64 is preferable
// to escaping them.
func hasManyControlBytes(text []byte) bool {
	n := 0
	for _, c := range text {
		if c < ' ' && c != '\n' && c != '\t' && c != '\r' {
			n++
		}
	}
	return n > len(text)/8
}
