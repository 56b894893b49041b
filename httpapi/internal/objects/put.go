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

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/register"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// putObject serves PUT and POST of a key, and POST without a key, in these steps:
//
//	preparePut       parses the path, query and headers, and applies the bucket's properties
//	precheckWrite    reads the object for conditions, an Idempotency-Key or require_context
//	readValue        reads the body
//	write            writes the value to the replicas
//	sendPutResponse  responds
//
// If the request has several problems, the first failing step determines the error.
func (g *Group) putObject(c *web.Context, r *http.Request) *web.Error {
	o, put, e := g.preparePut(c, r)
	if e != nil {
		return e
	}
	if o.kind != ordinaryType {
		return g.putConsistent(c, r, o, register.Value{ContentType: put.ContentType, Meta: put.Meta})
	}
	n := g.precheckReasonsForPut(r, &o, len(put.Context) == 0)
	warnUnusedByWrite(c, &o.params, n != precheckReasons{})
	outcome, got, e := g.precheckWrite(c, r, &o, pendingWrite{n, put.RequestID, &put.Options})
	if e != nil || outcome == writeRejected {
		return e
	}
	if outcome == writeAllowed {
		put.Context = effectiveContext(r.Method, r.Header, put.Context, got.Object.Context())
	}
	if n := precheckReservation(got.Object); n > 0 && c.ReserveBody(int(n)) != nil {
		return web.OutOfMemory()
	}
	if put.Value, e = g.readValue(c, r); e != nil {
		return e
	}
	if e := g.checkDeclaredTerms(o.key, put.Value); e != nil {
		return e
	}
	if outcome == writeSuperseded {
		if e := checkRequestIDReuse(got.Object, &put); e != nil {
			return e
		}
		done, err := g.supersededPutResult(r.Context(), &o, &put, got.Receipt)
		if err != nil {
			return c.CoordinatorError(err, done.Receipt, false)
		}
		return g.sendPutResponse(c, r, &o, &put, done)
	}
	done, err := g.write(r.Context(), &o, put)
	if err != nil {
		return c.CoordinatorError(g.withWriteHint(err, web.OpPut, &o, put.Options), done.Receipt, put.Timeout > 0)
	}
	c.ReceiptNotes += expiresNote(&put, got.Object, done.Object)
	return g.sendPutResponse(c, r, &o, &put, done)
}

// checkRequestIDReuse returns a 422 error if the object shows that the put's request id was used
// for a different write.
func checkRequestIDReuse(o vclock.Object, put *quorum.PutRequest) *web.Error {
	w := vclock.Write{RequestID: put.RequestID, ContentType: put.ContentType, Meta: put.Meta, Value: put.Value}
	if !o.Contradicts(&w) {
		return nil
	}
	return web.NewError(http.StatusUnprocessableEntity, web.BadHeader, web.RequestIDReused)
}

// supersededPutResult returns the result for the retry of a put whose value has since been
// replaced. It writes nothing, because that would resurrect the old value. It reads the current
// object only for returnbody, and otherwise returns the precheck's receipt.
func (g *Group) supersededPutResult(ctx context.Context, o *objectRequest, put *quorum.PutRequest, receipt quorum.Receipt) (done writeResult, err error) {
	done.Receipt, done.warnings = receipt, []string{replayWarning}
	if !put.ReturnBody {
		return done, nil
	}
	got, err := g.coordinatorFor(o).Get(ctx, quorum.GetRequest{Key: put.Key, Room: &g.router.ResponseBudget, Options: put.Options})
	done.Object, done.Receipt = got.Object, got.Receipt
	return done, err
}

// preparePut builds the coordinator's request from the path, query and headers of a put, and
// generates a key if the path has none. It does not read the body.
func (g *Group) preparePut(c *web.Context, r *http.Request) (o objectRequest, put quorum.PutRequest, e *web.Error) {
	given := web.HeaderValue(r.Header, "Content-Type")
	if given == "" {
		return o, put, web.NewError(http.StatusBadRequest, web.BadHeader, "Missing Content-Type request header")
	}
	if o, e = g.parseObjectRequest(c, r); e != nil {
		return o, put, e
	}
	if put.Meta, e = parseMetadata(r.Header, g.cfg.MaxMetadataBytes); e != nil {
		return o, put, e
	}
	if o.idempotencyKey, e = parseIdempotencyKey(r.Header); e != nil {
		return o, put, e
	}
	if put.RequestID, e = parseRequestID(r.Header); e != nil {
		return o, put, e
	}
	if e = g.checkType(&o); e != nil {
		return o, put, e
	}
	if o.key.Key == "" {
		o.key.Key, o.keyGenerated = generateKey(o.key, o.idempotencyKey), true
	}
	if o.idempotencyKey != "" {
		put.RequestID = deriveRequestID(purposePut, o.key, o.idempotencyKey)
	}
	put.Attempt = parseAttempt(r.Header)
	if e = g.bindRequest(c, r, &o); e != nil {
		return o, put, e
	}
	if put.Context, _, e = parseContext(r.Header, o.bind); e != nil {
		return o, put, e
	}
	stored, ok := web.ParseContentType(given)
	if !ok {
		return o, put, web.NewError(http.StatusUnsupportedMediaType, web.BadHeader,
			strconv.Quote(given)+" is not a valid media type for the Content-type header.\n")
	}
	put.Key, put.ContentType, put.ReturnBody, put.Options = o.key, stored, o.params.returnBody, g.quorumOptions(&o)
	if o.dataType != crdt.None {
		return o, put, plainWriteError(o.dataType)
	}
	put.Expiry, e = computeExpiry(r.Header, o.ttl)
	return o, put, e
}

