package httpapi

import (
	"cmp"
	"net/http"
	"strings"
	"time"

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
func (a *API) getObject(x *exchange, r *http.Request) *failure {
	o, f := a.object(x, r)
	if f != nil {
		return f
	}
	if f := a.checkType(o.key); f != nil {
		return f
	}
	if f := a.bindContexts(&o); f != nil {
		return f
	}
	options := a.options(&o)
	got, err := a.cfg.Coordinator.Get(r.Context(), quorum.GetRequest{Key: o.key, Room: &a.answers, Options: options})
	if err != nil {
		return x.failed(err, got.Receipt, false)
	}
	v := newView(o.key, got.Object, options.Lossy, o.bind, got.Receipt)
	x.notes += v.expiredNote()
	if v.exists() {
		a.metrics.siblings.Observe(float64(len(v.shown)))
		if !o.params.vtag.set {
			x.notes += v.resolve(o.how)
		}
	}
	switch {
	case x.asJSON:
		return x.readAsJSON(r, &v, o.params.vtag)
	case !v.exists():
		x.notFound(&v)
		return nil
	}
	return x.show(r, &v, o.params.vtag)
}

// show answers a read of an object that exists.
func (x *exchange) show(r *http.Request, v *view, vtag optional[string]) *failure {
	picked, etag := &v.shown[0], v.etag()
	if vtag.set {
		if picked = v.find(vtag.value); picked != nil {
			etag = quotedTag(picked)
		}
	}
	several := len(v.shown) > 1 && !vtag.set
	form, acceptable := asText, true
	if several {
		form, acceptable = siblingForm(header(r.Header, "Accept"), asText)
	} else if one := cmp.Or(picked, v.only()); one != nil {
		x.packing, acceptable = chooseForm(r.Header, one)
	}
	switch {
	case !acceptable && several:
		x.plain(v, http.StatusNotAcceptable, siblingsNotAcceptable)
		return nil
	case !acceptable:
		x.plain(v, http.StatusNotAcceptable, valueNotAcceptable)
		return nil
	case picked == nil:
		x.plain(v, http.StatusNotFound, noSuchVTag)
		return nil
	}
	validators := validators{exists: true, etag: etag, modified: v.modified()}
	if x.packing != unpacked {
		validators.sent = gzipTag(etag)
	}
	switch status := readStatus(r.Header, validators, time.Now); {
	case status == http.StatusNotModified:
		h := newHeaders(x)
		h.receipt(v.receipt)
		h.set("ETag", cmp.Or(validators.sent, etag))
		h.set("Vary", "Accept-Encoding")
		x.send(status)
	case status != 0:
		x.plain(v, status, conditionFailed)
	case several:
		return x.siblings(v, form)
	default:
		return x.value(http.StatusOK, v, picked, etag)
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
func (x *exchange) plain(v *view, status int, text string) {
	x.attest(v.receipt)
	x.text(status, text)
}
