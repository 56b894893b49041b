package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/gorilla/mux"

	"cartwheel/quorum"
)

// exchange is one request on its way through the API. Handlers get it as their ResponseWriter. It also keeps what the
// router has found, and what the counters need to know of the answer.
//
// Exchanges are used again, so nobody may keep one after its handler has returned.
type exchange struct {
	http.ResponseWriter
	api     *API
	match   mux.RouteMatch // of the path; its Vars are never nil
	start   time.Time
	op      op
	caller  caller
	cors    bool      // CORS is enabled
	origin  string    // of the page that sent the request, if CORS allows it
	status  int       // 0 until the header is written
	head    bool      // a HEAD request: headers alone
	old     bool      // the path is an old one, and so are those of the answer
	asJSON  bool      // the response, including an error, is the document of format=json
	inert   bool      // the answer is a value that needs no policy
	packing packing   // of the value
	notes   string    // what the receipt says beside the levels, each with a space before it
	unread  io.Reader // the body, if the rest of it is to be read and dropped before the answer
	taken   int64     // bytes of api.bodies
	held    int64     // bytes of api.answers
	last    spelledReceipt
	query   parsedQuery
}

// spelledReceipt is a receipt with its text. It outlives its request, as the next one mostly has the same.
type spelledReceipt struct {
	of   quorum.Receipt
	text string
}

// finish counts the request and gives x back. It logs a panic, and answers if nothing was sent yet. The process lives on:
// other requests need its data.
func (x *exchange) finish(r *http.Request) {
	x.dropTaken()
	if x.held > 0 {
		x.api.answers.Give(x.held)
	}
	if v := recover(); v == http.ErrAbortHandler { // net/http cuts the connection, so that the answer is not taken for a whole one
		x.api.metrics.count(x.op, x.status, time.Since(x.start))
		panic(v)
	} else if v != nil {
		x.api.cfg.Logger.Error("panic", "method", r.Method, "path", r.URL.EscapedPath(), "err", fmt.Sprint(v), "stack", string(debug.Stack()))
		if x.status != 0 {
			x.api.metrics.count(x.op, http.StatusInternalServerError, time.Since(x.start))
			panic(http.ErrAbortHandler) // part of the answer is out: only a cut connection says that it is not whole
		}
		x.Header()["Connection"] = []string{"close"}
		x.text(http.StatusInternalServerError, "Error:\ninternal error\n")
	}
	x.api.metrics.count(x.op, x.status, time.Since(x.start))
	x.release()
}

// release gives x back, empty but for its map, its last receipt and its last query.
func (x *exchange) release() {
	vars := x.match.Vars
	clear(vars)
	*x = exchange{api: x.api, match: mux.RouteMatch{Vars: vars}, last: x.last, query: x.query}
	x.api.exchanges.Put(x)
}

// WriteHeader notes the first status and passes it on, once the request has come to its end.
func (x *exchange) WriteHeader(status int) {
	x.dropBody()
	x.begin(status)
	x.ResponseWriter.WriteHeader(status)
}

// Write notes that the answer has begun and passes b on.
func (x *exchange) Write(b []byte) (int, error) {
	x.begin(http.StatusOK)
	return x.ResponseWriter.Write(b)
}

// Unwrap gives http.ResponseController the server's own writer.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// countedByServer is up to which length of a body net/http sets Content-Length by itself. A header less is worth it: a map
// with more than eight entries is slower.
const countedByServer = 2000

// send writes header and body. A write error means that the client is gone, which the
// server notices by itself.
func (x *exchange) send(status int, body ...[]byte) {
	if status != http.StatusNoContent && status != http.StatusNotModified {
		n := 0
		for _, b := range body {
			n += len(b)
		}
		// The server counts bodies that fit its buffer, and none of the answers to HEAD.
		if n > countedByServer || x.head {
			x.Header()["Content-Length"] = []string{strconv.Itoa(n)}
		}
	}
	if status == http.StatusNoContent && len(x.Header()["Content-Type"]) == 0 {
		x.Header()["Content-Type"] = []string{"text/plain"} // of nothing: some clients look at it first
	}
	x.WriteHeader(status)
	if x.head {
		return
	}
	for _, b := range body {
		if _, err := x.Write(b); err != nil {
			return
		}
	}
}

// text responds with plain text, which should end in a newline. For format=json, the text is an error, and is sent
// in a JSON document.
func (x *exchange) text(status int, text string) {
	if x.asJSON {
		x.sendErrorJSON(status, text)
		return
	}
	x.Header()["Content-Type"] = []string{"text/plain"}
	x.send(status, []byte(text))
}

