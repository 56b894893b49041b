package indexes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/httpapi/internal/objects"
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/index"
	"cartwheel/internal/server/web"
)

// bufferBytes is how much of a response is buffered. While nothing has been sent, a failed query can still get a 503.
const bufferBytes = web.UncountedBytes

// errPageFull stops a query at the end of its page.
var errPageFull = errors.New("the page is full")

// response writes the results of a query, as one JSON document or as a multipart stream of documents.
//
// Riak's clients depend on the framing of a stream: the body starts with CRLF, each part is one chunk that starts with the
// boundary, no part is empty, and keys and terms are escaped to ASCII. Only the parts with objects, which these clients
// never ask for, may take several chunks and contain UTF-8.
type response struct {
	c        *web.Context
	request  *request
	renderer *objects.Renderer // nil unless the query asks for values
	boundary string            // "" unless the response is a stream

	buffer    []byte
	isOpen    bool // a document has been started, and its list has not been closed
	sentBytes int
	sendErr   error // the first write error, which stops the query

	hits  int      // including those whose objects have vanished
	last  string   // the position of the last hit
	index index.ID // the index of the last hit, or 0
}

func newResponse(c *web.Context, q *request) *response {
	out := &response{c: c, request: q}
	if q.stream {
		out.boundary = rand.Text() // JSON contains no line breaks, so the boundary cannot occur at the start of a line.
	}
	return out
}

func (w *response) setHeaders() {
	h := w.c.Header()
	if !w.request.stream {
		h["Content-Type"] = []string{"application/json"}
		return
	}
	h["Content-Type"] = []string{"multipart/mixed;boundary=" + w.boundary}
	h["X-Accel-Buffering"] = []string{"no"} // This stops nginx from buffering the stream.
}

// startDocument appends the start of a JSON object up to the value of its first member, in a new part if it is streamed.
func (w *response) startDocument(member string) {
	if w.request.stream {
		w.startPart()
	}
	w.buffer = append(append(append(w.buffer, `{"`...), member...), `":`...)
}

func (w *response) startPart() {
	w.buffer = append(append(append(w.buffer, "\r\n--"...), w.boundary...), "\r\nContent-Type: application/json\r\n\r\n"...)
}

// startElement appends a comma, or the start of a document and of its list.
func (w *response) startElement() {
	switch {
	case w.isOpen:
		w.buffer = append(w.buffer, ',')
		return
	case w.request.Values:
		w.startDocument("objects")
	case w.request.returnTerms:
		w.startDocument("results")
	default:
		w.startDocument("keys")
	}
	w.buffer, w.isOpen = append(w.buffer, '['), true
}

// closeList ends the list of the current document.
func (w *response) closeList() {
	w.buffer = append(w.buffer, ']')
	w.isOpen = false
}

// appendString appends a JSON string, which is percent-encoded first if escaped is true.
func (w *response) appendString(s string, escaped bool) {
	start := len(w.buffer)
	if w.buffer = buckets.AppendName(w.buffer, s, escaped); w.request.stream {
		w.buffer = escapeToASCII(w.buffer, start)
	}
}

// escapeToASCII replaces the characters beyond ASCII in b[start:] by JSON escapes.
func escapeToASCII(b []byte, start int) []byte {
	first := slices.IndexFunc(b[start:], func(c byte) bool { return c >= utf8.RuneSelf })
	if first < 0 {
		return b
	}
	rest := string(b[start+first:])
	b = b[:start+first]
	for _, r := range rest {
		switch high, low := utf16.EncodeRune(r); {
		case r < utf8.RuneSelf:
			b = append(b, byte(r))
		case r <= 0xffff:
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = fmt.Appendf(b, `\u%04x\u%04x`, high, low)
		}
	}
	return b
}

// checkHit returns an error if the response cannot show the key or the term of a hit exactly.
func (w *response) checkHit(hit *index.Hit) error {
	if showsTerms := w.request.returnTerms || w.request.Values; showsTerms {
		return buckets.CheckNames(w.request.escaped, hit.Key, hit.Term)
	}
	return buckets.CheckNames(w.request.escaped, hit.Key)
}

// addKey adds a hit of a query without values.
func (w *response) addKey(term, key string) {
	w.startElement()
	if !w.request.returnTerms {
		w.appendString(key, w.request.escaped)
		return
	}
	w.buffer = append(w.buffer, '{')
	w.appendString(term, w.request.escaped)
	w.buffer = append(w.buffer, ':')
	w.appendString(key, w.request.escaped)
	w.buffer = append(w.buffer, '}')
}

// addObject adds a hit with its object, unless the object has been deleted or has expired since it was found. Each object
// counts against the caller's rate limit, as a line of a batch does.
func (w *response) addObject(term string, result *render.Result) {
	if w.c.Charge(1); !result.Exists() {
		return
	}
	w.startElement()
	if w.buffer = append(w.buffer, '{'); !w.request.selectsKeys() {
		w.buffer = append(w.buffer, `"term":`...)
		w.appendString(term, w.request.escaped)
		w.buffer = append(w.buffer, ',')
	}
	if w.request.escaped {
		result.Key = web.EncodeSegment(result.Key)
	}
	w.buffer = append(w.renderer.AppendMembers(w.buffer, result, w.sendIfFull), '}')
}

