package client

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const ndjson = "application/x-ndjson"

// lineOverheadBytes is a generous estimate for the parts of a line other than its value.
const lineOverheadBytes = 1 << 10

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
	Update          json.RawMessage     `json:"update,omitempty"`
	IfMatch         string              `json:"if_match,omitempty"`
	IfNoneMatch     string              `json:"if_none_match,omitempty"`
}

// batchResultLine is the JSON form of one result in a batch response.
type batchResultLine struct {
	Key      string       `json:"key"`
	Status   int          `json:"status"`
	Code     string       `json:"code"`
	Error    string       `json:"error"`
	Context  string       `json:"context"`
	Receipt  string       `json:"receipt"`
	Deleted  bool         `json:"deleted"`
	ETag     string       `json:"etag"`
	Session  string       `json:"session"`
	Siblings []batchValue `json:"siblings"`
	Type     DataType     `json:"type"` // set if Value is the JSON of a data type
	Version  string       `json:"version"`
	Outcome  string       `json:"outcome"`
	Warning  string       `json:"warning"`
	Sketch   []byte       `json:"sketch"`
	batchValue
	RefreshAt time.Time `json:"refresh_at"`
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
	Value           batchBody           `json:"value"`
	Base64          []byte              `json:"base64"`
	JSON            json.RawMessage     `json:"json"` // replaces Value in a conflict, without the value's white space
}

// batchBody is the member "value" of a result. It is a string for a plain value, and any other JSON
// for a value of a data type.
type batchBody []byte

// UnmarshalJSONFrom stores the content of a string, and keeps other JSON as it is.
func (b *batchBody) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	data, err := dec.ReadValue()
	if err != nil {
		return err
	}

	switch data.Kind() {
	case 'n': // null
	case '"':
		// The decoder has checked the syntax, so an error only reports that invalid UTF-8 has become U+FFFD.
		*b, _ = jsontext.AppendUnquote(make([]byte, 0, len(data)), data)
	default:
		*b = bytes.Clone(data)
	}
	return nil
}

// encodeLine validates the operation, and returns it as one line of JSON.
func (op *BatchOp) encodeLine(requestID string, v1 bool) ([]byte, error) {
	l := batchLine{Op: op.Kind, Key: op.Key, Context: op.Context, RequestID: withoutDashes(requestID)}
	switch op.Kind {
	case BatchGet:
		if op.Context != "" || op.RequestID != "" {
			return nil, fmt.Errorf("a get must not have a context or a request id: %w", ErrBadRequest)
		}
	case BatchPut, BatchDelete, BatchUpdate:
		if !isRequestID(l.RequestID) {
			return nil, fmt.Errorf("the request id %q must be a UUID or 32 hexadecimal digits: %w", requestID, ErrBadRequest)
		}
		if err := checkHeaderValue("context", op.Context); err != nil {
			return nil, err
		}
	default:
		return nil, fmt.Errorf("unknown operation kind %q (use get, put, delete or update): %w", op.Kind, ErrBadRequest)
	}
	if op.Key == "" || !utf8.ValidString(op.Key) {
		return nil, fmt.Errorf("the key %q cannot be sent in a batch, because it is empty or not valid UTF-8: %w", op.Key, ErrBadRequest)
	}
	err := l.setConditions(op)
	switch {
	case err != nil:
	case op.Kind == BatchUpdate:
		err = l.setUpdate(op)
	case op.Update != nil:
		err = fmt.Errorf("a %s must not have an Update: %w", op.Kind, ErrBadRequest)
	case op.Kind == BatchPut:
		err = l.setValue(op.Value)
	}
	if v1 && op.Value.isUnset() {
		l.ContentType = ""
	}
	if err != nil {
		return nil, err
	}
	line, err := l.encode()
	if l.Value != nil && *l.Value != "" && len(line) > 2*len(*l.Value)+lineOverheadBytes {
		// Escaping has more than doubled the value, so the line could exceed the server's limit although the value does not.
		l.Value, l.Base64 = nil, op.Value.Body
		return l.encode()
	}
	return line, err
}

// encode returns the line as JSON.
func (l *batchLine) encode() ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b) // Encode appends the newline
	enc.SetEscapeHTML(false)
	if err := enc.Encode(l); err != nil {
		return nil, fmt.Errorf("encode the operation: %w: %w", ErrBadRequest, err)
	}
	return b.Bytes(), nil
}

// setUpdate copies the operation and the expiry time of an update into the line.
func (l *batchLine) setUpdate(op *BatchOp) error {
	if op.Value.Body != nil {
		return fmt.Errorf("an update must have its operation in Update, and no Value.Body: %w", ErrBadRequest)
	}
	header, err := Value{TTL: op.Value.TTL, ExpireAt: op.Value.ExpireAt}.requestHeader()
	if err != nil {
		return err
	}
	l.Expires = header.Get(headerExpires)
	l.Update, err = encodeOperation(op.Update, "")
	return err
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
	if fitsAsText(v.Body) {
		text := string(v.Body)
		l.Value = &text
	} else {
		l.Base64 = v.Body
	}
	return nil
}

