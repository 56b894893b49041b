package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/gorilla/mux"
)

// Context holds the state of one request. It is also the request's http.ResponseWriter, and records
// the status for the metrics. Contexts are pooled, so a handler must not use its Context after it
// has returned.
type Context struct {
	http.ResponseWriter

	// Op labels the request in the metrics. It starts as the route's Op. A handler may replace it
	// with an Op that is predefined or belongs to another registered route.
	Op *Op
	// Head is true for a HEAD request, whose response has no body.
	Head bool
	// FormatJSON is true if the query asks for format=json. Errors are then sent in that format too.
	FormatJSON bool
	// Inert omits the sandbox policy from the response. Set it only for a type that IsInert accepts.
	Inert bool
	// ReceiptNotes is appended to the receipt header. Each note starts with a space.
	ReceiptNotes string
	// Cache survives when the Context returns to the pool. A handler may keep parsed data there that
	// the next request is likely to need, but must expect to find a value of another type.
	Cache any

	router *Router
	match  mux.RouteMatch // its Vars are never nil
	start  time.Time
	caller caller
	cors   bool      // CORS is enabled
	origin string    // the origin of the requesting page, if CORS allows it
	status int       // 0 until the header is written
	unread io.Reader // the rest of the body, if it must be discarded before the response
	taken  int64     // bytes reserved from Router.BodyBudget
	held   int64     // bytes reserved from Router.ResponseBudget

	// These caches survive when the Context returns to the pool.
	last      spelledReceipt
	lastQuery cachedQueryCheck
}

// Pattern returns the path template that the request matched, or "" if it matched none.
func (c *Context) Pattern() string {
	if res, ok := c.match.Handler.(*resource); ok {
		return res.path
	}
	return ""
}

// PathVar returns a variable of the path template without decoding it, or "" if the template has no
// such variable.
func (c *Context) PathVar(name string) string { return c.match.Vars[name] }

// Abort closes the connection in the middle of a response, so that the client cannot mistake the
// response for a complete one. The request is counted with the given status. Abort does not return.
func (c *Context) Abort(status int) {
	c.status = status
	panic(http.ErrAbortHandler)
}

// sendErrorDocument sends an error in the form of a format=json response.
func (c *Context) sendErrorDocument(status int, text string) {
	doc := struct {
		Key     string `json:"key,omitempty"`
		Status  int    `json:"status"`
		Error   string `json:"error,omitempty"`
		Receipt string `json:"receipt,omitempty"`
	}{Status: status, Error: strings.TrimSuffix(text, "\n"), Receipt: HeaderValue(c.Header(), "X-Cartwheel-Receipt")}
	if key, e := PathKey(c); e == nil { // A malformed path has no key to report.
		doc.Key = key.Key
	}
	c.JSON(status, doc)
}

// finish counts the request and gives x back. It logs a panic, and answers if nothing was sent yet. The process lives on:
// other requests need its data.
func (c *Context) finish(r *http.Request) {
	c.dropTaken()
	if c.held > 0 {
		c.router.ResponseBudget.Give(c.held)
	}
	if v := recover(); v == http.ErrAbortHandler { // net/http cuts the connection, so that the answer is not taken for a whole one
		c.router.Metrics.Count(c.Op, c.status, time.Since(c.start))
		panic(v)
	} else if v != nil {
		c.router.cfg.Logger.Error("panic", "method", r.Method, "path", r.URL.EscapedPath(), "err", fmt.Sprint(v), "stack", string(debug.Stack()))
		if c.status != 0 {
			c.router.Metrics.Count(c.Op, http.StatusInternalServerError, time.Since(c.start))
			panic(http.ErrAbortHandler) // part of the answer is out: only a cut connection says that it is not whole
		}
		c.Header()["Connection"] = []string{"close"}
		c.Text(http.StatusInternalServerError, "Error:\ninternal error\n")
	}
	c.router.Metrics.Count(c.Op, c.status, time.Since(c.start))
	c.release()
}

// release gives x back, empty but for its map, its last receipt and its last query.
func (c *Context) release() {
	vars := c.match.Vars
	clear(vars)
	*c = Context{router: c.router, Cache: c.Cache, match: mux.RouteMatch{Vars: vars}, last: c.last, lastQuery: c.lastQuery}
	c.router.contexts.Put(c)
}

// WriteHeader notes the first status and passes it on, once the request has come to its end.
func (c *Context) WriteHeader(status int) {
	c.dropBody()
	c.begin(status)
	c.ResponseWriter.WriteHeader(status)
}

