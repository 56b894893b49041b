package objects

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"net/http"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// view is an object as one request sees it.
type view struct {
	key     ring.Key
	object  vclock.Object
	shown   []vclock.Sibling // one tombstone alone means deleted; none means missing
	context string           // "" if the object is missing
	tag     string           // of a value that was resolved, quoted; else ""
	receipt quorum.Receipt
	expired int         // values that are hidden, as they have ended
	ended   vclock.Time // when the last of them did
}

// newView picks the siblings that are shown. bind ties the context to cluster and key.
func newView(key ring.Key, o vclock.Object, lossy bool, bind binding, receipt quorum.Receipt) view {
	v := view{key: key, object: o, receipt: receipt}
	if !o.Missing() {
		v.context = bind.encode(o.Context())
	}
	o = v.hideExpired()
	v.shown = o.Siblings
	if lossy && len(o.Siblings) > 1 {
		winner, _ := o.Winner()
		v.shown, v.ended = []vclock.Sibling{winner}, 0 // the end of a loser changes nothing
	} else if !lossy {
		v.shown = o.Shown()
	}
	return v
}

// exists reports whether there is a live value.
func (v *view) exists() bool { return len(v.shown) > 0 && !v.shown[0].Deleted }

// etag is the quoted tag of the one value, or of the whole set. The dot in the latter keeps
// it apart from every sibling's.
func (v *view) etag() string {
	switch {
	case v.tag != "":
		return v.tag
	case len(v.shown) == 1:
		return quotedTag(&v.shown[0])
	}
	return `"set.` + strconv.FormatUint(v.digest(), 16) + `"`
}

// digest names the set of values. It changes when one of them ends, though the object does not.
func (v *view) digest() uint64 { return v.object.Digest() + uint64(v.expired) }

func quotedTag(s *vclock.Sibling) string { return `"` + s.Dot.Tag() + `"` }

// modified is when a value was last written or ended, in whole seconds, as the header can say it.
func (v *view) modified() time.Time {
	t := v.ended
	for i := range v.shown {
		t = max(t, v.shown[i].Time)
	}
	return t.Wall().Truncate(time.Second)
}

// validators are those that a write is judged by.
func (v *view) validators() validators {
	if !v.exists() {
		return validators{context: v.context}
	}
	return validators{exists: true, etag: v.etag(), others: v.resolvedTags(), modified: v.modified(), context: v.context}
}

// httpDate is t.Format(http.TimeFormat), which would parse its layout for every answer.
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

// meta returns the value of the first pair with that name, "" without one.
func meta(s *vclock.Sibling, name string) string {
	for i := range s.Meta {
		if s.Meta[i].Name == name {
			return s.Meta[i].Value
		}
	}
	return ""
}

func typeOf(s *vclock.Sibling) string {
	return cmp.Or(s.ContentType, "application/octet-stream")
}

// notFound answers for a missing or deleted object. The context of a deleted one lets a new
// write replace the tombstone.
func notFound(c *web.Context, v *view) {
	h := web.NewHeaders(c)
	h.SetReceipt(v.receipt)
	if v.context != "" {
		h.Set("X-Riak-Vclock", v.context)
		h.Set("X-Riak-Deleted", "true")
	}
	c.Text(http.StatusNotFound, "not found\n")
}

// sendValue answers with one sibling of v under the entity tag that it has there.
func (g *Group) sendValue(c *web.Context, status int, v *view, s *vclock.Sibling, etag string, packing packing) *web.Error {
	if status != http.StatusNoContent {
		if e := hold(c, v); e != nil {
			return e
		}
	}
	h := web.NewHeaders(c)
	c.Inert = web.IsInert(typeOf(s))
	h.SetReceipt(v.receipt)
	h.Set("X-Riak-Vclock", v.context)
	h.Set("ETag", etag)
	h.Set("Last-Modified", httpDate(max(s.Time, v.ended).Wall()))
	if s.Expiry != 0 {
		h.Set(web.ExpiresHeader, FormatExpiry(s.Expiry))
	}
	h.Set("Content-Type", typeOf(s))
	h.Set("Vary", "Accept-Encoding")
	h.Set("Link", links(v.key.Bucket, s, isLegacy(c)))
	header := c.Header()
	for _, p := range s.Meta {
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
	g.sendValueBody(c, status, &h, etag, s.Value, packing)
	return nil
}

// sendSiblings answers with all values of v, or their tags.
func sendSiblings(c *web.Context, v *view, as form) *web.Error {
	if as != asText {
		if e := hold(c, v); e != nil {
			return e
		}
	}
	h := web.NewHeaders(c)
	h.SetReceipt(v.receipt)
	h.Set("X-Riak-Vclock", v.context)
	h.Set("ETag", v.etag())
	h.Set("Last-Modified", httpDate(v.modified()))
	h.Set("Vary", "Accept, Accept-Encoding")
	if as == asText {
		b := []byte("Siblings:\n")
		for i := range v.shown {
			b = append(append(b, v.shown[i].Dot.Tag()...), '\n')
		}
		h.Set("Content-Type", "text/plain")
		c.Send(http.StatusMultipleChoices, b)
		return nil
	}
	boundary := newBoundary(v.shown, rand.Text)
	h.Set("Content-Type", "multipart/mixed; boundary="+boundary)
	c.Send(http.StatusMultipleChoices, parts(v, boundary, isLegacy(c))...)
	return nil
}

// newBoundary returns a boundary that occurs in none of the values: they are sent as they
// are, so nothing else would keep them apart. random returns another text at each call.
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

// parts returns a multipart body in pieces; the values are not copied. old says which form
// its paths have.
func parts(v *view, boundary string, old bool) [][]byte {
	pieces := make([][]byte, 0, 2*len(v.shown)+1)
	for i := range v.shown {
		s := &v.shown[i]
		b := append(make([]byte, 0, 256), "\r\n--"+boundary+"\r\n"...)
		b = appendField(b, "Content-Type", typeOf(s))
		b = appendField(b, "Link", links(v.key.Bucket, s, old))
		b = appendField(b, "Etag", s.Dot.Tag())
		b = appendField(b, "Last-Modified", httpDate(s.Time.Wall()))
		if s.Expiry != 0 {
			b = appendField(b, web.ExpiresHeader, FormatExpiry(s.Expiry))
		}
		if s.Deleted {
			b = appendField(b, "X-Riak-Deleted", "true")
		}
		for _, p := range s.Meta {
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

// appendField appends one header line. Line ends inside the value would start a new one.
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
