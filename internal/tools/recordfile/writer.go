package recordfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"net/http"
	"time"
	"unicode/utf8"

	"cartwheel/client"
	"cartwheel/internal/base/jsonsyntax"
)

// Writer writes records as JSON lines, from which a Reader returns equal records. It is not safe
// for concurrent use.
type Writer struct {
	out io.Writer
	buf []byte // reused for each line
}

// NewWriter returns a Writer that writes each line to w in one call, so w should be buffered.
func NewWriter(w io.Writer) *Writer { return &Writer{out: w} }

// jsonAttributes holds the fields that follow the body and the content type of a value.
type jsonAttributes struct {
	ContentEncoding string            `json:"content_encoding,omitempty"`
	Expires         time.Time         `json:"expires,omitzero"`
	Meta            map[string]string `json:"meta,omitempty"`
	Headers         http.Header       `json:"headers,omitempty"`
}

// Write writes one record. If JSON cannot represent the record exactly, Write returns an [*Error]
// and writes nothing.
func (w *Writer) Write(r Record) error {
	for _, v := range r.Values {
		if err := checkMetadata(v); err != nil {
			return &Error{Key: r.Key, Reason: err.Error()}
		}
	}
	line := objectBuilder{w.buf[:0]}
	err := line.addRecord(r, false)
	if err == nil && len(line.text)+len("}\n") > MaxRecordBytes { // Escaped text can be much longer than base64.
		line.text = line.text[:0]
		err = line.addRecord(r, true)
	}
	if err != nil {
		return fmt.Errorf("encode the record: %w", err)
	}
	w.buf = append(line.text, "}\n"...)
	_, err = w.out.Write(w.buf)
	return err
}

// addRecord appends the fields of a record. A record has a value of a data type, one plain value, or siblings.
func (o *objectBuilder) addRecord(r Record, asBase64 bool) error {
	if utf8.ValidString(r.Key) {
		o.addString("key", r.Key)
	} else {
		o.addBase64("key_base64", []byte(r.Key))
	}
	if v := r.Typed; v != nil {
		return o.addFieldsOf(jsonTypedRecord{v.Type, v.JSON, v.Sketch, v.Expires})
	}
	if r.Context != "" {
		o.addString("context", r.Context)
	}
	if len(r.Values) == 1 {
		return o.addValue(r.Values[0], asBase64)
	}
	var siblings [][]byte
	for _, v := range r.Values {
		var sibling objectBuilder
		if err := sibling.addValue(v, asBase64); err != nil {
			return err
		}
		siblings = append(siblings, sibling.build().Body)
	}
	o.addRaw("siblings", fmt.Appendf(nil, "[%s]", bytes.Join(siblings, []byte(","))))
	return nil
}

// addFieldsOf appends the fields of a struct to an object that already has a field.
func (o *objectBuilder) addFieldsOf(v any) error {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err
	}
	if fields := b.Bytes()[len("{") : b.Len()-len("}\n")]; len(fields) > 0 {
		o.text = append(append(o.text, ','), fields...)
	}
	return nil
}

// checkMetadata returns an error if JSON cannot represent the metadata or the headers of v.
func checkMetadata(v client.Value) error {
	for name, value := range v.Meta {
		if !utf8.ValidString(value) {
			return fmt.Errorf("the metadata %q is not valid UTF-8 and cannot be exported as JSON; "+
				"rewrite the object with UTF-8 metadata", name)
		}
	}
	for name, values := range v.Extra {
		if err := checkHeader(name, values...); err != nil {
			return err
		}
	}
	return checkHeader("Content-Encoding", v.ContentEncoding)
}

func checkHeader(name string, values ...string) error {
	for _, value := range values {
		if !utf8.ValidString(value) {
			return fmt.Errorf("the header %s is not valid UTF-8 and cannot be exported as JSON; "+
				"rewrite the object with UTF-8 headers", name)
		}
	}
	return nil
}

// addValue appends the fields of a value. It chooses the most readable form that preserves the bytes of the body: inline
// JSON, a string, or base64. The body does not pass through encoding/json, which would parse inline JSON again.
func (o *objectBuilder) addValue(v client.Value, asBase64 bool) error {
	defaultType := BinaryType
	switch {
	case v.ContentType == JSONType && isCompactJSON(v.Body) && fitsDepthOfRecord(v.Body):
		defaultType = JSONType
		o.addRaw("value", v.Body)
	case !asBase64 && utf8.Valid(v.Body) && !hasManyControlBytes(v.Body):
		defaultType = TextType
		o.addText("value", v.Body)
	default:
		o.addBase64("value_base64", v.Body)
	}
	if v.ContentType != defaultType && v.ContentType != "" {
		o.addString("content_type", v.ContentType)
	}

	attributes := jsonAttributes{ContentEncoding: v.ContentEncoding, Meta: v.Meta, Headers: v.Extra}
	attributes.Expires = cmp.Or(v.Expires, v.ExpireAt) // a node sets Expires, and a Reader sets ExpireAt
	if attributes.ContentEncoding == "" && attributes.Expires.IsZero() && len(attributes.Meta)+len(attributes.Headers) == 0 {
		return nil // Most values have none, and encoding/json would take a third of the time of the whole line.
	}
	return o.addFieldsOf(attributes)
}

// isCompactJSON reports whether body is compact JSON other than a string, so that it can be
// embedded in a line unchanged.
func isCompactJSON(body []byte) bool {
	if len(body) == 0 || body[0] == '"' || !utf8.Valid(body) {
		return false
	}
	compact, err := jsontext.AppendFormat(nil, body, lenientJSON...)
	return err == nil && bytes.Equal(compact, body)
}

// fitsDepthOfRecord reports whether a Reader accepts the nesting of valid JSON even as the value of a sibling, which
// is three levels deep in its line.
func fitsDepthOfRecord(body []byte) bool {
	return !jsonsyntax.IsDeeperThan(body, jsonsyntax.MaxDepth-3)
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
