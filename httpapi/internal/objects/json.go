package objects

import (
	"bufio"
	"net/http"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// This file implements format=json, which returns an object as one JSON document in the form of a batch's response line.
//
// A value, siblings and a missing key are all successful reads, so the HTTP status is 200 and the document's status tells
// them apart. "curl -f" then fails only on real errors, and does not discard the context of a tombstone.

// readAsJSON responds to a read with format=json. vtag and conditional headers work as in any other read. The Accept
// headers do not apply, because the document can carry every value.
func readAsJSON(c *web.Context, r *http.Request, v *view, vtag web.Optional[string]) *web.Error {
	if !v.exists() {
		return sendObjectJSON(c, http.StatusOK, v)
	}
	conditions := validators{exists: true, modified: v.lastModified()}
	if vtag.Set {
		picked := v.findByVTag(vtag.Value)
		if picked == nil {
			sendTextWithReceipt(c, v, http.StatusNotFound, noSuchVTag)
			return nil
		}
		v.visible = []vclock.Sibling{*picked}
	}
	conditions.etag = v.etag()
	switch status := checkReadConditions(r.Header, conditions, time.Now); status {
	case 0:
		return sendObjectJSON(c, http.StatusOK, v)
	case http.StatusNotModified:
		setObjectJSONHeaders(c, v)
		c.Send(status)
	default:
		sendTextWithReceipt(c, v, status, conditionFailed)
	}
	return nil
}

// storedAsJSON responds to an acknowledged write with returnbody=true and format=json. The status
// is 201 if created is true, which means that the node has generated the key, and otherwise 200.
func storedAsJSON(c *web.Context, v *view, created bool) *web.Error {
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	if v.exists() {
		return sendObjectJSON(c, status, v)
	}
	// The value has already expired or has lost against a concurrent delete. The write still succeeded, so this is no error.
	doc := Result{Key: v.key.Key, Status: http.StatusNoContent, Context: v.context, Deleted: true}
	doc.setReceipt(v.receipt, c.ReceiptNotes)
	setObjectJSONHeaders(c, v)
	sendJSONLine(c, status, &doc)
	return nil
}

// sendObjectJSON responds with the object in v as a JSON document, for format=json. It returns an
// error only if the response budget is exhausted.
func sendObjectJSON(c *web.Context, status int, v *view) *web.Error {
	if v.exists() {
		if e := reserveResponseMemory(c, v); e != nil {
			return e
		}
	}
	doc := resultFromView(v, c.ReceiptNotes)
	setObjectJSONHeaders(c, v)
	sendJSONLine(c, status, &doc)
	return nil
}

// setObjectJSONHeaders sets the receipt, Cache-Control, X-Riak-Vclock and a weak ETag for a
// format=json response. The value's own content type and metadata go into the JSON body instead.
func setObjectJSONHeaders(c *web.Context, v *view) {
	h := web.NewHeaders(c)
	h.SetReceipt(v.receipt)
	h.Set("Cache-Control", "no-cache")
	if v.context != "" {
		h.Set("X-Riak-Vclock", v.context)
	}
	if v.exists() {
		// The tag is weak because the receipt in the document can differ between two reads of the same value.
		h.Set("ETag", "W/"+v.etag())
	}
}

// sendJSONLine responds with doc as one line of JSON. Large values are streamed, so that they are
// never in memory in their escaped form.
func sendJSONLine(c *web.Context, status int, doc *Result) {
	c.Header()["Content-Type"] = []string{"application/json"}
	if doc.streamed == nil {
		c.Send(status, doc.encode())
		return
	}
	c.WriteHeader(status)
	if c.Head {
		return
	}
	// As in Context.Send, a write error means that the client has disconnected, and needs no
	// handling.
	out := bufio.NewWriterSize(c, 16<<10)
	if doc.writeStreamed(out) == nil {
		_ = out.Flush()
	}
}
