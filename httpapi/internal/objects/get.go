package objects

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

const (
	noSuchVTag         = "no sibling of this key has the requested vtag\n"
	valueNotAcceptable = "the stored value's content type, charset or encoding does not match the request's " +
		"Accept, Accept-Charset or Accept-Encoding header\n"
	siblingsNotAcceptable = "the key has siblings, and the Accept header allows neither multipart/mixed nor text/plain; " +
		"add ?format=json to get all siblings as JSON, or send Accept: multipart/mixed\n"
	conditionFailed = "precondition failed: the stored object does not satisfy the request's conditional headers\n"
)

// getObject serves GET and HEAD of an object. It hides expired values, and merges siblings if the
// parameter or property resolve asks for that. If the request has several problems, the first
// failing step determines the error.
func (g *Group) getObject(c *web.Context, r *http.Request) *web.Error {
	o, e := g.parseObjectRequest(c, r)
	if e != nil {
		return e
	}
	if e := g.checkType(&o); e != nil {
		return e
	}
	if e := g.bindRequest(c, r, &o); e != nil {
		return e
	}
	if o.kind != ordinaryType {
		return g.getConsistent(c, r, o)
	}
	options := g.quorumOptions(&o)
	got, err := g.coordinatorFor(&o).Get(r.Context(), quorum.GetRequest{Key: o.key, Room: &g.router.ResponseBudget, Options: options})
	if err != nil {
		return c.CoordinatorError(err, got.Receipt, false)
	}
	v := o.view(got.Object, options.Lossy, got.Receipt)
	c.ReceiptNotes += v.expiredNote()
	if v.exists() {
		g.siblings.Observe(float64(len(v.visible)))
		if !o.params.vtag.Set {
			c.ReceiptNotes += v.mergeSiblings(o.resolve)
		}
	}
	v.encodeTyped(c.FormatJSON, o.params.includeSketch)
	switch {
	case c.FormatJSON:
		return readAsJSON(c, r, &v, o.params.vtag)
	case !v.exists():
		sendNotFound(c, &v)
		return nil
	}
	return g.sendReadResponse(c, r, &v, o.params.vtag)
}

// sendReadResponse responds to a read of an existing object. It selects the sibling that vtag
// names, negotiates the format, evaluates the conditional headers, and sends the value or the
// siblings.
func (g *Group) sendReadResponse(c *web.Context, r *http.Request, v *view, vtag web.Optional[string]) *web.Error {
	picked, etag := &v.visible[0], v.etag()
	if vtag.Set {
		if picked = v.findByVTag(vtag.Value); picked != nil {
			etag = quotedTag(picked)
		}
	}
	several := len(v.visible) > 1 && !vtag.Set
	form, mode, acceptable := asText, gzipNever, true
	if several {
		form, acceptable = negotiateSiblings(web.HeaderValue(r.Header, "Accept"), asText)
	} else if one := cmp.Or(picked, v.singleValue()); one != nil {
		mode, acceptable = negotiateValue(r.Header, one)
	}
	switch {
	case !acceptable && several:
		sendTextWithReceipt(c, v, http.StatusNotAcceptable, siblingsNotAcceptable)
		return nil
	case !acceptable:
		sendTextWithReceipt(c, v, http.StatusNotAcceptable, valueNotAcceptable)
		return nil
	case picked == nil:
		sendTextWithReceipt(c, v, http.StatusNotFound, noSuchVTag)
		return nil
	}
	validators := validators{exists: true, etag: etag, modified: v.lastModified()}
	if mode != gzipNever {
		validators.gzipETag = gzipTag(etag)
	}
	switch status := checkReadConditions(r.Header, validators, time.Now); {
	case status == http.StatusNotModified:
		h := web.NewHeaders(c)
		h.SetReceipt(v.receipt)
		h.Set("ETag", cmp.Or(validators.gzipETag, etag))
		h.Set("Vary", "Accept-Encoding")
		c.Send(status)
	case status != 0:
		sendTextWithReceipt(c, v, status, conditionFailed)
	case several:
		return sendSiblings(c, v, form)
	default:
		return g.sendValue(c, http.StatusOK, v, picked, etag, mode)
	}
	return nil
}

// findByVTag returns the sibling with the given vtag, or nil. It ignores the gzip suffix, because
// clients may take the vtag from an ETag.
func (v *view) findByVTag(vtag string) (found *vclock.Sibling) {
	tag := strings.TrimSuffix(vtag, gzipSuffix)
	for i := range v.visible {
		if v.visible[i].Dot.Tag() == tag {
			found = &v.visible[i]
		}
	}
	return found
}

// singleValue returns the object's only value, or nil if the object has siblings.
func (v *view) singleValue() *vclock.Sibling {
	if len(v.visible) == 1 {
		return &v.visible[0]
	}
	return nil
}

// negotiateValue decides whether a value is compressed for the response, and reports whether the
// Accept headers allow the value at all.
func negotiateValue(h http.Header, s *vclock.Sibling) (p gzipMode, acceptable bool) {
	coding := metaValue(s, metaCoding)
	if !acceptsValue(h, contentTypeOf(s), coding) {
		return gzipNever, false
	}
	if coding != "" {
		return gzipNever, true
	}
	return chooseGzipMode(h, contentTypeOf(s), len(s.Value))
}

func sendTextWithReceipt(c *web.Context, v *view, status int, text string) {
	c.SetReceipt(v.receipt)
	c.Text(status, text)
}
