package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"
)

const ndjson = "application/x-ndjson"

// batchLine is the JSON form of one operation in a batch request.
type batchLine struct {
	Op              BatchKind           `json:"op"`
	Key             string              `json:"key"`
	Value           *string             `json:"value,omitempty"`
	Base64          []byte              `json:"base64,omitempty"`
	ContentType     string              `json:"content_type,omitempty"`
	ContentEncoding string              `json:"content_encoding,omitempty"`
	Expires         string              `json:"expires,omitempty"`
	Context         string              `json:"context,omitempty"`
	RequestID       string              `json:"request_id,omitempty"`
	Link            string              `json:"link,omitempty"`
	Meta            map[string]string   `json:"meta,omitempty"`
	Indexes         map[string][]string `json:"indexes,omitempty"`
}

// batchResultLine is the JSON form of one result in a batch response.
type batchResultLine struct {
	Key      string       `json:"key"`
	Status   int          `json:"status"`
	Error    string       `json:"error"`
	Context  string       `json:"context"`
	Receipt  string       `json:"receipt"`
	Deleted  bool         `json:"deleted"`
	ETag     string       `json:"etag"`
	Siblings []batchValue `json:"siblings"`
	batchValue
}

// batchValue is one value in a batchResultLine. The body is in Value if it is valid UTF-8, and in
// Base64 otherwise.
type batchValue struct {
	VTag            string              `json:"vtag"`
	LastModified    string              `json:"last_modified"`
	Expires         time.Time           `json:"expires"`
	ContentType     string              `json:"content_type"`
	ContentEncoding string              `json:"content_encoding"`
	Link            string              `json:"link"`
	Meta            map[string]string   `json:"meta"`
	Indexes         map[string][]string `json:"indexes"`
	Value           *string             `json:"value"`
	Base64          []byte              `json:"base64"`
}

// encodeLine validates the operation, and returns it as one line of JSON.
func (op *BatchOp) encodeLine(requestID string) ([]byte, error) {
	l := batchLine{Op: op.Kind, Key: op.Key, Context: op.Context, RequestID: requestID}
	switch op.Kind {
	case BatchGet:
		if op.Context != "" || op.RequestID != "" {
			return nil, fmt.Errorf("a get must not have a context or a request id: %w", ErrBadRequest)
		}
	case BatchPut, BatchDelete:
		if !isRequestID(requestID) {
			return nil, fmt.Errorf("the request id %q must be 32 hexadecimal digits: %w", requestID, ErrBadRequest)
		}
		if err := checkHeaderValue("context", op.Context); err != nil {
			return nil, err
		}
	default:
		return nil, fmt.Errorf("unknown operation kind %q (use get, put or delete): %w", op.Kind, ErrBadRequest)
	}
	if op.Key == "" || !utf8.ValidString(op.Key) {
		return nil, fmt.Errorf("the key %q cannot be sent in a batch, because it is empty or not valid UTF-8: %w", op.Key, ErrBadRequest)
	}
	if op.Kind == BatchPut {
		if err := l.setValue(op.Value); err != nil {
			return nil, err
		}
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b) // Encode appends the newline
	enc.SetEscapeHTML(false)
	if err := enc.Encode(l); err != nil {
		return nil, fmt.Errorf("encode the operation: %w: %w", ErrBadRequest, err)
	}
	return b.Bytes(), nil
}

// setValue copies v into the line. It validates v as Put does, and also rejects metadata that JSON
// cannot carry unchanged.
func (l *batchLine) setValue(v Value) error {
	header, err := v.requestHeader()
	if err != nil {
		return err
	}
	l.ContentType, l.ContentEncoding, l.Meta = header.Get("Content-Type"), v.ContentEncoding, v.Meta
	l.Expires = header.Get(headerExpires)
	for name, values := range header {
		for _, value := range values {
			if !utf8.ValidString(value) {
				return fmt.Errorf("the value %q of header %s cannot be sent in a batch, "+
					"because it is not valid UTF-8: %w", value, name, ErrBadRequest)
			}
		}
	}
	for name, values := range v.Extra {
		field, index := strings.CutPrefix(http.CanonicalHeaderKey(name), indexPrefix)
		switch {
		case index:
			if l.Indexes == nil {
				l.Indexes = map[string][]string{}
			}
			l.Indexes[strings.ToLower(field)] = values
		case http.CanonicalHeaderKey(name) == "Link":
			l.Link = strings.Join(values, ", ")
		default:
			return fmt.Errorf("the header %s cannot be sent in a batch: %w", name, ErrBadRequest)
		}
	}
	if utf8.Valid(v.Body) && !doublesWhenEscaped(v.Body) {
		text := string(v.Body)
		l.Value = &text
	} else {
		l.Base64 = v.Body
	}
	return nil
}

// doublesWhenEscaped reports whether JSON escaping could more than double the length of text. Such
// a value is sent as base64, because its line could otherwise exceed the server's limit although
// the value itself does not.
func doublesWhenEscaped(text []byte) bool {
	growth := 0
	for _, c := range text {
		switch {
		case c == '"' || c == '\\':
			growth++
		case c == 0xe2: // the first byte of U+2028 and U+2029, which encoding/json escapes
			growth += 3
		case c < ' ':
			growth += 5
		}
	}
	return growth > len(text)
}

// toObject returns the object or the error that Get, Put or Delete would have returned for this
// operation.
func (a *batchResultLine) toObject(resp *response, key Key, kind BatchKind) (*Object, error) {
	obj := &Object{Context: a.Context, ETag: unquoteETag(a.ETag), Receipt: parseReceipt(a.Receipt)}
	switch {
	case a.Status == http.StatusOK:
		obj.Values = []Value{a.batchValue.toValue()}
	case a.Status == http.StatusMultipleChoices:
		obj.Siblings = true
		for i := range a.Siblings {
			obj.Values = append(obj.Values, a.Siblings[i].toValue())
		}
	case a.Status == http.StatusNoContent:
	case a.Status == http.StatusNotFound && kind == BatchDelete && a.Deleted && resp.maybeExecuted:
		// This is a success, because an earlier attempt whose response was lost may have deleted
		// the key.
	case a.Status == http.StatusNotFound:
		return nil, &NotFoundError{Key: key, Deleted: a.Deleted, Context: a.Context, Receipt: obj.Receipt}
	default:
		one := response{endpoint: resp.endpoint, status: a.Status, body: []byte(a.Error), header: http.Header{"X-Cartwheel-Receipt": {a.Receipt}}}
		return nil, one.statusError()
	}
	return obj, nil
}

// toValue converts b to the form that Get returns.
func (b *batchValue) toValue() Value {
	v := Value{ContentType: b.ContentType, ContentEncoding: b.ContentEncoding, Meta: b.Meta, VTag: b.VTag, Body: b.Base64, Expires: b.Expires}
	if b.Value != nil {
		v.Body = []byte(*b.Value)
	} else if v.Body == nil {
		v.Body = []byte{}
	}
	if t, err := http.ParseTime(b.LastModified); err == nil {
		v.LastModified = t
	}
	for field, values := range b.Indexes {
		v.addExtra(http.CanonicalHeaderKey(indexPrefix+field), values)
	}
	if b.Link != "" {
		v.addExtra("Link", storedLinks([]string{b.Link}))
	}
	return v
}
