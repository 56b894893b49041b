// Package render encodes what a client sees of a key: as the JSON [Result] of batches, lists, queries and format=json, as the
// document of a data type, and as a multipart body. It also defines the form of links and other metadata.
package render

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"unicode/utf8"

	"cartwheel/internal/base/jsonsyntax"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// Result is the JSON result of one batch line. It is also the response document of format=json.
type Result struct {
	Key     string `json:"key,omitempty"` // "" if the line has no readable key
	Status  int    `json:"status"`        // the HTTP status that a single request would have
	Code    string `json:"code,omitempty"`
	Error   string `json:"error,omitempty"`
	Context string `json:"context,omitempty"`
	Receipt string `json:"receipt,omitempty"` // formatted as in the HTTP header
	Deleted bool   `json:"deleted,omitempty"` // with status 404: the key has a tombstone
	ETag    string `json:"etag,omitempty"`    // formatted as in the HTTP header, with quotes
	Version string `json:"version,omitempty"` // in a consistent type: as in the header X-Cartwheel-Version
	Outcome string `json:"outcome,omitempty"` // for a failed write in a consistent type: as in X-Cartwheel-Outcome
	Session string `json:"session,omitempty"` // for a batch line with a session: the next token
	Warning string `json:"warning,omitempty"` // for a batch line: as in the header X-Cartwheel-Warning
	// RefreshAt is when the expiry of a sibling can change the resolved value.
	RefreshAt string `json:"refresh_at,omitempty"`
	ResultValue
	Siblings []ResultValue `json:"siblings,omitempty"` // if the key has several values

	// ValueBytes is the memory that the values occupy. Hidden values count too, because all values share one buffer.
	ValueBytes int64 `json:"-"`

	streamed  [][]byte // replaces Value and Base64 for a large object; see WriteStreamed
	typedJSON []byte   // replaces Value for a data type; see appendTypedFields
}

// ResultValue is one value with its metadata. The value is in Value if it is valid UTF-8, and
// otherwise in Base64. Invalid UTF-8 in metadata becomes U+FFFD.
type ResultValue struct {
	VTag            string              `json:"vtag,omitempty"`          // empty for a value that was merged from siblings
	LastModified    string              `json:"last_modified,omitempty"` // formatted as in the HTTP header
	Expires         string              `json:"expires,omitempty"`
	ContentType     string              `json:"content_type,omitempty"`
	ContentEncoding string              `json:"content_encoding,omitempty"`
	Link            string              `json:"link,omitempty"`
	Meta            map[string]string   `json:"meta,omitempty"`
	Indexes         map[string][]string `json:"indexes,omitempty"`
	Value           *string             `json:"value,omitempty"`
	Base64          []byte              `json:"base64,omitempty"`
	JSON            json.RawMessage     `json:"json,omitempty"` // replaces Value; see Options.InlineJSON

	isInline bool // the value belongs in the field "json", even if it is streamed
}

// ErrorResult returns e as the result of a line.
func (o Options) ErrorResult(key string, e *web.Error) Result {
	return Result{Key: key, Status: e.Status, Code: e.StableCode(), Error: e.Message(o.V1)}
}

// SetReceipt sets the receipt, unless the request failed before it reached the replicas.
func (r *Result) SetReceipt(receipt quorum.Receipt, notes string) {
	if receipt.N > 0 {
		r.Receipt = web.FormatReceipt(receipt) + notes
	}
}

// Options selects the form of the values in a result.
type Options struct {
	IncludeSketch bool // adds the sketch of an hll
	InlineJSON    bool // shows a JSON value as itself instead of as a string
	V1            bool // errors have plain messages, and siblings are a conflict with the status 409
}

// conflictAdvice tells the client how to resolve a conflict.
const conflictAdvice = "Concurrent writes have left several values; choose or merge them, " +
	"and PUT the result with this context in the header X-Cartwheel-Context. " +
	"To get only the latest value, add ?resolve=lww to the read, or set the bucket property resolve to lww. " +
	"The nodes' clocks then decide, and the next write discards the other values. " +
	"A PUT with ?returnbody=true returns the context for your next write, which saves a read."

// AcceptConflict turns a conflict into a success with several values, and leaves any other result unchanged.
func (r *Result) AcceptConflict() {
	if r.Status == http.StatusConflict {
		r.Status, r.Code, r.Error, r.Warning = http.StatusOK, "", "", r.Error
	}
}

