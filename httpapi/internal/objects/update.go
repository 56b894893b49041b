package objects

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// runUpdate validates the headers of a single update, and runs it.
func (q *Request) runUpdate() *web.Error {
	if e := cmp.Or(checkUpdateHeaders(q.c, q.header), q.ParseIdempotencyKey()); e != nil {
		return e
	}
	if e := cmp.Or(q.bindKey(), q.parseRequestID()); e != nil {
		return e
	}
	return q.runSingle()
}

// checkUpdateHeaders rejects conditional headers, because ignoring them would apply an operation that the client wants
// to prevent. It warns about metadata, which a value of a data type cannot hold.
func checkUpdateHeaders(c *web.Context, h http.Header) *web.Error {
	hasMetadata := false
	for name := range h {
		switch name {
		case "If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "X-Riak-If-Not-Modified", web.VersionHeader:
			return web.Errorf(http.StatusBadRequest, web.BadHeader, "the header %s is not allowed, because an update of a counter or another data type "+
				"cannot be conditional; to make a retry safe, send an Idempotency-Key instead\n", web.HeaderName(name))
		case "Content-Encoding":
			if coding := web.HeaderValue(h, name); coding != "" && !strings.EqualFold(coding, "identity") {
				return web.NewError(http.StatusUnsupportedMediaType, web.BadHeader,
					"Content-Encoding is not supported for updates; send the operation uncompressed\n")
			}
		default:
			hasMetadata = hasMetadata || name == "Link" || strings.HasPrefix(name, "X-Riak-Meta-") || strings.HasPrefix(name, "X-Riak-Index-")
		}
	}
	const noEffect = " and Link have no effect on an update, because a data type stores no metadata."
	if hasMetadata && c.V1 {
		return web.BadRequest(web.BadHeader, "The headers X-Cartwheel-Meta-*, X-Cartwheel-Index-*"+noEffect)
	} else if hasMetadata {
		c.Warn("The headers X-Riak-Meta-*, X-Riak-Index-*" + noEffect)
	}
	return nil
}

// ParseUpdate implements [keyops.Source].
func (q *Request) ParseUpdate(t crdt.Type, body []byte) (update *crdt.Update, _ error) {
	const growth = 16 // The parsed form of a list of short elements is this much larger than its JSON.
	var e *web.Error
	switch {
	case q.isIncrement:
		update, e = parseIncrement(body, q.header)
	case q.reserveBody(min(growth*int64(len(body)), web.OversizedBytes/2)):
		update, e = parseOperation(t, body, q.header, q.KeyHash)
	default:
		e = web.OutOfBodyMemory()
	}
	if e == nil {
		e = q.rejectEmptyContext(update)
	}
	if e != nil {
		return nil, e
	}
	q.removesUnseen = update.RequiresRead()
	return update, nil
}

// rejectEmptyContext refuses an update whose context is probably missing by mistake, as after a failed read. Without a context,
// a remove would also undo the updates that its client has not seen. Riak accepts such an update.
func (q *Request) rejectEmptyContext(update *crdt.Update) *web.Error {
	header := q.header["X-Riak-Vclock"]
	isEmpty := update.HasEmptyContext() || len(header) > 0 && header[0] == ""
	if !q.v1 || !isEmpty {
		return nil
	}
	return web.BadRequest(web.BadContext, "the context is empty or null, so nothing was changed; "+
		"send the context of a read, or omit it to apply the operation to the current value")
}

// parseOperation parses a JSON operation on a value of type t, together with its context. The context is either a member
// of the operation or the header X-Riak-Vclock.
func parseOperation(t crdt.Type, body []byte, h http.Header, keyHash uint64) (*crdt.Update, *web.Error) {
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
	clock, err := vclock.DecodeContext(context, keyHash)
	switch {
	case errors.Is(err, vclock.ErrContextForeign):
		return nil, web.BadRequest(web.BadContext, "the context belongs to another key or another cluster; "+
			"read this key and use the context from that response")
	case err != nil && isSessionToken(context, keyHash):
		return nil, tokenAsContextError("the context")
	case err != nil:
		return nil, web.BadRequest(web.BadContext, "the context is corrupt; send it exactly as a read returned it")
	}
	update.Context = clock.Unmarked()
	return update, nil
}

func contextNotAllowedError(t crdt.Type) *web.Error {
	return web.Errorf(http.StatusBadRequest, web.BadContext, "an update of the data type %s must not have a context or an %s header, "+
		"because only sets and maps have removals\n", t, web.HeaderName("X-Riak-Vclock"))
}
