package objects

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// putObject answers PUT and POST to a key, and POST to the keys of a bucket:
//
//	prepare   reads path, parameters and headers, and folds in the bucket's properties
//	precheck  reads the object, if the write depends on it: conditions, Idempotency-Key, require_context
//	body      reads the value
//	Put       lets the coordinator write
//	stored    answers
//
// If several things are wrong, the first step that finds one answers.
func (g *Group) putObject(c *web.Context, r *http.Request) *web.Error {
	o, put, e := g.prepare(c, r)
	if e != nil {
		return e
	}
	n := g.needs(r, &o, len(put.Context) == 0)
	warnUnusedByWrite(c, &o.params, n != need{})
	found, got, e := g.precheck(c, r, &o, intent{n, put.RequestID, &put.Options})
	if e != nil || found == answered {
		return e
	}
	if found == unhindered {
		put.Context = writeContext(r.Method, r.Header, put.Context, got.Object.Context())
	}
	if n := keptBytes(got.Object); n > 0 && c.ReserveBody(int(n)) != nil {
		return web.OutOfMemory()
	}
	if put.Value, e = g.body(c, r); e != nil {
		return e
	}
	if found == overtaken {
		if e := anotherWrite(got.Object, &put); e != nil {
			return e
		}
		done, err := g.doneBefore(r.Context(), &put, got.Receipt)
		if err != nil {
			return c.CoordinatorError(err, done.Receipt, false)
		}
		return g.stored(c, r, &o, &put, done)
	}
	done, err := g.cfg.Coordinator.Put(r.Context(), put)
	if err != nil {
		return c.CoordinatorError(g.withWriteHint(err, web.OpPut, &o, put.Options), done.Receipt, put.Timeout > 0)
	}
	c.ReceiptNotes += expiresNote(&put, got.Object, done.Object)
	return g.stored(c, r, &o, &put, done)
}

// anotherWrite refuses a put whose Idempotency-Key belongs to another write, as far as the object shows that.
func anotherWrite(o vclock.Object, put *quorum.PutRequest) *web.Error {
	w := vclock.Write{RequestID: put.RequestID, ContentType: put.ContentType, Meta: put.Meta, Value: put.Value}
	if !o.Contradicts(&w) {
		return nil
	}
	return web.NewError(http.StatusUnprocessableEntity, web.BadHeader, web.RequestIDReused)
}

// doneBefore returns the result of a put whose first try was stored, and replaced since. To write it again would bring the
// old value back. receipt is that of the read that found this.
func (g *Group) doneBefore(ctx context.Context, put *quorum.PutRequest, receipt quorum.Receipt) (quorum.PutResult, error) {
	if !put.ReturnBody {
		return quorum.PutResult{Receipt: receipt}, nil
	}
	got, err := g.cfg.Coordinator.Get(ctx, quorum.GetRequest{Key: put.Key, Room: &g.router.ResponseBudget, Options: put.Options})
	return quorum.PutResult{Object: got.Object, Receipt: got.Receipt}, err
}

// prepare reads everything of a write but its body.
func (g *Group) prepare(c *web.Context, r *http.Request) (o object, put quorum.PutRequest, e *web.Error) {
	given := web.HeaderValue(r.Header, "Content-Type")
	if given == "" {
		return o, put, web.NewError(http.StatusBadRequest, web.BadHeader, "Missing Content-Type request header")
	}
	if o, e = g.object(c, r); e != nil {
		return o, put, e
	}
	if put.Meta, e = metadata(r.Header, g.cfg.MaxMetadataBytes); e != nil {
		return o, put, e
	}
	if o.name, e = idempotencyKey(r.Header); e != nil {
		return o, put, e
	}
	if put.RequestID, e = requestID(r.Header); e != nil {
		return o, put, e
	}
	if e = g.router.CheckType(o.key); e != nil {
		return o, put, e
	}
	if o.key.Key == "" {
		o.key.Key, o.chosen = chosenKey(o.key, o.name), true
	}
	if o.name != "" {
		put.RequestID = namedRequest(namesPut, o.key, o.name)
	}
	put.Attempt = attempts(r.Header)
	if e = g.bindContexts(&o); e != nil {
		return o, put, e
	}
	if put.Context, _, e = causalContext(r.Header, o.bind); e != nil {
		return o, put, e
	}
	stored, ok := web.ParseContentType(given)
	if !ok {
		return o, put, web.NewError(http.StatusUnsupportedMediaType, web.BadHeader,
			strconv.Quote(given)+" is not a valid media type for the Content-type header.\n")
	}
	put.Key, put.ContentType, put.ReturnBody, put.Options = o.key, stored, o.params.returnBody, g.options(&o)
	put.Expiry, e = expiry(r.Header, o.ttl)
	return o, put, e
}

