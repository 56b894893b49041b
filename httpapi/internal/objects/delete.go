package objects

import (
	"encoding/hex"
	"net/http"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// deleteObject answers DELETE of an object.
func (g *Group) deleteObject(c *web.Context, r *http.Request) *web.Error {
	o, e := g.object(c, r)
	if e != nil {
		return e
	}
	if o.params.rw.Set && (o.params.r.Set || o.params.w.Set) {
		c.Warn(`"rw" has no effect when r or w is given.`)
	}
	if o.name, e = idempotencyKey(r.Header); e != nil {
		return e
	}
	if e := g.router.CheckType(o.key); e != nil {
		return e
	}
	if e := g.bindContexts(&o); e != nil {
		return e
	}
	del, n, e := g.deletion(&o, r.Header, g.deleteOptions(&o))
	if e != nil {
		return e
	}
	found, got, e := g.precheck(c, r, &o, intent{n, del.RequestID, &del.Options})
	if e != nil || found == answered {
		return e
	}
	if found == overtaken {
		deleted(c, got.Receipt)
		return nil
	}
	if found == unhindered {
		del.Context = writeContext(http.MethodDelete, r.Header, del.Context, got.Object.Context())
	}
	del.HasContext = del.HasContext || n.target
	done, err := g.cfg.Coordinator.Delete(r.Context(), del)
	if err != nil {
		return c.CoordinatorError(g.withWriteHint(err, web.OpDelete, &o, del.Options), done.Receipt, del.Timeout > 0)
	}
	if v, ok := foundNothing(&o, del.Lossy, n.target && found == unhindered, got, done); ok {
		notFound(c, &v)
		return nil
	}
	deleted(c, done.Receipt)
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
func (g *Group) deletion(o *object, h http.Header, options quorum.Options) (del quorum.DeleteRequest, n need, e *web.Error) {
	del = quorum.DeleteRequest{Key: o.key, Room: &g.router.BodyBudget, Options: options}
	if del.RequestID, e = requestID(h); e != nil {
		return del, n, e
	}
	del.Attempt = attempts(h)
	if del.Context, del.HasContext, e = causalContext(h, o.bind); e != nil {
		return del, n, e
	}
	name := o.name
	n.named = name != ""
	if !n.named && web.HeaderValue(h, "X-Cartwheel-Request-Id") != "" {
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

func deleted(c *web.Context, receipt quorum.Receipt) {
	h := web.NewHeaders(c)
	h.SetReceipt(receipt)
	c.Send(http.StatusNoContent)
}
