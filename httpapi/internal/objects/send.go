package objects

import (
	"crypto/rand"
	"net/http"
	"strings"
	"time"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// sendNotFound responds with 404 for a missing or deleted object. For a deleted object it includes
// the context, with which a new write can replace the tombstone.
func sendNotFound(c *web.Context, v *keyops.View) {
	h := web.NewHeaders(c)
	h.SetReceipt(v.Receipt)
	setContextHeader(&h, v)
	if v.IsDeleted() {
		h.Set("X-Riak-Deleted", "true")
	}
	c.Text(http.StatusNotFound, "not found\n")
}

// sendValue responds with the sibling s of v, its metadata and the given ETag. If mode leads to a
// compressed response, the ETag gets the gzip suffix. It returns an error only if the response
// budget is exhausted.
func (g *Group) sendValue(c *web.Context, status int, v *keyops.View, s *vclock.Sibling, etag string, mode gzipMode) *web.Error {
	if status != http.StatusNoContent {
		if e := reserveResponse(c, v.Object.ValueBytes()); e != nil {
			return e
		}
	}
	h := web.NewHeaders(c)
	c.Inert = web.IsInert(render.ContentTypeOf(s))
	h.SetReceipt(v.Receipt)
	setContextHeader(&h, v)
	h.Set("ETag", etag)
	setLastModified(c, &h, max(s.Time, v.ExpiredAt).Wall())
	if s.Expiry != 0 {
		h.Set(web.ExpiresHeader, keyops.FormatExpiry(s.Expiry))
	}
	setRefreshHeader(c, v)
	h.Set("Content-Type", render.ContentTypeOf(s))
	h.Set("Vary", "Accept-Encoding")
	if !c.V1 || keyops.MetaValue(s, keyops.MetaLink) != "" {
		h.Set("Link", render.LinkHeader(v.Key.Bucket, s, isLegacy(c)))
	}
	header := c.Header()
	for _, p := range render.ShownMetadata(s) {
		switch {
		case p.Name == keyops.MetaCoding:
			h.Set("Content-Encoding", p.Value)
		case p.Name == keyops.MetaLink:
		case strings.HasPrefix(p.Name, keyops.MetaIndex) && len(header[p.Name]) > 0:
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

// varyOfSiblings includes Accept, which chooses between the values and their vtags.
const varyOfSiblings = "Accept, Accept-Encoding"

// sendSiblings responds with 300 and either all values of v or their vtags. It returns an error
// only if the response budget is exhausted.
func sendSiblings(c *web.Context, v *keyops.View, format siblingFormat) *web.Error {
	if format != asText {
		if e := reserveResponse(c, v.Object.ValueBytes()); e != nil {
			return e
		}
	}
	h := web.NewHeaders(c)
	h.SetReceipt(v.Receipt)
	setContextHeader(&h, v)
	h.Set("ETag", v.ETag())
	h.Set("Last-Modified", render.HTTPDate(v.LastModified()))
	setRefreshHeader(c, v)
	h.Set("Vary", varyOfSiblings)
	if format == asText {
		c.Warn("The key has several values. Add ?format=json to see them, and write with that context to replace them. " +
			"On /v1 paths, or with the bucket property allow_mult=false, a write needs no context to replace a value.")
		b := []byte("Siblings:\n")
		for i := range v.Visible {
			b = append(append(b, v.Visible[i].Dot.Tag()...), '\n')
		}
		h.Set("Content-Type", "text/plain")
		c.Send(http.StatusMultipleChoices, b)
		return nil
	}
	boundary := render.NewBoundary(v.Visible, rand.Text)
	h.Set("Content-Type", "multipart/mixed; boundary="+boundary)
	c.Send(http.StatusMultipleChoices, render.MultipartBody(v, boundary, isLegacy(c))...)
	return nil
}

// setLastModified sets the date of a value. Below web.V1Prefix, it omits a second that has not ended, because proxies and
// clients that compare dates themselves would miss another write in that second.
func setLastModified(c *web.Context, h *web.Headers, modified time.Time) {
	hasSecondEnded := modified.Unix() < c.Start().Unix()
	if hasSecondEnded || !c.V1 {
		h.Set("Last-Modified", render.HTTPDate(modified))
	}
}

// setContextHeader sets the context, unless the key has none or the client has declined it.
func setContextHeader(h *web.Headers, v *keyops.View) {
	if v.Context != "" {
		h.Set("X-Riak-Vclock", v.Context)
	}
}

// setRefreshHeader tells the client when the resolved value can change without a write, if it can.
func setRefreshHeader(c *web.Context, v *keyops.View) {
	if v.RefreshAt != 0 {
		c.Header().Set("X-Cartwheel-Refresh-At", keyops.FormatExpiry(v.RefreshAt))
	}
}

// sendWithoutValue responds to an acknowledged delete or update with only the receipt.
func (q *Request) sendWithoutValue() {
	h := web.NewHeaders(q.c)
	h.SetReceipt(q.Result.Receipt)
	h.Set("Content-Type", "text/plain")
	q.c.Send(q.createdOr(http.StatusNoContent))
}

// createdOr returns 201 if the node has generated the key, and otherwise status.
func (q *Request) createdOr(status int) int {
	if q.KeyGenerated {
		return http.StatusCreated
	}
	return status
}