// stored answers a write that was acknowledged.
func (g *Group) stored(c *web.Context, r *http.Request, o *object, put *quorum.PutRequest, done quorum.PutResult) *web.Error {
	if o.chosen {
		c.Header()["Location"] = []string{location(c, o.key)}
	}
	if !put.ReturnBody {
		h := web.NewHeaders(c)
		h.SetReceipt(done.Receipt)
		h.Set("Content-Type", put.ContentType)
		h.Set("Vary", "Accept-Encoding")
		status := http.StatusNoContent
		if o.chosen {
			status = http.StatusCreated
		}
		c.Send(status)
		return nil
	}
	v := newView(o.key, done.Object, put.Lossy, o.bind, done.Receipt)
	c.ReceiptNotes += v.resolve(o.how)
	switch {
	case c.FormatJSON:
		return storedAsJSON(c, &v, o.chosen)
	case !v.exists(): // the value is stored, but has expired, or has lost against a concurrent delete
		h := web.NewHeaders(c)
		h.SetReceipt(v.receipt)
		h.Set("X-Riak-Vclock", v.context)
		h.Set("X-Riak-Deleted", "true")
		c.Send(http.StatusNoContent)
		return nil
	case len(v.shown) > 1:
		form, _ := siblingForm(web.HeaderValue(r.Header, "Accept"), asMultipart)
		return sendSiblings(c, &v, form)
	case o.chosen:
		return g.sendValue(c, http.StatusCreated, &v, &v.shown[0], v.etag(), unpacked)
	case len(v.shown[0].Value) == 0:
		return g.sendValue(c, http.StatusNoContent, &v, &v.shown[0], v.etag(), unpacked)
	}
	return g.sendValue(c, http.StatusOK, &v, &v.shown[0], v.etag(), unpacked)
}

// causalContext reads the context that a client sends back. It refuses a damaged one: the write would make siblings
// without it, and could hide values with it.
func causalContext(h http.Header, bind binding) (clock vclock.Clock, has bool, e *web.Error) {
	text := web.HeaderValue(h, "X-Riak-Vclock")
	if text == "" {
		return nil, false, nil
	}
	clock, err := vclock.DecodeContext(text, bind.to)
	switch {
	case err == nil:
		return clock, true, nil
	case errors.Is(err, vclock.ErrContextForeign):
		return nil, false, web.BadRequest(web.BadContext, "X-Riak-Vclock belongs to another key or another cluster; "+
			"read this key and use the X-Riak-Vclock from that response")
	}
	return nil, false, web.BadRequest(web.BadContext, "X-Riak-Vclock is corrupt; send the header exactly as a read returned it")
}

// requestID is the client's own name of the write, by which a retry is recognized; zero without one.
func requestID(h http.Header) (id vclock.RequestID, e *web.Error) {
	text := web.HeaderValue(h, "X-Cartwheel-Request-Id")
	if text == "" {
		return id, nil
	}
	if len(text) == hex.EncodedLen(len(id)) {
		if _, err := hex.Decode(id[:], []byte(text)); err == nil && id != (vclock.RequestID{}) {
			return id, nil
		}
	}
	return id, web.BadRequest(web.BadHeader, "X-Cartwheel-Request-Id must be 32 hexadecimal digits, not all of them zero")
}

// attempts returns the number of this try, as the client counts them. It is 0 if the client does not; then the write may
// have been sent before.
func attempts(h http.Header) int {
	text := web.HeaderValue(h, "X-Cartwheel-Attempt")
	if text == "" { // by far the most frequent, and an error costs memory
		return 0
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return max(n, 0)
}

// chosenKey returns the key of an object that comes without one: 26 random letters and digits. With an Idempotency-Key each
// try gets the same key.
func chosenKey(bucket ring.Key, name string) string {
	if name != "" {
		return namedKey(bucket, name)
	}
	return rand.Text()
}

// location is the path of a key chosen here, with the type if the request had one.
func location(c *web.Context, k ring.Key) string {
	path := objectPath(k, isLegacy(c))
	if c.PathVar("type") != "" {
		return "/types/" + web.EncodeSegment(k.Type) + path
	}
	return path
}

// body reads the value. One that is too long is refused without taking memory for it.
func (g *Group) body(c *web.Context, r *http.Request) ([]byte, *web.Error) {
	// HTTP/1.0 has no chunks, and net/http takes whatever comes without a length for an empty body.
	if !r.ProtoAtLeast(1, 1) && len(r.Header["Content-Length"]) == 0 {
		return nil, web.BadRequest(web.BadBody, "an HTTP/1.0 write must have a Content-Length header")
	}
	value, err := web.ReadBody(c, r, g.cfg.MaxValueBytes)
	if err != nil {
		return nil, c.BodyError(err)
	}
	if want := web.HeaderValue(r.Header, "Content-Md5"); want != "" {
		sum := md5.Sum(value)
		if got, err := base64.StdEncoding.DecodeString(want); err != nil || !bytes.Equal(got, sum[:]) {
			return nil, web.BadRequest(web.BadBody, "Content-MD5 does not match the body")
		}
	}
	return value, nil
}
