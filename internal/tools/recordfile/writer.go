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

// Writer writes records as JSON lines, so that Reader returns equal ones. It is not safe for concurrent
// use.
type Writer struct {
	to  io.Writer
	buf bytes.Buffer
}

// NewWriter returns a writer to w, which gets each line in one call and should be buffered.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

// line is a record with one value, or with siblings.
type line struct {
	Key       string `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
	Context   string `json:"context,omitempty"`
	*lineValue
	Siblings []*lineValue `json:"siblings,omitempty"`
}

type lineValue struct {
	Value           any               `json:"value,omitempty"` // a string, or JSON as it is
	ValueBase64     *[]byte           `json:"value_base64,omitempty"`
	ContentType     string            `json:"content_type,omitempty"`
	ContentEncoding string            `json:"content_encoding,omitempty"`
	Expires         time.Time         `json:"expires,omitzero"`
	Meta            map[string]string `json:"meta,omitempty"`
	Headers         http.Header       `json:"headers,omitempty"`
}

// Write writes one record. One that JSON would alter is an [*Error], and nothing is written.
func (w *Writer) Write(r Record) error {
	l := line{Context: r.Context}
	if utf8.ValidString(r.Key) {
		l.Key = r.Key
	} else {
		l.KeyBase64 = []byte(r.Key)
	}
	for _, v := range r.Values {
		one, err := newLineValue(v)
		if err != nil {
			return &Error{Key: r.Key, Reason: err.Error()}
		}
		l.Siblings = append(l.Siblings, one)
	}
	if len(l.Siblings) == 1 {
		l.lineValue, l.Siblings = l.Siblings[0], nil
	}
	w.buf.Reset()
	enc := json.NewEncoder(&w.buf) // ends the line
	enc.SetEscapeHTML(false)
	if err := enc.Encode(l); err != nil {
		return fmt.Errorf("encode the record: %w", err)
	}
	_, err := w.to.Write(w.buf.Bytes())
	return err
}

// newLineValue chooses the form that people can read best and that gives the same bytes.
func newLineValue(v client.Value) (*lineValue, error) {
	l := &lineValue{ContentType: v.ContentType, ContentEncoding: v.ContentEncoding, Meta: v.Meta, Headers: v.Extra}
	l.Expires = cmp.Or(v.Expires, v.ExpireAt) // from a node, or from a file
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
	guess := BinaryType
	switch {
	case v.ContentType == JSONType && compactJSON(v.Body):
		l.Value, guess = json.RawMessage(v.Body), JSONType
	case utf8.Valid(v.Body) && !muchEscaped(v.Body):
		l.Value, guess = string(v.Body), TextType
	default:
		l.ValueBase64 = &v.Body
	}
	if l.ContentType == guess {
		l.ContentType = ""
	}
	return l, nil
}

// compactJSON reports whether a body is JSON, other than a string, that stays as it is within a line.
func compactJSON(body []byte) bool {
	if len(body) == 0 || body[0] == '"' || !utf8.Valid(body) {
		return false
	}
	var b bytes.Buffer
	return json.Compact(&b, body) == nil && bytes.Equal(b.Bytes(), body)
}

// muchEscaped reports whether a text has so many control characters that base64 is shorter.
func muchEscaped(text []byte) bool {
	n := 0
	for _, c := range text {
		if c < ' ' && c != '\n' && c != '\t' && c != '\r' {
			n++
		}
	}
	return n > len(text)/8
}