// NewResult returns the result of a read: 200 with a value, 300 with siblings (409 with o.V1), or 404.
func NewResult(v *keyops.View, notes string, o Options) Result {
	r := Result{Key: v.Key.Key, Status: http.StatusOK, Context: v.Context, Version: v.Version, ValueBytes: v.Object.ValueBytes()}
	r.SetReceipt(v.Receipt, notes)
	r.RefreshAt = keyops.FormatExpiry(v.RefreshAt)
	switch {
	case !v.Exists():
		r.Status, r.Code, r.Error, r.Deleted = http.StatusNotFound, "not_found", "not found", v.IsDeleted()
	case v.Typed.Type != crdt.None:
		r.ETag = v.ETag()
		r.typedJSON = appendTypedFields(nil, v.Typed, o.IncludeSketch)
		r.ValueBytes += int64(len(r.typedJSON))
		r.LastModified, r.Expires = HTTPDate(v.LastModified()), keyops.FormatExpiry(v.Typed.Expiry)
	case len(v.Visible) == 1:
		r.ETag, r.ResultValue = v.ETag(), r.convertSibling(&v.Visible[0], o)
		if v.MergedETag != "" {
			r.VTag = ""
		}
	default:
		r.Status, r.ETag = http.StatusMultipleChoices, v.ETag()
		if o.V1 {
			r.Status, r.Code, r.Error = http.StatusConflict, "conflict", conflictAdvice
		}
		for i := range v.Visible {
			r.Siblings = append(r.Siblings, r.convertSibling(&v.Visible[i], o))
		}
	}
	return r
}

// convertSibling returns a sibling in the form of a result. If the object is large, it appends the
// value to r.streamed instead of including it.
func (r *Result) convertSibling(s *vclock.Sibling, o Options) ResultValue {
	v := siblingMetadata(s)
	v.isInline = o.InlineJSON && keyops.IsJSONType(v.ContentType) && utf8.Valid(s.Value) && jsonsyntax.IsValid(s.Value)
	switch {
	case r.ValueBytes > streamPieceBytes:
		r.streamed = append(r.streamed, s.Value)
	case v.isInline:
		v.JSON = s.Value
	case utf8.Valid(s.Value):
		v.Value = new(string(s.Value))
	default:
		v.Base64 = s.Value
	}
	return v
}

// siblingMetadata returns a ResultValue with everything except the value itself.
func siblingMetadata(s *vclock.Sibling) ResultValue {
	r := ResultValue{VTag: s.Dot.Tag(), LastModified: HTTPDate(s.Time.Wall()), Expires: keyops.FormatExpiry(s.Expiry), ContentType: ContentTypeOf(s)}
	for _, p := range ShownMetadata(s) {
		name, user := strings.CutPrefix(p.Name, keyops.MetaUser)
		field, index := strings.CutPrefix(p.Name, keyops.MetaIndex)
		switch {
		case p.Name == keyops.MetaCoding:
			r.ContentEncoding = p.Value
		case p.Name == keyops.MetaLink:
			r.Link = p.Value
		case user:
			if r.Meta == nil {
				r.Meta = map[string]string{}
			}
			if before, ok := r.Meta[name]; ok {
				p.Value = before + ", " + p.Value
			}
			r.Meta[name] = p.Value
		case index:
			if r.Indexes == nil {
				r.Indexes = map[string][]string{}
			}
			r.Indexes[field] = append(r.Indexes[field], p.Value)
		}
	}
	return r
}

// Exists reports whether the result of a read has a value or siblings.
func (r *Result) Exists() bool {
	return r.Status == http.StatusOK || r.Siblings != nil
}

// OmitValues removes the values from the result, and keeps their metadata.
func (r *Result) OmitValues() {
	r.Value, r.Base64, r.streamed = nil, nil, nil
	for i := range r.Siblings {
		r.Siblings[i].Value, r.Siblings[i].Base64 = nil, nil
	}
}

// appendTypedFields appends the JSON members "type" and "value", and "sketch" if it is wanted and the type has one.
func appendTypedFields(dst []byte, value crdt.Value, includeSketch bool) []byte {
	dst = append(append(append(dst, `"type":"`...), value.Type.String()...), `","value":`...)
	dst = value.AppendJSON(dst)
	if includeSketch && value.Type == crdt.HLL {
		dst = append(base64.StdEncoding.AppendEncode(append(dst, `,"sketch":"`...), value.Sketch()), '"')
	}
	return dst
}

// TypedDocument returns the response body of .../datatypes for a value that exists. It omits an empty context.
func TypedDocument(value crdt.Value, context string, includeSketch bool) []byte {
	b := appendTypedFields(append(make([]byte, 0, 64), '{'), value, includeSketch)
	if context != "" {
		b = append(append(append(b, `,"context":"`...), context...), '"')
	}
	return append(b, "}\n"...)
}