// Write notes that the answer has begun and passes b on.
func (c *Context) Write(b []byte) (int, error) {
	c.begin(http.StatusOK)
	return c.ResponseWriter.Write(b)
}

// Unwrap gives http.ResponseController the server's own writer.
func (c *Context) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// countedByServer is up to which length of a body net/http sets Content-Length by itself. A header less is worth it: a map
// with more than eight entries is slower.
const countedByServer = 2000

// Send writes header and body. A write error means that the client is gone, which the
// server notices by itself.
func (c *Context) Send(status int, body ...[]byte) {
	if status != http.StatusNoContent && status != http.StatusNotModified {
		n := 0
		for _, b := range body {
			n += len(b)
		}
		// The server counts bodies that fit its buffer, and none of the answers to HEAD.
		if n > countedByServer || c.Head {
			c.Header()["Content-Length"] = []string{strconv.Itoa(n)}
		}
	}
	if status == http.StatusNoContent && len(c.Header()["Content-Type"]) == 0 {
		c.Header()["Content-Type"] = []string{"text/plain"} // of nothing: some clients look at it first
	}
	c.WriteHeader(status)
	if c.Head {
		return
	}
	for _, b := range body {
		if _, err := c.Write(b); err != nil {
			return
		}
	}
}

// Text responds with plain text, which should end in a newline. For format=json, the text is an error, and is sent
// in a JSON document.
func (c *Context) Text(status int, text string) {
	if c.FormatJSON {
		c.sendErrorDocument(status, text)
		return
	}
	c.Header()["Content-Type"] = []string{"text/plain"}
	c.Send(status, []byte(text))
}

// JSON answers with v. It must be a value that encoding/json can encode.
func (c *Context) JSON(status int, v any) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false) // addresses and arrows stay readable; nothing here is put into pages
	if err := enc.Encode(v); err != nil {
		panic("httpapi: encode a response: " + err.Error())
	}
	c.Header()["Content-Type"] = []string{"application/json"}
	c.Send(status, b.Bytes())
}

// jsonError answers with {"error": text}, the form of everything that is not the object API.
func (c *Context) jsonError(status int, text string) {
	c.JSON(status, map[string]string{"error": text})
}

// SendError answers with a failure and counts it: in plain text, as clients of objects read it.
func (c *Context) SendError(e *Error) {
	c.RecordError(e)
	c.Text(e.Status, e.Text)
}

// sendJSONError is refuse for the other resources.
func (c *Context) sendJSONError(e *Error) {
	c.RecordError(e)
	c.jsonError(e.Status, strings.TrimSuffix(e.Text, "\n"))
}

// sendErrorAs is refuse if the request is about an object, else refuseJSON.
func (c *Context) sendErrorAs(object bool, e *Error) {
	if object {
		c.SendError(e)
	} else {
		c.sendJSONError(e)
	}
}

func (c *Context) RecordError(e *Error) {
	c.router.CountRejection(e)
	if e.Retry {
		c.Header()["Retry-After"] = []string{"1"}
	}
}

func (rt *Router) CountRejection(e *Error) {
	if e.Reason != 0 {
		rt.Metrics.rejected[e.Reason].Inc()
	}
}

const policyHeader = "Content-Security-Policy"

// These protect every answer. Values are whatever a writer sent: opened in a browser they are shown, but no
// script runs, nothing is loaded, and they are not of the node's origin. Nor is text taken for a page. Values of inert
// types go without the first.
var (
	// The Go client recognizes a node by this text, so it must not change.
	sandbox = []string{"default-src 'none'; style-src 'unsafe-inline'; sandbox"}
	nosniff = []string{"nosniff"}
)

// begin notes the first status and protects the answer. A page of the node's own keeps the policy that it has set.
func (c *Context) begin(status int) {
	if c.status != 0 {
		return
	}
	c.status = status
	h := c.Header()
	h["X-Content-Type-Options"] = nosniff
	if !c.Inert && len(h[policyHeader]) == 0 {
		h[policyHeader] = sandbox
	}
	if c.cors {
		c.addCORS(h)
	}
}

// IsInert reports whether browsers that guess no types show or save such a value, and never run it. Parameters may change
// that, so only whole texts count.
func IsInert(contentType string) bool {
	switch contentType {
	case "application/octet-stream", "application/json", "text/plain", "text/plain; charset=utf-8":
		return true
	}
	return false
}
