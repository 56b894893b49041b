package httpapi

import (
	"encoding/hex"
	"net/http"

	"cartwheel/quorum"
)

// deleteObject answers DELETE of an object.
func (a *API) deleteObject(x *exchange, r *http.Request) *failure {
	o, f := a.object(x, r)
	if f != nil {
		return f
	}
	if o.params.rw.set && (o.params.r.set || o.params.w.set) {
		x.warn(`"rw" has no effect when r or w is given.`)
	}
	if o.name, f = idempotencyKey(r.Header); f != nil {
		return f
	}
	if f := a.checkType(o.key); f != nil {
		return f
	}
	if f := a.bindContexts(&o); f != nil {
		return f
	}
	del, n, f := a.deletion(&o, r.Header, a.deleteOptions(&o))
	if f != nil {
		return f
	}
	found, got, f := a.precheck(x, r, &o, intent{n, del.RequestID, &del.Options})
	if f != nil || found == answered {
		return f
	}
	if found == overtaken {
		x.deleted(got.Receipt)
		return nil
	}
	if found == unhindered {
		del.Context = writeContext(http.MethodDelete, r.Header, del.Context, got.Object.Context())
	}
	del.HasContext = del.HasContext || n.target
	done, err := a.cfg.Coordinator.Delete(r.Context(), del)
	if err != nil {
		return x.failed(a.withWriteHint(err, opDelete, &o, del.Options), done.Receipt, del.Timeout > 0)
	}
	if v, ok := foundNothing(&o, del.Lossy, n.target && found == unhindered, got, done); ok {
		x.notFound(&v)
		return nil
	}
	x.deleted(done.Receipt)
	return nil
}

// foundNothing returns the view of an object that had nothing to delete. looked says that got was read to find that out.
//
// A named delete has written a tombstone all the same. Without it nobody would know the name, and another try would delete what
// was stored since.
func foundNothing(o *object, lossy, looked bool, got quorum.GetResult, done quorum.DeleteResult) (view, bool) {
	switch {
	case done.NotFound:
		return newView(o.key, done.Object, lossy, o.bind, done.Receipt), true
	case looked:
		v := newView(o.key, got.Object, lossy, o.bind, got.Receipt)
		return v, !v.exists()
	}
	return view{}, false
}

// deletion reads what a delete says of itself, and what it needs to know.
//
// A tombstone with a context hides the same whenever it is written. Without one, or where the
// last write wins, it hides what it finds, and a repetition would find what was written since.
// So a delete with a request id is then treated as one with an Idempotency-Key always is: the
// owners remember it, also after the tombstone was replaced, and are asked first.
func (a *API) deletion(o *object, h http.Header, options quorum.Options) (del quorum.DeleteRequest, n need, f *failure) {
	del = quorum.DeleteRequest{Key: o.key, Room: &a.bodies, Options: options}
	if del.RequestID, f = requestID(h); f != nil {
		return del, n, f
	}
	del.Attempt = attempts(h)
	if del.Context, del.HasContext, f = causalContext(h, o.bind); f != nil {
		return del, n, f
	}
	name := o.name
	n.named = name != ""
	if !n.named && header(h, "X-Cartwheel-Request-Id") != "" {
		name = hex.EncodeToString(del.RequestID[:])
		n.named = !del.HasContext || del.Lossy
	}
	if name != "" {
		del.RequestID = namedRequest(namesDelete, o.key, name)
	}
	n.conditions = conditional(http.MethodDelete, h)
	n.target = !del.HasContext && n != need{} // else the coordinator looks for it
	return del, n, nil
}

func (x *exchange) deleted(receipt quorum.Receipt) {
	h := newHeaders(x)
	h.receipt(receipt)
	x.send(http.StatusNoContent)
}
