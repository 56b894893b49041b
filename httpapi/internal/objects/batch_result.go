package objects

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// Result is the JSON result of one batch line. It is also the response document of format=json.
type Result struct {
	Key     string `json:"key,omitempty"` // "" if the line has no readable key
	Status  int    `json:"status"`        // the HTTP status that a single request would have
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
	Siblings []ResultValue `json:"siblings,omitempty"` // with status 300

	reserved   int64    // bytes reserved from the response budget
	valueBytes int64    // the size of all values of the object
	streamed   [][]byte // replaces Value and Base64 for a large object; see writeStreamed
	typedJSON  []byte   // replaces Value for a data type; see appendTypedFields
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
}

// encode returns the result as one line of JSON. A result with streamed values needs writeStreamed
// instead.
func (b *Result) encode() []byte {
	line := jsonLine(b)
	if b.typedJSON == nil {
		return line
	}
	return slices.Concat(line[:len(line)-len("}\n")], []byte(","), b.typedJSON, []byte("}\n"))
}

// jsonLine encodes v as one line of JSON without HTML escaping. It panics if v cannot be encoded.
func jsonLine(v any) []byte {
	var line bytes.Buffer
	enc := json.NewEncoder(&line)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic("httpapi: encode a line of a batch: " + err.Error())
	}
	return line.Bytes()
}

// errorResult returns e as the result of a line.
func errorResult(key string, e *web.Error) Result {
	return Result{Key: key, Status: e.Status, Error: strings.TrimSuffix(e.Text, "\n")}
}

// setReceipt sets the receipt, unless the request failed before it reached the replicas.
func (b *Result) setReceipt(r quorum.Receipt, notes string) {
	if r.N > 0 {
		b.Receipt = web.FormatReceipt(r) + notes
	}
}

// resultFromView returns the result of a read: 200 with a value, 300 with siblings, or 404.
func resultFromView(v *view, notes string) Result {
	b := Result{Key: v.key.Key, Status: http.StatusOK, Context: v.context, Version: v.version, valueBytes: v.valueBytes()}
	b.setReceipt(v.receipt, notes)
	b.RefreshAt = FormatExpiry(v.refreshAt)
	switch {
	case !v.exists():
		b.Status, b.Error, b.Deleted = http.StatusNotFound, "not found", v.isDeleted()
	case v.typedJSON != nil:
		b.ETag, b.typedJSON = v.etag(), v.typedJSON
		b.LastModified, b.Expires = httpDate(v.lastModified()), FormatExpiry(v.typed.Expiry)
	case len(v.visible) == 1:
		b.ETag, b.ResultValue = v.etag(), b.convertSibling(&v.visible[0])
		if v.mergedETag != "" {
			b.VTag = ""
		}
	default:
		b.Status, b.ETag = http.StatusMultipleChoices, v.etag()
		for i := range v.visible {
			b.Siblings = append(b.Siblings, b.convertSibling(&v.visible[i]))
		}
	}
	return b
}

// convertSibling returns a sibling in the form of a result. If the object is large, it appends the
// value to b.streamed instead of including it.
func (b *Result) convertSibling(s *vclock.Sibling) ResultValue {
	v := siblingMetadata(s)
	switch {
	case b.valueBytes > streamPieceBytes:
		b.streamed = append(b.streamed, s.Value)
	case utf8.Valid(s.Value):
		v.Value = new(string(s.Value))
	default:
		v.Base64 = s.Value
	}
	return v
}

// siblingMetadata returns a ResultValue with everything except the value itself.
func siblingMetadata(s *vclock.Sibling) ResultValue {
	b := ResultValue{VTag: s.Dot.Tag(), LastModified: httpDate(s.Time.Wall()), Expires: FormatExpiry(s.Expiry), ContentType: contentTypeOf(s)}
	for _, p := range shownMetadata(s) {
		name, user := strings.CutPrefix(p.Name, metaUser)
		field, index := strings.CutPrefix(p.Name, metaIndex)
		switch {
		case p.Name == metaCoding:
			b.ContentEncoding = p.Value
		case p.Name == metaLink:
			b.Link = p.Value
		case user:
			if b.Meta == nil {
				b.Meta = map[string]string{}
			}
			if before, ok := b.Meta[name]; ok {
				p.Value = before + ", " + p.Value
			}
			b.Meta[name] = p.Value
		case index:
			if b.Indexes == nil {
				b.Indexes = map[string][]string{}
			}
			b.Indexes[field] = append(b.Indexes[field], p.Value)
		}
	}
	return b
}

// contextAfterPut returns the context for the client's next write, given the object that resulted
// from the put with this request id. It returns "" unless the put's value is the only sibling,
// because the context would otherwise overwrite values that the client has not seen.
func contextAfterPut(o vclock.Object, id vclock.RequestID, bind contextBinding) string {
	if len(o.Siblings) != 1 || o.Siblings[0].RequestID != id || o.Siblings[0].Deleted {
		return ""
	}
	return bind.encode(o.Context())
}