// advance counts the hit at a position after it has been added, and sends a full buffer. It returns errPageFull if the
// page ends with this hit, and any write error.
func (w *response) advance(position string) error {
	w.hits, w.last = w.hits+1, position
	q := w.request
	if w.hits == q.Limit || q.Values && !q.stream && w.sentBytes+len(w.buffer) >= buckets.MaxObjectPageBytes {
		return errPageFull
	}
	if q.stream && len(w.buffer) >= bufferBytes {
		return w.endBatch()
	}
	w.buffer = w.sendIfFull(w.buffer)
	return w.sendErr
}

// endBatch sends the current part of a stream, so that results do not wait for later ones. It returns any write error.
func (w *response) endBatch() error {
	if w.request.stream && w.isOpen {
		w.closeList()
		w.buffer = w.send(append(w.buffer, '}'))
	}
	return w.sendErr
}

// send sends b as one chunk, unless a write has failed before, and returns the emptied buffer.
func (w *response) send(b []byte) []byte {
	if w.sentBytes == 0 {
		w.setHeaders()
	}
	if w.sentBytes += len(b); w.sendErr == nil {
		w.sendErr = w.c.SendChunk(b)
	}
	return b[:0]
}

func (w *response) sendIfFull(b []byte) []byte {
	if len(b) < bufferBytes {
		return b
	}
	return w.send(b)
}

// finish ends the response, given the result of the query. If the query has failed before anything was sent, finish
// returns the error instead. A stream reports a timeout in a part even then, as Riak does.
func (w *response) finish(err error) *web.Error {
	err = w.c.RevocationOr(err)
	var failure *web.Error
	continuation := ""
	switch timedOut := errors.Is(err, context.DeadlineExceeded); {
	case w.sendErr != nil:
		return nil // The client has disconnected.
	case errors.Is(err, errPageFull):
		continuation = w.request.encodeContinuation(w.index, w.last)
	case timedOut && w.request.stream:
		failure = &web.Error{Code: "timeout", Text: "timeout"}
	case err != nil:
		if failure = queryError(w.request.Field, err); w.sentBytes == 0 {
			w.c.ExtendWriteDeadline() // The deadline may have passed during the query.
			return failure
		}
	}
	if w.request.stream {
		w.finishStream(continuation, failure)
	} else {
		w.finishDocument(continuation, failure)
	}
	return nil
}

// finishStream sends the remaining results, the gaps, and the continuation or the failure. Only a stream
// without a failure gets its final boundary.
func (w *response) finishStream(continuation string, failure *web.Error) {
	if w.endBatch() != nil {
		return // The client has disconnected.
	}
	if len(w.request.Gaps) > 0 {
		w.startPart()
		start := len(w.buffer)
		w.buffer = escapeToASCII(buckets.AppendGaps(w.buffer, w.request.Gaps), start)
		w.buffer[start] = '{' // The gaps are the only member, so no comma precedes them.
		w.buffer = w.send(append(w.buffer, '}'))
	}
	member, text := "continuation", continuation
	if failure != nil {
		member, text = "error", failure.Message(w.c.V1)
	}
	if failure != nil || continuation != "" {
		w.startDocument(member)
		w.appendString(text, false)
		if failure != nil && w.c.V1 {
			w.buffer = append(w.buffer, `,"code":"`+failure.StableCode()+`"`...)
		}
		w.buffer = w.send(append(w.buffer, '}'))
	}
	if failure != nil { // Several of Riak's clients ignore an error part, but notice a stream that breaks off.
		w.startPart()
		w.send(w.buffer)
		w.c.Abort(http.StatusServiceUnavailable)
	}
	w.send(append(w.buffer, "\r\n--"+w.boundary+"--\r\n"...))
}

// finishDocument sends the rest of a response that is not a stream. After a failure, the response ends with invalid JSON
// and the connection is closed, so that no client mistakes the result for a complete one.
func (w *response) finishDocument(continuation string, failure *web.Error) {
	if failure != nil {
		w.send(append(buckets.AppendError(w.c, append(w.buffer, '\n'), failure), '\n'))
		w.c.Abort(failure.Status)
	}
	if !w.isOpen {
		w.startElement()
	}
	w.closeList()
	w.buffer = buckets.AppendGaps(w.buffer, w.request.Gaps)
	if continuation != "" {
		w.buffer = append(w.buffer, `,"continuation":"`+continuation+`"`...)
	}
	if w.buffer = append(w.buffer, "}\n"...); w.sentBytes > 0 {
		w.send(w.buffer)
		return
	}
	w.setHeaders()
	w.c.ExtendWriteDeadline()
	w.c.Send(http.StatusOK, w.buffer)
}