// sendPutResponse responds to an acknowledged put, and includes the resulting object if returnbody
// is set. For a generated key it adds a Location header. It returns an error only if the response
// budget has no room for the object, or if the object is older than the session.
func (g *Group) sendPutResponse(c *web.Context, r *http.Request, o *objectRequest, put *quorum.PutRequest, done writeResult) *web.Error {
	done.warn(c)
	if o.keyGenerated {
		c.Header()["Location"] = []string{locationHeader(c, o.key)}
	}
	if !put.ReturnBody {
		h := web.NewHeaders(c)
		h.SetReceipt(done.Receipt)
		h.Set("Content-Type", put.ContentType)
		h.Set("Vary", "Accept-Encoding")
		status := http.StatusNoContent
		if o.keyGenerated {
			status = http.StatusCreated
		}
		c.Send(status)
		return nil
	}
	if done.outdated != nil {
		c.SetReceipt(done.Receipt)
		return done.outdatedError()
	}
	v := o.view(done.Object, put.Lossy, done.Receipt)
	c.ReceiptNotes += v.mergeSiblings(o.resolve)
	switch {
	case c.FormatJSON:
		return storedAsJSON(c, &v, o.keyGenerated)
	case !v.exists(): // The value was stored, but has expired or lost against a concurrent delete.
		h := web.NewHeaders(c)
		h.SetReceipt(v.receipt)
		h.Set("X-Riak-Vclock", v.context)
		h.Set("X-Riak-Deleted", "true")
		c.Send(http.StatusNoContent)
		return nil
	case len(v.visible) > 1:
		form, _ := negotiateSiblings(web.HeaderValue(r.Header, "Accept"), asMultipart)
		return sendSiblings(c, &v, form)
	case o.keyGenerated:
		return g.sendValue(c, http.StatusCreated, &v, &v.visible[0], v.etag(), gzipNever)
	case len(v.visible[0].Value) == 0:
		return g.sendValue(c, http.StatusNoContent, &v, &v.visible[0], v.etag(), gzipNever)
	}
	return g.sendValue(c, http.StatusOK, &v, &v.visible[0], v.etag(), gzipNever)
}

// parseContext decodes the header X-Riak-Vclock. has is false if the header is absent. A corrupt
// context or one of another key is an error: ignoring it would create siblings, and using it could
// overwrite unseen values.
func parseContext(h http.Header, bind contextBinding) (clock vclock.Clock, has bool, e *web.Error) {
	text := web.HeaderValue(h, "X-Riak-Vclock")
	if text == "" {
		return nil, false, nil
	}
	clock, err := vclock.DecodeContext(text, bind.keyHash)
	switch {
	case err == nil:
		return clock, true, nil
	case isSessionToken(text, bind):
		return nil, false, tokenAsContextError("X-Riak-Vclock")
	case errors.Is(err, vclock.ErrContextForeign):
		return nil, false, web.BadRequest(web.BadContext, "X-Riak-Vclock belongs to another key or another cluster; "+
			"read this key and use the X-Riak-Vclock from that response")
	}
	return nil, false, web.BadRequest(web.BadContext, "X-Riak-Vclock is corrupt; send the header exactly as a read returned it")
}

// parseRequestID decodes the header X-Cartwheel-Request-Id, by which replicas recognize a retry.
// The id is zero if the header is absent.
func parseRequestID(h http.Header) (id vclock.RequestID, e *web.Error) {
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

// parseAttempt returns the client's attempt number from the header X-Cartwheel-Attempt. It returns
// 0 if the header is missing or invalid, in which case the write may be a retry.
func parseAttempt(h http.Header) int {
	text := web.HeaderValue(h, "X-Cartwheel-Attempt")
	if text == "" { // This is the common case, in which Atoi would allocate an error.
		return 0
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return max(n, 0)
}

// generateKey returns a key of 26 letters and digits for an object that is posted without one. The
// key is random, unless an Idempotency-Key makes it the same for every retry.
func generateKey(bucket ring.Key, idempotencyKey string) string {
	if idempotencyKey != "" {
		return deriveObjectKey(bucket, idempotencyKey)
	}
	return rand.Text()
}

// locationHeader returns the path of a newly generated key, in the same form as the request's path.
func locationHeader(c *web.Context, k ring.Key) string {
	path := objectPath(k, isLegacy(c))
	if c.PathVar("type") != "" {
		return "/types/" + web.EncodeSegment(k.Type) + path
	}
	return path
}

// readValue reads the body of a put and verifies Content-MD5 if it is present. If the declared
// length exceeds the limit, it fails without allocating memory for the value.
func (g *Group) readValue(c *web.Context, r *http.Request) ([]byte, *web.Error) {
	// HTTP/1.0 has no chunked encoding, and net/http would treat a body without a length as empty.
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
