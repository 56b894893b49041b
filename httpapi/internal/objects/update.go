package objects

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// This file has the steps of an update that the counters, the data types and the lines of a batch share. An update
// needs no precheck, because it has no conditions, and the replicas recognize a retry by its request id.

// readUpdateRequest validates the headers of a single update, generates a key if the path has none, and returns the body.
func (g *Group) readUpdateRequest(c *web.Context, r *http.Request, o *objectRequest) (body []byte, e *web.Error) {
	if e := checkUpdateHeaders(c, r.Header); e != nil {
		return nil, e
	}
	if o.idempotencyKey, e = parseIdempotencyKey(r.Header); e != nil {
		return nil, e
	}
	if o.key.Key == "" {
		o.key.Key, o.keyGenerated = generateKey(o.key, o.idempotencyKey), true
	}
	if e := g.bindRequest(c, r, o); e != nil {
		return nil, e
	}
	return g.readValue(c, r)
}

// checkUpdateHeaders rejects conditional headers, because ignoring them would apply an operation that the client wants
// to prevent. It warns about metadata, which a value of a data type cannot hold.
func checkUpdateHeaders(c *web.Context, h http.Header) *web.Error {
	hasMetadata := false
	for name := range h {
		switch name {
		case "If-Match", "If-None-Match", "If-Unmodified-Since", "X-Riak-If-Not-Modified":
			return web.BadRequest(web.BadHeader, "the header "+name+" is not allowed, because an update of a counter or another data type "+
				"cannot be conditional; to make a retry safe, send an Idempotency-Key instead")
		case "Content-Encoding":
			if coding := web.HeaderValue(h, name); coding != "" && !strings.EqualFold(coding, "identity") {
				return web.NewError(http.StatusUnsupportedMediaType, web.BadHeader,
					"Content-Encoding is not supported for updates; send the operation uncompressed\n")
			}
		default:
			hasMetadata = hasMetadata || name == "Link" || strings.HasPrefix(name, "X-Riak-Meta-") || strings.HasPrefix(name, "X-Riak-Index-")
		}
	}
	if hasMetadata {
		c.Warn("The headers X-Riak-Meta-*, X-Riak-Index-* and Link have no effect on an update, because a data type stores no metadata.")
	}
	return nil
}

// operationReservation returns how many bytes of the body budget an update reserves before it parses its operation.
// The parsed form of a list of short elements is about 16 times as large as its JSON.
func operationReservation(body []byte) int64 {
	if n := 16 * int64(len(body)); n > web.UncountedBytes {
		return min(n, web.OversizedBytes/2)
	}
	return 0
}

// parseUpdate parses a JSON operation on a value of type t, together with its context. The context is either a member
// of the operation or the header X-Riak-Vclock.
func parseUpdate(t crdt.Type, body []byte, h http.Header, bind contextBinding) (*crdt.Update, *web.Error) {
	operation, context, err := crdt.ParseOperation(t, body)
	switch {
	case errors.Is(err, crdt.ErrTooLarge):
		return nil, web.NewError(http.StatusRequestEntityTooLarge, web.ValueTooLarge, err.Error()+"\n")
	case err != nil:
		return nil, web.BadRequest(web.BadOperation, err.Error())
	}
	switch outer := web.HeaderValue(h, "X-Riak-Vclock"); {
	case outer == "":
	case !t.HasContext():
		return nil, contextNotAllowedError(t)
	case context != "" && context != outer:
		return nil, web.BadRequest(web.BadContext, `the update has two different contexts; send only the member "context" of the operation`)
	default:
		context = outer
	}
	update := &crdt.Update{Operation: operation, HasContext: context != ""}
	if !update.HasContext {
		return update, nil
	}
	clock, err := vclock.DecodeContext(context, bind.keyHash)
	switch {
	case errors.Is(err, vclock.ErrContextForeign):
		return nil, web.BadRequest(web.BadContext, "the context belongs to another key or another cluster; "+
			"read this key and use the context from that response")
	case err != nil && isSessionToken(context, bind):
		return nil, tokenAsContextError("the context")
	case err != nil:
		return nil, web.BadRequest(web.BadContext, "the context is corrupt; send it exactly as a read returned it")
	}
	update.Context = clock.Unmarked()
	return update, nil
}

func contextNotAllowedError(t crdt.Type) *web.Error {
	return web.BadRequest(web.BadContext, "an update of the data type "+t.String()+" must not have a context or an X-Riak-Vclock header, "+
		"because only sets and maps have removals")
}

// newUpdateRequest builds the coordinator's request for an update, with the request id and the expiry from the headers h.
func newUpdateRequest(o *objectRequest, update *crdt.Update, h http.Header, options quorum.Options) (put quorum.PutRequest, e *web.Error) {
	update.Precision = o.hllPrecision
	put = quorum.PutRequest{Key: o.key, Update: update, Attempt: parseAttempt(h), ReturnBody: o.params.returnBody, Options: options}
	if put.RequestID, e = parseRequestID(h); e != nil {
		return put, e
	}
	if o.idempotencyKey != "" {
		put.RequestID = deriveRequestID(purposeUpdate, o.key, o.idempotencyKey)
	}
	put.Expiry, e = computeExpiry(h, o.ttl)
	return put, e
}

// applyUpdate sends a single update to the coordinator. It returns the value for the response; see valueAfterUpdate.
func (g *Group) applyUpdate(c *web.Context, r *http.Request, o *objectRequest, put *quorum.PutRequest) (crdt.Value, writeResult, *web.Error) {
	done, err := g.write(r.Context(), o, *put)
	if err != nil {
		return crdt.Value{}, done, c.CoordinatorError(g.withWriteHint(err, web.OpUpdate, o, put.Options), done.Receipt, put.Timeout > 0)
	}
	c.ReceiptNotes += updateExpiresNote(put, done.Object)
	value := done.valueAfterUpdate(put)
	done.warn(c)
	return value, done, nil
}

// valueAfterUpdate returns the value of the object that an acknowledged update has returned. The value's type is None
// if the client has not asked for the value, or if there is none to show. The second case adds a warning and is no
// error, because the client must not repeat the update.
func (w *writeResult) valueAfterUpdate(put *quorum.PutRequest) crdt.Value {
	if !put.ReturnBody {
		return crdt.Value{}
	}
	var reason string
	switch value, err := crdt.Read(put.Update.Type(), w.Object, time.Now()); {
	case w.outdated != nil:
		reason = "this node could not read the writes that the session has seen; read the key later or at another node"
	case err != nil:
		reason = "a concurrent write has stored a value of another type under the key"
	case !value.Exists():
		reason = "the value has expired or has been deleted"
	default:
		return value
	}
	w.warnings = append(w.warnings, "The update succeeded, but there is no value to return, because "+reason+".")
	return crdt.Value{}
}

// updateExpiresNote returns the receipt note with the expiry time that an update has set, or "". A retry keeps the
// expiry of its first attempt, which is known only if the update has returned the object o.
func updateExpiresNote(put *quorum.PutRequest, o vclock.Object) string {
	end := put.Expiry
	if end != 0 && put.Attempt != 1 && put.RequestID != (vclock.RequestID{}) {
		if end = 0; len(o.Siblings) == 1 {
			end = o.Siblings[0].Expiry
		}
	}
	if end == 0 {
		return ""
	}
	return " expires=" + FormatExpiry(end)
}
