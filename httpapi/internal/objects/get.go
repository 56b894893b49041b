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

// getObject answers GET and HEAD of an object. If several things are wrong, the first step that finds one answers.
func (g *Group) getObject(c *web.Context, r *http.Request) *web.Error {
	o, e := g.object(c, r)
	if e != nil {
		return e
	}
	if e := g.router.CheckType(o.key); e != nil {
		return e
	}
	if e := g.bindContexts(&o); e != nil {
		return e
	}
	options := g.options(&o)
	got, err := g.cfg.Coordinator.Get(r.Context(), quorum.GetRequest{Key: o.key, Room: &g.router.ResponseBudget, Options: options})
	if err != nil {
		return c.CoordinatorError(err, got.Receipt, false)
	}
	v := newView(o.key, got.Object, options.Lossy, o.bind, got.Receipt)
	c.ReceiptNotes += v.expiredNote()
	if v.exists() {
		g.siblings.Observe(float64(len(v.shown)))
		if !o.params.vtag.Set {
			c.ReceiptNotes += v.resolve(o.how)
		}
	}
	switch {
	case c.FormatJSON:
		return readAsJSON(c, r, &v, o.params.vtag)
	case !v.exists():
		notFound(c, &v)
		return nil
	}
	return g.show(c, r, &v, o.params.vtag)
}

// show answers a read of an object that exists.
func (g *Group) show(c *web.Context, r *http.Request, v *view, vtag web.Optional[string]) *web.Error {
	picked, etag := &v.shown[0], v.etag()
	if vtag.Set {
		if picked = v.find(vtag.Value); picked != nil {
			etag = quotedTag(picked)
		}
	}
	several := len(v.shown) > 1 && !vtag.Set
	form, packing, acceptable := asText, unpacked, true
	if several {
		form, acceptable = siblingForm(web.HeaderValue(r.Header, "Accept"), asText)
	} else if one := cmp.Or(picked, v.only()); one != nil {
		packing, acceptable = chooseForm(r.Header, one)
	}
	switch {
	case !acceptable && several:
		plain(c, v, http.StatusNotAcceptable, siblingsNotAcceptable)
		return nil
	case !acceptable:
		plain(c, v, http.StatusNotAcceptable, valueNotAcceptable)
		return nil
	case picked == nil:
		plain(c, v, http.StatusNotFound, noSuchVTag)
		return nil
	}
	validators := validators{exists: true, etag: etag, modified: v.modified()}
	if packing != unpacked {
		validators.sent = gzipTag(etag)
	}
	switch status := readStatus(r.Header, validators, time.Now); {
	case status == http.StatusNotModified:
		h := web.NewHeaders(c)
		h.SetReceipt(v.receipt)
		h.Set("ETag", cmp.Or(validators.sent, etag))
		h.Set("Vary", "Accept-Encoding")
		c.Send(status)
	case status != 0:
		plain(c, v, status, conditionFailed)
	case several:
		return sendSiblings(c, v, form)
	default:
		return g.sendValue(c, http.StatusOK, v, picked, etag, packing)
	}
	return nil
}

// find returns the sibling with a vtag, or nil. Clients may take the vtag from an ETag, so a suffix for gzip does not matter.
func (v *view) find(vtag string) (found *vclock.Sibling) {
	tag := strings.TrimSuffix(vtag, gzipSuffix)
	for i := range v.shown {
		if v.shown[i].Dot.Tag() == tag {
			found = &v.shown[i]
		}
	}
	return found
}

// only returns the one value of an object, nil if it has several.
func (v *view) only() *vclock.Sibling {
	if len(v.shown) == 1 {
		return &v.shown[0]
	}
	return nil
}

// chooseForm says how a value is sent, and whether the request takes it so.
func chooseForm(h http.Header, s *vclock.Sibling) (p packing, acceptable bool) {
	coding := meta(s, metaCoding)
	if !acceptsValue(h, typeOf(s), coding) {
		return unpacked, false
	}
	if coding != "" {
		return unpacked, true
	}
	return choosePacking(h, typeOf(s), len(s.Value))
}

// plain answers with a sentence and the receipt.
func plain(c *web.Context, v *view, status int, text string) {
	c.SetReceipt(v.receipt)
	c.Text(status, text)
}
