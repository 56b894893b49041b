package objects

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"net/http"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// view is an object as one response presents it, after expiry and last-write-wins have been
// applied.
type view struct {
	key        ring.Key
	object     vclock.Object
	visible    []vclock.Sibling // empty if the object is missing, and one tombstone if it is deleted
	context    string           // the encoded context, or "" if the object is missing
	mergedETag string           // the quoted ETag of merged siblings or of a version, and otherwise ""
	receipt    quorum.Receipt
	expired    int         // the number of values that are hidden because they have expired
	expiredAt  vclock.Time // when the last of those values expired
	refreshAt  int64       // when an expiry can change the result of mergeSiblings, in Unix milliseconds, or 0
	typed      crdt.Value  // the joined value in a bucket with a data type; otherwise its type is None
	typedJSON  []byte      // the JSON members that show typed; see encodeTyped

	linearizable bool   // the key belongs to a consistent type, so it has a context even without a value
	version      string // the version of a linearizable key in decimal, or ""
}

// newView selects the siblings of o that a response shows. It hides expired values, and keeps only
// the winner if lastWriteWins is true.
func newView(key ring.Key, o vclock.Object, lastWriteWins bool, bind contextBinding, receipt quorum.Receipt) view {
	v := view{key: key, object: o, receipt: receipt}
	if !o.Missing() {
		v.context = bind.encode(o.Context())
	}
	o = v.hideExpired()
	v.visible = o.Siblings
	if lastWriteWins && len(o.Siblings) > 1 {
		winner, _ := o.Winner()
		// The expiry of a losing sibling does not modify the visible value.
		v.visible, v.expiredAt = []vclock.Sibling{winner}, 0
	} else if !lastWriteWins {
		v.visible = o.Shown()
	}
	return v
}

// exists reports whether the view has a live value.
func (v *view) exists() bool { return len(v.visible) > 0 && !v.visible[0].Deleted }

// isDeleted reports whether a view without a live value has a tombstone. A linearizable key does not
// distinguish a deleted value from a value that never existed.
func (v *view) isDeleted() bool { return v.context != "" && !v.linearizable }

// etag returns the quoted ETag of the single value, the merged value or the set of siblings. The
// prefix "set." keeps the last kind distinct from the ETag of any sibling.
func (v *view) etag() string {
	switch {
	case v.mergedETag != "":
		return v.mergedETag
	case len(v.visible) == 1:
		return quotedTag(&v.visible[0])
	}
	return `"set.` + strconv.FormatUint(v.siblingsDigest(), 16) + `"`
}

// siblingsDigest returns a hash that identifies the set of values. It also changes when a value
// expires, although the stored object does not.
func (v *view) siblingsDigest() uint64 { return v.object.Digest() + uint64(v.expired) }

// quotedTag returns the sibling's ETag, which is its vtag in quotes.
func quotedTag(s *vclock.Sibling) string { return `"` + s.Dot.Tag() + `"` }

// lastModified returns when a value was last written or expired, truncated to seconds as in an HTTP
// date.
func (v *view) lastModified() time.Time {
	t := v.expiredAt
	for i := range v.visible {
		t = max(t, v.visible[i].Time)
	}
	return t.Wall().Truncate(time.Second)
}

// writeValidators returns the attributes with which the conditional headers of a write are
// compared.
func (v *view) writeValidators() validators {
	if !v.exists() {
		return validators{context: v.context}
	}
	return validators{exists: true, etag: v.etag(), resolvedETags: v.resolvedTags(), modified: v.lastModified(), context: v.context}
}

// httpDate is a faster t.Format(http.TimeFormat), which would parse its layout for every response.
func httpDate(t time.Time) string {
	year, month, day := t.Date()
	if year < 0 || year > 9999 {
		return t.Format(http.TimeFormat)
	}
	hour, minute, second := t.Clock()
	b := []byte(http.TimeFormat) // Mon, 02 Jan 2006 15:04:05 GMT
	copy(b[0:3], t.Weekday().String())
	copy(b[8:11], month.String())
	for _, f := range [...]struct{ at, n int }{{5, day}, {12, year / 100}, {14, year % 100}, {17, hour}, {20, minute}, {23, second}} {
		b[f.at], b[f.at+1] = byte('0'+f.n/10), byte('0'+f.n%10)
	}
	return string(b)
}

// metaValue returns the value of the sibling's first metadata pair with this name, or "".
func metaValue(s *vclock.Sibling, name string) string {
	for i := range s.Meta {
		if s.Meta[i].Name == name {
			return s.Meta[i].Value
		}
	}
	return ""
}

// contentTypeOf returns the sibling's content type, which defaults to application/octet-stream.
func contentTypeOf(s *vclock.Sibling) string {
	return cmp.Or(s.ContentType, "application/octet-stream")
}

// sendNotFound responds with 404 for a missing or deleted object. For a deleted object it includes
// the context, with which a new write can replace the tombstone.
func sendNotFound(c *web.Context, v *view) {
	h := web.NewHeaders(c)
	h.SetReceipt(v.receipt)
	if v.context != "" {
		h.Set("X-Riak-Vclock", v.context)
	}
	if v.isDeleted() {
		h.Set("X-Riak-Deleted", "true")
	}
	c.Text(http.StatusNotFound, "not found\n")
}

