package objects

import (
	"bufio"
	"net/http"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// This file implements format=json, which returns an object as one JSON document in the form of a batch's response line.
//
// Below web.V1Prefix, a read has the same HTTP status in every format. On the other paths, the HTTP status is 200, and the
// document's status tells a value, siblings and a missing key apart.

// readAsJSON responds to a read with format=json. vtag and conditional headers work as in any other read. The Accept
// headers do not apply, because the document can carry every value.
func (q *Request) readAsJSON(h http.Header, vtag web.Optional[string]) *web.Error {
	c, v := q.c, &q.Result.View
	if !v.Exists() && q.v1 {
		return q.sendObjectJSON(http.StatusNotFound)
	}
	if !v.Exists() {
		return q.sendObjectJSON(http.StatusOK)
	}
	conditions := validators{exists: true, modified: v.LastModified(), needsETag: q.v1}
	if vtag.Set {
		picked := findByVTag(v, vtag.Value)
		if picked == nil {
			sendTextWithReceipt(c, v, http.StatusNotFound, noSuchVTag)
			return nil
		}
		v.Visible = []vclock.Sibling{*picked}
	}
	conditions.etag = v.ETag()
	switch status := checkReadConditions(h, conditions, q.Config.Clock.Now); status {
	case 0:
		return q.sendObjectJSON(http.StatusOK)
	case http.StatusNotModified:
		setObjectJSONHeaders(c, v)
		c.Send(status)
	default:
		sendTextWithReceipt(c, v, status, conditionFailed)
	}
	return nil
}

// sendObjectJSON responds with the result as a JSON document, for format=json. It returns an
// error only if the response budget is exhausted.
func (q *Request) sendObjectJSON(status int) *web.Error {
	c, v := q.c, &q.Result.View
	doc := render.NewResult(v, c.ReceiptNotes, q.renderOptions())
	if q.params.omitContext && doc.Status == http.StatusConflict {
		doc.Error += " To get the context, read the key in a batch, or without include_context=false."
	}
	if status != http.StatusConflict {
		doc.AcceptConflict()
	}
	if v.Exists() {
		if e := reserveResponse(c, doc.ValueBytes); e != nil {
			return e
		}
	} else if q.Action == keyops.Put {
		// The value has already expired or has lost against a concurrent delete. The write still succeeded, so this is no error.
		doc = render.Result{Key: doc.Key, Status: http.StatusNoContent, Context: doc.Context, Receipt: doc.Receipt, Deleted: true}
	}
	setObjectJSONHeaders(c, v)
	sendJSONLine(c, status, &doc)
	return nil
}

// setObjectJSONHeaders sets the receipt, Cache-Control, X-Riak-Vclock and a weak ETag for a
// format=json response. The value's own content type and metadata go into the JSON body instead.
func setObjectJSONHeaders(c *web.Context, v *keyops.View) {
	h := web.NewHeaders(c)
	h.SetReceipt(v.Receipt)
	// The context can change under the same ETag, and a 304 could not replace the context in a cached body.
	h.Set("Cache-Control", "no-store")
	setContextHeader(&h, v)
	if v.Exists() {
		// The tag is weak because the receipt in the document can differ between two reads of the same value.
		h.Set("ETag", "W/"+v.ETag())
	}
}

// sendJSONLine responds with doc as one line of JSON. Large values are streamed, so that they are
// never in memory in their escaped form.
func sendJSONLine(c *web.Context, status int, doc *render.Result) {
	c.Header()["Content-Type"] = []string{"application/json"}
	if !doc.IsEncodedInPieces() {
		c.Send(status, new(render.Encoder).Encode(doc))
		return
	}
	c.WriteHeader(status)
	if c.Head {
		return
	}
	// As in Context.Send, a write error means that the client has disconnected, and needs no
	// handling.
	out := bufio.NewWriterSize(c, 16<<10)
	if doc.WriteStreamed(out) == nil {
		_ = out.Flush()
	}
}

// renderOptions returns the form of JSON results that the query asks for.
func (q *Request) renderOptions() render.Options {
	return render.Options{IncludeSketch: q.params.includeSketch, InlineJSON: q.params.inlineJSON.Or(q.v1), V1: q.v1}
}
