package httpapi

import (
	"bufio"
	"net/http"
	"strings"
	"time"

	"cartwheel/vclock"
)

// This file implements format=json, which returns an object as one JSON document in the form of a batch's response line.
//
// A value, siblings and a missing key are all successful reads, so the HTTP status is 200 and the document's status tells
// them apart. "curl -f" then fails only on real errors, and does not discard the context of a tombstone.

// readAsJSON responds to a read with format=json. vtag and conditional headers work as in any other read. The Accept
// headers do not apply, because the document can carry every value.
func (x *exchange) readAsJSON(r *http.Request, v *view, vtag optional[string]) *failure {
	if !v.exists() {
		return x.sendObjectJSON(http.StatusOK, v)
	}
	conditions := validators{exists: true, modified: v.modified()}
	if vtag.set {
		picked := v.find(vtag.value)
		if picked == nil {
			x.plain(v, http.StatusNotFound, noSuchVTag)
			return nil
		}
		v.shown = []vclock.Sibling{*picked}
	}
	conditions.etag = v.etag()
	switch status := readStatus(r.Header, conditions, time.Now); status {
	case 0:
		return x.sendObjectJSON(http.StatusOK, v)
	case http.StatusNotModified:
		x.setObjectJSONHeaders(v)
		x.send(status)
	default:
		x.plain(v, status, conditionFailed)
	}
	return nil
}

// storedAsJSON responds to an acknowledged write with returnbody=true and format=json.
func (x *exchange) storedAsJSON(v *view, created bool) *failure {
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	if v.exists() {
		return x.sendObjectJSON(status, v)
	}
	// The value has already expired or has lost against a concurrent delete. The write still succeeded, so this is no error.
	doc := batchAnswer{Key: v.key.Key, Status: http.StatusNoContent, Context: v.context, Deleted: true}
	doc.attest(v.receipt, x.notes)
	x.setObjectJSONHeaders(v)
	x.sendJSONLine(status, &doc)
	return nil
}

func (x *exchange) sendObjectJSON(status int, v *view) *failure {
	if v.exists() {
		if f := x.hold(v); f != nil {
			return f
		}
	}
	doc := shownValue(v, x.notes)
	x.setObjectJSONHeaders(v)
	x.sendJSONLine(status, &doc)
	return nil
}

// setObjectJSONHeaders sets the headers that describe the document. Those of the value are fields of the document.
func (x *exchange) setObjectJSONHeaders(v *view) {
	h := newHeaders(x)
	h.receipt(v.receipt)
	h.set("Cache-Control", "no-cache")
	if v.context != "" {
		h.set("X-Riak-Vclock", v.context)
	}
	if v.exists() {
		// The tag is weak because the receipt in the document can differ between two reads of the same value.
		h.set("ETag", "W/"+v.etag())
	}
}

// sendErrorJSON responds with the document of a failed request. The HTTP status is that of the error.
func (x *exchange) sendErrorJSON(status int, text string) {
	doc := batchAnswer{Status: status, Error: strings.TrimSuffix(text, "\n"), Receipt: header(x.Header(), "X-Cartwheel-Receipt")}
	if key, f := pathKey(x); f == nil { // A malformed path has no key to report.
		doc.Key = key.Key
	}
	x.sendJSONLine(status, &doc)
}

// sendJSONLine sends a document. Large values are streamed, so that they are never in memory in their escaped form.
func (x *exchange) sendJSONLine(status int, doc *batchAnswer) {
	x.Header()["Content-Type"] = []string{"application/json"}
	if doc.values == nil {
		x.send(status, doc.encode())
		return
	}
	x.WriteHeader(status)
	if x.head {
		return
	}
	// As in exchange.send, a write error means that the client is gone, which the server notices by itself.
	out := bufio.NewWriterSize(x, 16<<10)
	if doc.stream(out) == nil {
		_ = out.Flush()
	}
}
