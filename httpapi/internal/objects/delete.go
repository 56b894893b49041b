package objects

import (
	"encoding/hex"
	"net/http"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// deleteObject serves DELETE of an object. It reads the object first if the delete is conditional
// or may be a retry. It responds with 204, or with 404 if the delete has found no live value.
func (g *Group) deleteObject(c *web.Context, r *http.Request) *web.Error {
	o, e := g.parseObjectRequest(c, r)
	if e != nil {
		return e
	}
	if o.params.rw.Set && (o.params.r.Set || o.params.w.Set) {
		c.Warn(`"rw" has no effect when r or w is given.`)
	}
	if o.idempotencyKey, e = parseIdempotencyKey(r.Header); e != nil {
		return e
	}
	if e := g.checkType(&o); e != nil {
		return e
	}
	if e := g.bindRequest(c, r, &o); e != nil {
		return e
	}
	if o.kind != ordinaryType {
		return g.deleteConsistent(c, r, o)
	}
	del, n, e := g.parseDelete(&o, r.Header, g.deleteOptions(&o))
	if e != nil {
		return e
	}
	outcome, got, e := g.precheckWrite(c, r, &o, pendingWrite{n, del.RequestID, &del.Options})
	if e != nil || outcome == writeRejected {
		return e
	}
	if outcome == writeSuperseded {
		c.Warn(replayWarning)
		sendDeleted(c, got.Receipt)
		return nil
	}
	if outcome == writeAllowed {
		del.Context = effectiveContext(http.MethodDelete, r.Header, del.Context, got.Object.Context())
	}
	del.HasContext = del.HasContext || n.deletesCurrent
	done, err := g.coordinatorFor(&o).Delete(r.Context(), del)
	if err != nil {
		return c.CoordinatorError(g.withWriteHint(err, web.OpDelete, &o, del.Options), done.Receipt, del.Timeout > 0)
	}
	if v, ok := viewIfNothingDeleted(&o, del.Lossy, n.deletesCurrent && outcome == writeAllowed, got, done); ok {
		sendNotFound(c, &v)
		return nil
	}
	if isOutdatedDelete(&del, outcome, done.Written, time.Now()) {
		c.Warn(replayWarning)
	}
	sendDeleted(c, done.Receipt)
	return nil
}

// viewIfNothingDeleted returns the view for a 404 response, and true, if the delete found no live
// value. lastWriteWins is the bucket's setting, and prechecked means that got holds the values that
// the delete replaced.
//
// An idempotent delete has written a tombstone even then. Without the tombstone the replicas would
// not remember the request id, and a retry could delete a newer value.
func viewIfNothingDeleted(o *objectRequest, lastWriteWins, prechecked bool, got quorum.GetResult, done quorum.DeleteResult) (view, bool) {
	switch {
	case done.NotFound:
		return o.view(done.Object, lastWriteWins, done.Receipt), true
	case prechecked:
		v := o.view(got.Object, lastWriteWins, got.Receipt)
		return v, !v.exists()
	}
	return view{}, false
}

// parseDelete builds the coordinator's request from the headers of a delete, and returns the
// reasons for reading the object first.
//
// A delete with a context always removes the same values. A delete without a context, or in a
// last-write-wins bucket, removes the current values, so its retry could remove newer ones. Such a
// delete with a request id is therefore treated like one with an Idempotency-Key: the owners
// remember the id even after the tombstone is replaced, and the precheck asks them for it.
func (g *Group) parseDelete(o *objectRequest, h http.Header, options quorum.Options) (del quorum.DeleteRequest, n precheckReasons, e *web.Error) {
	del = quorum.DeleteRequest{Key: o.key, Room: &g.router.BodyBudget, Options: options}
	if del.RequestID, e = parseRequestID(h); e != nil {
		return del, n, e
	}
	del.Attempt = parseAttempt(h)
	if del.Context, del.HasContext, e = parseContext(h, o.bind); e != nil {
		return del, n, e
	}
	name := o.idempotencyKey
	n.idempotent = name != ""
	if !n.idempotent && web.HeaderValue(h, "X-Cartwheel-Request-Id") != "" {
		name = hex.EncodeToString(del.RequestID[:])
		n.idempotent = !del.HasContext || del.Lossy
	}
	if name != "" {
		del.RequestID = deriveRequestID(purposeDelete, o.key, name)
	}
	del.ReturnBody = n.idempotent // isOutdatedDelete needs the object.
	n.conditional = isConditional(http.MethodDelete, h)
	if o.dataType != crdt.None && !n.conditional {
		// The replicas recognize the retry of a typed delete. Only its conditions need to know about the first attempt.
		n.idempotent = false
	}
	// Without any other reason for a precheck, the coordinator reads the current values itself.
	n.deletesCurrent = !del.HasContext && n != precheckReasons{}
	return del, n, nil
}

// sendDeleted responds to a successful delete with 204 and the receipt.
func sendDeleted(c *web.Context, receipt quorum.Receipt) {
	h := web.NewHeaders(c)
	h.SetReceipt(receipt)
	c.Send(http.StatusNoContent)
}
