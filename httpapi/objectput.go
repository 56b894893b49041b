package httpapi

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"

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
func (a *API) putObject(x *exchange, r *http.Request) *failure {
	o, put, f := a.prepare(x, r)
	if f != nil {
		return f
	}
	n := a.needs(r, &o, len(put.Context) == 0)
	x.warnUnusedByWrite(&o.params, n != need{})
	found, got, f := a.precheck(x, r, &o, intent{n, put.RequestID, &put.Options})
	if f != nil || found == answered {
		return f
	}
	if found == unhindered {
		put.Context = writeContext(r.Method, r.Header, put.Context, got.Object.Context())
	}
	if n := keptBytes(got.Object); n > 0 && x.reserve(int(n)) != nil {
		return noRoom()
	}
	if put.Value, f = a.body(x, r); f != nil {
		return f
	}
	if found == overtaken {
		if f := anotherWrite(got.Object, &put); f != nil {
			return f
		}
		done, err := a.doneBefore(r.Context(), &put, got.Receipt)
		if err != nil {
			return x.failed(err, done.Receipt, false)
		}
		return a.stored(x, r, &o, &put, done)
	}
	done, err := a.cfg.Coordinator.Put(r.Context(), put)
	if err != nil {
		return x.failed(a.withWriteHint(err, opPut, &o, put.Options), done.Receipt, put.Timeout > 0)
	}
	x.notes += expiresNote(&put, got.Object, done.Object)
	return a.stored(x, r, &o, &put, done)
}

// anotherWrite refuses a put whose Idempotency-Key belongs to another write, as far as the object shows that.
func anotherWrite(o vclock.Object, put *quorum.PutRequest) *failure {
	w := vclock.Write{RequestID: put.RequestID, ContentType: put.ContentType, Meta: put.Meta, Value: put.Value}
	if !o.Contradicts(&w) {
		return nil
	}
	return refusal(http.StatusUnprocessableEntity, badHeader, otherWrite)
}

// doneBefore returns the result of a put whose first try was stored, and replaced since. To write it again would bring the
// old value back. receipt is that of the read that found this.
func (a *API) doneBefore(ctx context.Context, put *quorum.PutRequest, receipt quorum.Receipt) (quorum.PutResult, error) {
	if !put.ReturnBody {
		return quorum.PutResult{Receipt: receipt}, nil
	}
	got, err := a.cfg.Coordinator.Get(ctx, quorum.GetRequest{Key: put.Key, Room: &a.answers, Options: put.Options})
	return quorum.PutResult{Object: got.Object, Receipt: got.Receipt}, err
}

// prepare reads everything of a write but its body.
func (a *API) prepare(x *exchange, r *http.Request) (o object, put quorum.PutRequest, f *failure) {
	given := header(r.Header, "Content-Type")
	if given == "" {
		return o, put, refusal(http.StatusBadRequest, badHeader, "Missing Content-Type request header")
	}
	if o, f = a.object(x, r); f != nil {
		return o, put, f
	}
	if put.Meta, f = metadata(r.Header, a.cfg.MaxMetadataBytes); f != nil {
		return o, put, f
	}
	if o.name, f = idempotencyKey(r.Header); f != nil {
		return o, put, f
	}
	if put.RequestID, f = requestID(r.Header); f != nil {
		return o, put, f
	}
	if f = a.checkType(o.key); f != nil {
		return o, put, f
	}
	if o.key.Key == "" {
		o.key.Key, o.chosen = chosenKey(o.key, o.name), true
	}
	if o.name != "" {
		put.RequestID = namedRequest(namesPut, o.key, o.name)
	}
	put.Attempt = attempts(r.Header)
	if f = a.bindContexts(&o); f != nil {
		return o, put, f
	}
	if put.Context, _, f = causalContext(r.Header, o.bind); f != nil {
		return o, put, f
	}
	stored, ok := contentType(given)
	if !ok {
		return o, put, refusal(http.StatusUnsupportedMediaType, badHeader,
			strconv.Quote(given)+" is not a valid media type for the Content-type header.\n")
	}
	put.Key, put.ContentType, put.ReturnBody, put.Options = o.key, stored, o.params.returnBody, a.options(&o)
	put.Expiry, f = expiry(r.Header, o.ttl)
	return o, put, f
}

// stored answers a write that was acknowledged.
func (a *API) stored(x *exchange, r *http.Request, o *object, put *quorum.PutRequest, done quorum.PutResult) *failure {
	if o.chosen {
		x.Header()["Location"] = []string{x.location(o.key)}
	}
	if !put.ReturnBody {
		h := newHeaders(x)
		h.receipt(done.Receipt)
		h.set("Content-Type", put.ContentType)
		h.set("Vary", "Accept-Encoding")
		status := http.StatusNoContent
		if o.chosen {
			status = http.StatusCreated
		}
		x.send(status)
		return nil
	}
	v := newView(o.key, done.Object, put.Lossy, o.bind, done.Receipt)
	x.notes += v.resolve(o.how)
	switch {
	case x.asJSON:
		return x.storedAsJSON(&v, o.chosen)
	case !v.exists(): // the value is stored, but has expired, or has lost against a concurrent delete
		h := newHeaders(x)
		h.receipt(v.receipt)
		h.set("X-Riak-Vclock", v.context)
		h.set("X-Riak-Deleted", "true")
		x.send(http.StatusNoContent)
		return nil
	case len(v.shown) > 1:
		form, _ := siblingForm(header(r.Header, "Accept"), asMultipart)
		return x.siblings(&v, form)
	case o.chosen:
		return x.value(http.StatusCreated, &v, &v.shown[0], v.etag())
	case len(v.shown[0].Value) == 0:
		return x.value(http.StatusNoContent, &v, &v.shown[0], v.etag())
	}
	return x.value(http.StatusOK, &v, &v.shown[0], v.etag())
}

// causalContext reads the context that a client sends back. It refuses a damaged one: the write would make siblings
// without it, and could hide values with it.
func causalContext(h http.Header, bind binding) (clock vclock.Clock, has bool, f *failure) {
	text := header(h, "X-Riak-Vclock")
	if text == "" {
		return nil, false, nil
	}
	clock, err := vclock.DecodeContext(text, bind.to)
	switch {
	case err == nil:
		return clock, true, nil
	case errors.Is(err, vclock.ErrContextForeign):
		return nil, false, bad(badContext, "X-Riak-Vclock belongs to another key or another cluster; "+
			"read this key and use the X-Riak-Vclock from that response")
	}
	return nil, false, bad(badContext, "X-Riak-Vclock is corrupt; send the header exactly as a read returned it")
}

// requestID is the client's own name of the write, by which a retry is recognized; zero without one.
func requestID(h http.Header) (id vclock.RequestID, f *failure) {
	text := header(h, "X-Cartwheel-Request-Id")
	if text == "" {
		return id, nil
	}
	if len(text) == hex.EncodedLen(len(id)) {
		if _, err := hex.Decode(id[:], []byte(text)); err == nil && id != (vclock.RequestID{}) {
			return id, nil
		}
	}
	return id, bad(badHeader, "X-Cartwheel-Request-Id must be 32 hexadecimal digits, not all of them zero")
}

// attempts returns the number of this try, as the client counts them. It is 0 if the client does not; then the write may
// have been sent before.
func attempts(h http.Header) int {
	text := header(h, "X-Cartwheel-Attempt")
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
func (x *exchange) location(k ring.Key) string {
	path := objectPath(k, x.old)
	if _, typed := x.match.Vars["type"]; typed {
		return "/types/" + encodeSegment(k.Type) + path
	}
	return path
}
