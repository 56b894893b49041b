package objects

import (
	"encoding/base64"
	"strconv"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// This file shows the values of data types in responses.

// view returns an object as the routes for plain objects show it. The states of a data type are joined into one value.
// If the object also has a value of another type, the view has all siblings as they are stored.
func (o *objectRequest) view(object vclock.Object, lastWriteWins bool, receipt quorum.Receipt) view {
	v := newView(o.key, object, lastWriteWins, o.bind, receipt)
	switch {
	case o.dataType != crdt.None:
		if value, err := crdt.Read(o.dataType, object, time.Now()); err == nil {
			v.showJoined(value)
			v.typed = value
		}
	case len(object.Siblings) > 1 && crdt.HasSeveralStates(crdt.Counter, object):
		if value, err := crdt.Read(crdt.Counter, object, time.Now()); err == nil && value.Exists() {
			v.showJoined(value)
			v.visible[0].Value = value.Encode()
		}
	}
	return v
}

// showJoined replaces the view's siblings by a single one that stands for their join. It leaves that sibling's value
// empty, because most responses do not need the encoded state.
func (v *view) showJoined(value crdt.Value) {
	if !value.Exists() {
		v.visible = nil
		return
	}
	joined := vclock.Sibling{ContentType: value.Type.ContentType(), Expiry: value.Expiry}
	for i := range v.object.Siblings {
		if s := &v.object.Siblings[i]; s.Time >= joined.Time {
			joined.Dot, joined.Time = s.Dot, s.Time
		}
	}
	// An expired sibling has not changed the value, because a later operation has extended its life or started again.
	v.visible, v.expired, v.expiredAt = []vclock.Sibling{joined}, 0, 0
	if len(v.object.Siblings) > 1 {
		v.mergedETag = `"joined.` + strconv.FormatUint(v.siblingsDigest(), 16) + `"`
	}
}

// encodeTyped encodes the view's value for the response, as JSON or as an opaque state. It does nothing unless the
// view has a value from a bucket with a data type.
func (v *view) encodeTyped(asJSON, includeSketch bool) {
	switch {
	case v.typed.Type == crdt.None || !v.exists():
	case asJSON:
		v.typedJSON = appendTypedFields(nil, v.typed, includeSketch)
	default:
		v.visible[0].Value = v.typed.Encode()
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

// typedDocument returns the response body of .../datatypes for a value that exists.
func typedDocument(o *objectRequest, value crdt.Value, object vclock.Object) []byte {
	b := appendTypedFields(append(make([]byte, 0, 64), '{'), value, o.params.includeSketch)
	if value.Type.HasContext() && !o.params.omitContext {
		b = append(append(append(b, `,"context":"`...), o.bind.encode(object.Clock.Unmarked())...), '"')
	}
	return append(b, "}\n"...)
}

// sendTypedValue responds with body, which shows the value. It returns an error only if the response
// budget is exhausted.
func sendTypedValue(c *web.Context, status int, contentType string, body []byte, value crdt.Value, receipt quorum.Receipt) *web.Error {
	if e := reserveResponseBytes(c, int64(len(body))); e != nil {
		return e
	}
	h := web.NewHeaders(c)
	c.Inert = web.IsInert(contentType)
	h.SetReceipt(receipt)
	h.Set("Content-Type", contentType)
	if value.Expiry != 0 {
		h.Set(web.ExpiresHeader, FormatExpiry(value.Expiry))
	}
	c.Send(status, body)
	return nil
}

// sendWithoutValue responds to an acknowledged update with only the receipt.
func sendWithoutValue(c *web.Context, status int, receipt quorum.Receipt) {
	h := web.NewHeaders(c)
	h.SetReceipt(receipt)
	h.Set("Content-Type", "text/plain")
	c.Send(status)
}