// fillResult stores the outcome of an operation in r, which already has its key and request id.
func (a *batchResultLine) fillResult(r *BatchResult, resp *response, kind BatchKind) {
	if a.Type != "" {
		a.ContentType = "application/json"
	}
	r.Object, r.Err = a.toObject(resp, r.Key, kind)
	switch {
	case r.Err != nil && kind != BatchGet && a.toResponse(resp).isForgotten():
		isLinearizable := resp.linearizable || a.toResponse(resp).isLinearizable()
		r.Err = &IndeterminateError{RequestID: r.RequestID, Err: r.Err, Linearizable: isLinearizable, Forgotten: true}
	case r.Err != nil && kind == BatchUpdate && a.toResponse(resp).leavesUpdateUnknown():
		r.Err = &IndeterminateError{RequestID: r.RequestID, Err: r.Err}
	case r.Err != nil && kind != BatchGet && (a.Outcome != "" || resp.linearizable) && a.toResponse(resp).leavesWriteUnknown():
		r.Err = &IndeterminateError{RequestID: r.RequestID, Err: r.Err, Linearizable: true}
	case r.Err == nil && (kind == BatchUpdate || a.Type != ""):
		r.Typed = &TypedValue{
			Type: a.Type, JSON: json.RawMessage(a.Value), Context: a.Context, Sketch: a.Sketch, Expires: a.Expires,
			Receipt: r.Object.Receipt, RequestID: r.RequestID,
		}
	}
}

// toResponse returns a failure in the batch response resp as if it were a response of its own.
func (a *batchResultLine) toResponse(resp *response) *response {
	return &response{
		endpoint: resp.endpoint, status: a.Status, body: []byte(a.Error),
		header:        http.Header{"X-Cartwheel-Receipt": {a.Receipt}, headerVersion: {a.Version}, headerOutcome: {a.Outcome}, headerErrorCode: {a.Code}},
		maybeExecuted: resp.maybeExecuted,
	}
}

// toObject returns the object or the error that Get, Put or Delete would have returned for this
// operation.
func (a *batchResultLine) toObject(resp *response, key Key, kind BatchKind) (*Object, error) {
	obj := &Object{Context: a.Context, ETag: unquoteETag(a.ETag), Version: parseVersion(a.Version), Receipt: parseReceipt(a.Receipt)}
	obj.Receipt.Version, obj.RefreshAt = obj.Version, a.RefreshAt
	switch {
	case a.Status == http.StatusMultipleChoices || len(a.Siblings) > 0:
		obj.Siblings = true
		for i := range a.Siblings {
			obj.Values = append(obj.Values, a.Siblings[i].toValue())
		}
	case a.Status == http.StatusOK:
		obj.Values = []Value{a.batchValue.toValue()}
	case a.Status == http.StatusNoContent:
	case a.Status == http.StatusNotFound && kind == BatchDelete && a.Deleted && resp.maybeExecuted:
		// This is a success, because an earlier attempt whose response was lost may have deleted
		// the key.
	case a.Status == http.StatusNotFound && kind != BatchUpdate:
		return nil, &NotFoundError{Key: key, Deleted: a.Deleted, Context: a.Context, Receipt: obj.Receipt}
	default:
		return nil, a.toResponse(resp).statusError()
	}
	return obj, nil
}

// decodeDocument converts the successful response to a read with format=json. A data type has no raw value in that format.
func (r *response) decodeDocument(key Key) (*Object, error) {
	var doc batchResultLine
	if json.Unmarshal(r.body, &doc) != nil || doc.Receipt == "" || doc.Type != "" {
		return nil, fmt.Errorf("%w: the value of %v from %s may be truncated, because it has no Content-Length", ErrUnreachable, key, r.endpoint)
	}
	doc.VTag = unquoteETag(doc.ETag) // as for a raw value
	return doc.toObject(r, key, BatchGet)
}

// errInexactSiblings means that JSON could not carry all bytes of a key's siblings, as a multipart response on Riak's path can.
var errInexactSiblings = errors.New("client: the siblings are not exact")

// siblingsDocument returns the document in which a /v1 path reports siblings, or nil if the response is something else.
// After a write, that document has the status of a value, but no stored value can contain the context that covers it.
func (r *response) siblingsDocument(method string) *batchResultLine {
	mayHaveSiblings := r.status == http.StatusConflict || method == http.MethodPut && !r.isError()
	context := r.header.Get(headerContext)
	if !mayHaveSiblings || context == "" || !bytes.Contains(r.body, []byte(`"siblings"`)) {
		return nil
	}

	var doc batchResultLine
	if json.Unmarshal(r.body, &doc) != nil || doc.Context != context || len(doc.Siblings) == 0 {
		return nil
	}
	return &doc
}

// toSiblings converts the result of siblingsDocument.
func (a *batchResultLine) toSiblings(resp *response, key Key) (*Object, error) {
	if slices.ContainsFunc(a.Siblings, batchValue.mayBeInexact) {
		return nil, errInexactSiblings
	}
	return a.toObject(resp, key, BatchGet)
}

// mayBeInexact reports whether the value may have lost white space, or its metadata bytes that are not UTF-8.
func (b batchValue) mayBeInexact() bool {
	metadata := fmt.Sprint(b.ContentType, b.ContentEncoding, b.Link, b.Meta, b.Indexes)
	return b.JSON != nil || strings.ContainsRune(metadata, utf8.RuneError)
}

// toValue converts b to the form that Get returns.
func (b *batchValue) toValue() Value {
	v := Value{ContentType: b.ContentType, ContentEncoding: b.ContentEncoding, Meta: b.Meta, VTag: b.VTag, Body: b.Base64, Expires: b.Expires}
	if b.Value != nil {
		v.Body = b.Value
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

// fitsAsText reports whether a value can be sent as a JSON string. The server leaves room for a large value in base64, but
// escapes can make text six times as long.
func fitsAsText(body []byte) bool {
	if !utf8.Valid(body) {
		return false
	}
	if len(body) <= defaultValueLimit {
		return true
	}

	text, err := json.Marshal(string(body))
	return err == nil && len(text) <= base64.StdEncoding.EncodedLen(len(body))
}
