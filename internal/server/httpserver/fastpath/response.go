package fastpath

import (
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// maxBufferedBody is how much of a response body is buffered until the handler returns, as in
// net/http. A body within this size gets a Content-Length.
const maxBufferedBody = 2048

const (
	// maxCopiedChunk is the largest chunk that is copied in order to send it together with its framing.
	maxCopiedChunk = 48 << 10
	// chunkFramingBytes is enough for the length of such a chunk, and for two line endings.
	chunkFramingBytes = 8
)

var chunkBuffers = sync.Pool{New: func() any { return new([]byte) }}

// responseWriter implements http.ResponseWriter for one request. Errors of c.out are sticky, so
// only the last write needs to be checked.
type responseWriter struct {
	c             *Conn
	header        http.Header
	buffered      []byte // start of the body, buffered until the header is complete
	status        int
	contentLength int64 // the declared length, or -1 if there is none
	written       int64 // body bytes that the handler has written

	headOnly   bool // the request's method is HEAD
	hasDate    bool // the handler has set Date
	noSniff    bool // Content-Type must not be detected from the body
	closeAfter bool // close the connection after this response
	headerDone bool // the header is complete
	chunked    bool
}

// reset clears w for the next response, and keeps its buffers. headOnly is true for a HEAD request.
func (w *responseWriter) reset(headOnly bool) {
	clear(w.header)
	*w = responseWriter{c: w.c, header: w.header, buffered: w.buffered[:0], contentLength: -1, headOnly: headOnly}
}

func (w *responseWriter) Header() http.Header { return w.header }

// SetReadDeadline supports http.ResponseController.
func (w *responseWriter) SetReadDeadline(t time.Time) error { return w.c.socket.SetReadDeadline(t) }

// SetWriteDeadline supports http.ResponseController.
func (w *responseWriter) SetWriteDeadline(t time.Time) error { return w.c.socket.SetWriteDeadline(t) }

// mayHaveBody reports whether the status allows a body, which is true except for 204 and 304.
func (w *responseWriter) mayHaveBody() bool {
	return w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

// WriteHeader writes the status line and the handler's header fields. finishHeader adds the
// remaining fields.
func (w *responseWriter) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	w.status = status
	h, out := w.header, w.c.out
	if declared := h["Content-Length"]; len(declared) > 0 {
		if n, err := strconv.ParseUint(declared[0], 10, 63); err == nil && w.mayHaveBody() {
			w.contentLength = int64(n)
		} else {
			delete(h, "Content-Length")
		}
	}
	if status == http.StatusNotModified {
		delete(h, "Content-Type")
	}
	_, w.hasDate = h["Date"]
	_, w.noSniff = h["Content-Type"]
	w.noSniff = w.noSniff || h.Get("Content-Encoding") != ""
	w.closeAfter = len(h["Connection"]) > 0 && h["Connection"][0] == "close"

	text := http.StatusText(status)
	if text == "" {
		text = "status code " + strconv.Itoa(status)
	}
	line := strconv.AppendInt(append(out.AvailableBuffer(), "HTTP/1.1 "...), int64(status), 10)
	_, _ = out.Write(append(append(append(line, ' '), text...), "\r\n"...))
	w.c.headerWriter.write(out, h)
}

func (w *responseWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	w.written += int64(len(p))
	switch {
	case len(p) == 0:
		return 0, nil
	case !w.mayHaveBody():
		return 0, http.ErrBodyNotAllowed
	case w.contentLength >= 0 && w.written > w.contentLength:
		return 0, http.ErrContentLength
	case w.headerDone:
		return w.writeBody(p)
	case len(w.buffered) == 0 && len(p) > maxBufferedBody: // Send one chunk, because clients of a stream expect one object per chunk.
		w.finishHeader(p, false)
		return w.writeBody(p)
	}
	n := min(len(p), maxBufferedBody-len(w.buffered))
	if w.buffered = append(w.buffered, p[:n]...); n == len(p) {
		return n, nil
	}
	w.finishHeader(w.buffered, false)
	more, err := w.writeBody(p[n:])
	return n + more, err
}

// finishHeader ends the response header and writes the buffered body, unless it has already done
// so. The status defaults to 200. It adds Date and Content-Type if needed, and detects the type
// from first, the start of the body. If the handler has set no length, finishHeader adds
// Content-Length if complete is true, which means that the handler has returned, and otherwise
// selects chunked encoding.
//
// It also discards the unread request body. If that fails or the server is stopping, it adds
// "Connection: close" and marks the connection for closing.
func (w *responseWriter) finishHeader(first []byte, complete bool) {
	if w.WriteHeader(http.StatusOK); w.headerDone {
		return
	}
	w.headerDone = true
	b := w.c.out.AvailableBuffer()
	if !w.hasDate {
		b = append(append(append(b, "Date: "...), w.c.currentDate()...), "\r\n"...)
	}
	if complete && w.contentLength < 0 && w.mayHaveBody() && (!w.headOnly || len(w.buffered) > 0) {
		w.contentLength = int64(len(w.buffered))
		b = append(strconv.AppendInt(append(b, "Content-Length: "...), w.contentLength, 10), "\r\n"...)
	}
	if !w.noSniff && len(first) > 0 {
		b = append(b, "Content-Type: "+http.DetectContentType(first)+"\r\n"...)
	}
	// The request body must be consumed before the next request. Like net/http, omit "Connection:
	// close" if the handler has already seen the client's EOF.
	if !w.closeAfter && (w.c.state.Load() == stateStopping || !w.c.body.isTruncated() && w.c.body.discardRest() != nil) {
		w.closeAfter, b = true, append(b, "Connection: close\r\n"...)
	}
	if w.contentLength < 0 && w.mayHaveBody() && !w.headOnly {
		w.chunked, b = true, append(b, "Transfer-Encoding: chunked\r\n"...)
	}
	_, _ = w.c.out.Write(append(b, "\r\n"...))
	_, _ = w.writeBody(w.buffered)
}

// writeBody writes part of the body, as one chunk if the response is chunked.
func (w *responseWriter) writeBody(p []byte) (n int, err error) {
	switch out := w.c.out; {
	case w.headOnly || len(p) == 0:
		return len(p), nil
	case w.chunked && len(p)+chunkFramingBytes > out.Available() && len(p) <= maxCopiedChunk && out.Buffered() == 0:
		// The buffered writer would send such a chunk and its framing with up to three system calls.
		chunk := chunkBuffers.Get().(*[]byte)
		defer chunkBuffers.Put(chunk)
		*chunk = append(append(append(strconv.AppendInt((*chunk)[:0], int64(len(p)), 16), "\r\n"...), p...), "\r\n"...)
		if _, err = out.Write(*chunk); err == nil {
			n = len(p)
		}
	case w.chunked:
		_, _ = out.Write(append(strconv.AppendInt(out.AvailableBuffer(), int64(len(p)), 16), "\r\n"...))
		n, _ = out.Write(p)
		_, err = io.WriteString(out, "\r\n")
	default:
		n, err = out.Write(p)
	}
	return n, w.c.cancelOnError(err)
}

// FlushError sends the header and the body so far to the client, for http.ResponseController. A
// write error cancels the request's context.
func (w *responseWriter) FlushError() error {
	w.finishHeader(w.buffered, false)
	return w.c.cancelOnError(w.c.out.Flush())
}

// finishResponse completes and flushes the response, and reports whether the connection can be
// reused.
func (w *responseWriter) finishResponse() bool {
	if w.finishHeader(w.buffered, true); w.chunked {
		_, _ = io.WriteString(w.c.out, "0\r\n\r\n")
	}
	return w.FlushError() == nil && !w.closeAfter && (w.contentLength < 0 || w.headOnly || w.written == w.contentLength)
}