// sendValue responds with the sibling s of v, its metadata and the given ETag. If mode leads to a
// compressed response, the ETag gets the gzip suffix. It returns an error only if the response
// budget is exhausted.
func (g *Group) sendValue(c *web.Context, status int, v *view, s *vclock.Sibling, etag string, mode gzipMode) *web.Error {
	if status != http.StatusNoContent {
		if e := reserveResponseMemory(c, v); e != nil {
			return e
		}
	}
	h := web.NewHeaders(c)
	c.Inert = web.IsInert(contentTypeOf(s))
	h.SetReceipt(v.receipt)
	h.Set("X-Riak-Vclock", v.context)
	h.Set("ETag", etag)
	h.Set("Last-Modified", httpDate(max(s.Time, v.expiredAt).Wall()))
	if s.Expiry != 0 {
		h.Set(web.ExpiresHeader, FormatExpiry(s.Expiry))
	}
	v.setRefreshHeader(c)
	h.Set("Content-Type", contentTypeOf(s))
	h.Set("Vary", "Accept-Encoding")
	h.Set("Link", linkHeader(v.key.Bucket, s, isLegacy(c)))
	header := c.Header()
	for _, p := range shownMetadata(s) {
		switch {
		case p.Name == metaCoding:
			h.Set("Content-Encoding", p.Value)
		case p.Name == metaLink:
		case strings.HasPrefix(p.Name, metaIndex) && len(header[p.Name]) > 0:
			h.Set(p.Name, header[p.Name][0]+", "+p.Value)
		case len(header[p.Name]) > 0:
			header[p.Name] = append(header[p.Name], p.Value)
		default:
			h.Set(p.Name, p.Value)
		}
	}
	g.sendValueBody(c, status, &h, etag, s.Value, mode)
	return nil
}

// sendSiblings responds with 300 and either all values of v or their vtags. It returns an error
// only if the response budget is exhausted.
func sendSiblings(c *web.Context, v *view, format siblingFormat) *web.Error {
	if format != asText {
		if e := reserveResponseMemory(c, v); e != nil {
			return e
		}
	}
	h := web.NewHeaders(c)
	h.SetReceipt(v.receipt)
	h.Set("X-Riak-Vclock", v.context)
	h.Set("ETag", v.etag())
	h.Set("Last-Modified", httpDate(v.lastModified()))
	v.setRefreshHeader(c)
	h.Set("Vary", "Accept, Accept-Encoding")
	if format == asText {
		b := []byte("Siblings:\n")
		for i := range v.visible {
			b = append(append(b, v.visible[i].Dot.Tag()...), '\n')
		}
		h.Set("Content-Type", "text/plain")
		c.Send(http.StatusMultipleChoices, b)
		return nil
	}
	boundary := newBoundary(v.visible, rand.Text)
	h.Set("Content-Type", "multipart/mixed; boundary="+boundary)
	c.Send(http.StatusMultipleChoices, multipartBody(v, boundary, isLegacy(c))...)
	return nil
}

// newBoundary returns a multipart boundary that occurs in none of the values, which are sent
// unescaped. random must return a different string on each call.
func newBoundary(shown []vclock.Sibling, random func() string) string {
	for {
		boundary := random()
		free := true
		for i := range shown {
			free = free && !bytes.Contains(shown[i].Value, []byte(boundary))
		}
		if free {
			return boundary
		}
	}
}

// multipartBody returns the siblings of v as the pieces of a multipart body, without copying the
// values. legacy selects the path form of the links.
func multipartBody(v *view, boundary string, legacy bool) [][]byte {
	pieces := make([][]byte, 0, 2*len(v.visible)+1)
	for i := range v.visible {
		s := &v.visible[i]
		b := append(make([]byte, 0, 256), "\r\n--"+boundary+"\r\n"...)
		b = appendField(b, "Content-Type", contentTypeOf(s))
		b = appendField(b, "Link", linkHeader(v.key.Bucket, s, legacy))
		b = appendField(b, "Etag", s.Dot.Tag())
		b = appendField(b, "Last-Modified", httpDate(s.Time.Wall()))
		if s.Expiry != 0 {
			b = appendField(b, web.ExpiresHeader, FormatExpiry(s.Expiry))
		}
		if s.Deleted {
			b = appendField(b, "X-Riak-Deleted", "true")
		}
		for _, p := range shownMetadata(s) {
			switch p.Name {
			case metaLink:
			case metaCoding:
				b = appendField(b, "Content-Encoding", p.Value)
			default:
				b = appendField(b, p.Name, p.Value)
			}
		}
		pieces = append(pieces, append(b, "\r\n"...), s.Value)
	}
	return append(pieces, []byte("\r\n--"+boundary+"--\r\n"))
}

// appendField appends one header line of a multipart part. It replaces line breaks in the value by
// spaces, because they would start a new header.
func appendField(b []byte, name, value string) []byte {
	b = append(append(b, name...), ": "...)
	for i := range len(value) {
		if c := value[i]; c == '\r' || c == '\n' {
			b = append(b, ' ')
		} else {
			b = append(b, c)
		}
	}
	return append(b, "\r\n"...)
}
