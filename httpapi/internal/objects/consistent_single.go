package objects

import (
	"net/http"
	"time"

	"cartwheel/internal/data/register"
	"cartwheel/internal/server/web"
)

// This file serves single requests for the keys of consistent types. Its functions take the request by value, so that the
// requests of ordinary buckets stay on the stack.

// getConsistent serves GET and HEAD of a key in a consistent type.
func (g *Group) getConsistent(c *web.Context, r *http.Request, o objectRequest) *web.Error {
	reply := g.runConsistent(r.Context(), newConsistentRead(o), g.timeoutOf(&o))
	reply.setHeaders(c)
	// Without this header a browser could reuse the response for a later read.
	c.Header()["Cache-Control"] = []string{"no-cache"}
	var noVTag web.Optional[string]
	switch vtag := o.params.vtag; {
	case reply.err != nil:
		return reply.err
	case reply.missing && c.FormatJSON:
		return sendObjectJSON(c, http.StatusOK, &reply.view)
	case reply.missing:
		sendNotFound(c, &reply.view)
		return nil
	case vtag.Set && parseVersionTag(vtag.Value) != parseVersionTag(reply.version):
		c.Text(http.StatusNotFound, noSuchVTag)
		return nil
	case c.FormatJSON:
		return readAsJSON(c, withQuotedVersions(r), &reply.view, noVTag)
	}
	return g.sendReadResponse(c, withQuotedVersions(r), &reply.view, noVTag)
}

// putConsistent serves a put in a consistent type. value has everything except the body and the expiry. With returnbody,
// the response has the value that this put has written, even if another write has already replaced it.
func (g *Group) putConsistent(c *web.Context, r *http.Request, o objectRequest, value register.Value) *web.Error {
	reply, e := g.writeConsistent(c, r, o, &value)
	if e != nil {
		return e
	}
	v := &reply.view
	statusWithBody, statusWithoutBody := http.StatusOK, http.StatusNoContent
	if o.keyGenerated {
		statusWithBody, statusWithoutBody = http.StatusCreated, http.StatusCreated
		c.Header()["Location"] = []string{locationHeader(c, o.key)}
	}
	if o.params.returnBody {
		switch {
		case c.FormatJSON:
			e = sendObjectJSON(c, statusWithBody, v)
		case len(value.Body) == 0:
			e = g.sendValue(c, statusWithoutBody, v, &v.visible[0], v.etag(), gzipNever)
		default:
			e = g.sendValue(c, statusWithBody, v, &v.visible[0], v.etag(), gzipNever)
		}
		if e == nil {
			return nil
		}
		// A 503 would hide that the write has been applied.
		c.Warn("The write was applied, but the response has no body, because this node's memory budget for responses is used up.")
	}
	h := web.NewHeaders(c)
	h.Set("X-Riak-Vclock", v.context)
	h.Set("Content-Type", value.ContentType)
	c.Send(statusWithoutBody)
	return nil
}

// deleteConsistent serves DELETE of a key in a consistent type.
func (g *Group) deleteConsistent(c *web.Context, r *http.Request, o objectRequest) *web.Error {
	reply, e := g.writeConsistent(c, r, o, nil)
	switch {
	case e != nil:
		return e
	case reply.missing:
		sendNotFound(c, &reply.view)
	default:
		c.Send(http.StatusNoContent)
	}
	return nil
}

// writeConsistent runs a put of value, whose body it reads, or a delete if value is nil. It sets the headers of the reply.
// It validates the whole request before it creates the built-in type, so that a malformed request creates nothing.
func (g *Group) writeConsistent(c *web.Context, r *http.Request, o objectRequest, value *register.Value) (reply consistentReply, e *web.Error) {
	if value != nil {
		if value.Body, e = g.readValue(c, r); e != nil {
			return reply, markNotApplied(c, r, e)
		}
	}
	call, e := g.newConsistentWrite(o, r.Header, parseAttempt(r.Header), value)
	if e == nil && call.needsTypeCreated() {
		if e = g.createConsistentType(c, r, &o); e == nil {
			call, e = g.newConsistentWrite(o, r.Header, parseAttempt(r.Header), value)
		}
	}
	if e != nil {
		return reply, e
	}
	reply = g.runConsistent(r.Context(), call, g.timeoutOf(&o))
	reply.setHeaders(c)
	if call.outlivesTTL && reply.err == nil {
		c.Warn("The value outlives the bucket's ttl, because a conditional write in a consistent bucket type keeps its own expiry time.")
	}
	return reply, reply.err
}

// timeoutOf returns the timeout of a single request.
func (g *Group) timeoutOf(o *objectRequest) time.Duration {
	return min(o.params.timeout.Or(g.cfg.Timeout), g.cfg.MaxTimeout)
}

// setHeaders sets the receipt, the version, the ETag and the outcome, as far as the reply has them.
func (reply *consistentReply) setHeaders(c *web.Context) {
	c.ReceiptNotes = reply.notes
	h := web.NewHeaders(c)
	h.SetReceipt(reply.receipt)
	if reply.version != "" {
		h.Set(web.VersionHeader, reply.version)
		if reply.exists() || reply.err != nil { // The version of a delete belongs to no value.
			h.Set("ETag", `"`+reply.version+`"`)
		}
	}
	if reply.outcome != "" {
		h.Set(web.OutcomeHeader, reply.outcome)
	}
}