// json answers with v. It must be a value that encoding/json can encode.
func (x *exchange) json(status int, v any) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false) // addresses and arrows stay readable; nothing here is put into pages
	if err := enc.Encode(v); err != nil {
		panic("httpapi: encode a response: " + err.Error())
	}
	x.Header()["Content-Type"] = []string{"application/json"}
	x.send(status, b.Bytes())
}

// jsonError answers with {"error": text}, the form of everything that is not the object API.
func (x *exchange) jsonError(status int, text string) {
	x.json(status, map[string]string{"error": text})
}

// refuse answers with a failure and counts it: in plain text, as clients of objects read it.
func (x *exchange) refuse(f *failure) {
	x.countRefusal(f)
	x.text(f.status, f.text)
}

// refuseJSON is refuse for the other resources.
func (x *exchange) refuseJSON(f *failure) {
	x.countRefusal(f)
	x.jsonError(f.status, strings.TrimSuffix(f.text, "\n"))
}

// refuseFor is refuse if the request is about an object, else refuseJSON.
func (x *exchange) refuseFor(object bool, f *failure) {
	if object {
		x.refuse(f)
	} else {
		x.refuseJSON(f)
	}
}

func (x *exchange) countRefusal(f *failure) {
	x.api.countRefusal(f)
	if f.retry {
		x.Header()["Retry-After"] = []string{"1"}
	}
}

func (a *API) countRefusal(f *failure) {
	if f.reason != 0 {
		a.metrics.rejected[f.reason].Inc()
	}
}

// failed returns the answer to an error of the coordinator, whose receipt is in the header already. written says
// that replicas may have been asked to write.
func (x *exchange) failed(err error, receipt quorum.Receipt, written bool) *failure {
	f, receipt := x.api.failed(x.op, err, receipt, written)
	x.attest(receipt)
	return f
}

func (a *API) failed(op op, err error, receipt quorum.Receipt, written bool) (*failure, quorum.Receipt) {
	f, own := classify(err)
	if written && errors.Is(err, quorum.ErrTimeout) {
		f.text += "The write may still become visible.\n"
	}
	if f.status == http.StatusInternalServerError {
		a.cfg.Logger.Error("request failed", "op", op.String(), "err", err)
	}
	return f, cmp.Or(own, receipt)
}

// attest puts a receipt into the header of an answer that has few others.
func (x *exchange) attest(r quorum.Receipt) {
	h := headers{h: x.Header(), notes: x.notes, last: &x.last}
	h.receipt(r)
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
func (x *exchange) begin(status int) {
	if x.status != 0 {
		return
	}
	x.status = status
	h := x.Header()
	h["X-Content-Type-Options"] = nosniff
	if !x.inert && len(h[policyHeader]) == 0 {
		h[policyHeader] = sandbox
	}
	if x.cors {
		x.addCORS(h)
	}
}

// isInert reports whether browsers that guess no types show or save such a value, and never run it. Parameters may change
// that, so only whole texts count.
func isInert(contentType string) bool {
	switch contentType {
	case "application/octet-stream", "application/json", "text/plain", "text/plain; charset=utf-8":
		return true
	}
	return false
}

// headers sets single-valued headers by their spelling as given. All values share one array,
// so that a reply costs one allocation for them instead of one each.
type headers struct {
	h      http.Header
	values []string
	notes  string // for the receipt
	last   *spelledReceipt
}

func newHeaders(x *exchange) headers {
	return headers{h: x.Header(), values: make([]string, 0, 8), notes: x.notes, last: &x.last}
}

func (s *headers) set(name, value string) {
	s.values = append(s.values, value)
	n := len(s.values)
	s.h[name] = s.values[n-1 : n : n]
}

// receipt says what was met; nothing if the request did not get as far as its owners.
func (s *headers) receipt(r quorum.Receipt) {
	if r.N <= 0 {
		return
	}
	if s.last.of != r {
		*s.last = spelledReceipt{r, receiptText(r)}
	}
	s.set("X-Cartwheel-Receipt", s.last.text+s.notes)
}

func receiptText(r quorum.Receipt) string {
	b := make([]byte, 0, 96)
	b = strconv.AppendInt(append(b, "replicas="...), int64(r.Replicas), 10)
	b = strconv.AppendInt(append(b, " primaries="...), int64(r.Primaries), 10)
	b = strconv.AppendInt(append(b, " fallbacks="...), int64(r.Fallbacks), 10)
	b = strconv.AppendInt(append(b, " durable="...), int64(r.Durable), 10)
	b = strconv.AppendInt(append(b, " n="...), int64(r.N), 10)
	b = strconv.AppendUint(append(b, " ring="...), r.Ring, 10)
	if r.Lossy {
		b = append(b, " lossy=true"...)
	}
	return string(b)
}
