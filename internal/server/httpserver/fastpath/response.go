package fastpath

import (
	"io"
	"net/http"
	"strconv"
	"time"
)

// heldBytes is how much of a body waits for the end of its handler, as in net/http. Such a body gets a Content-Length.
const heldBytes = 2048

// answer is the http.ResponseWriter of one request. Errors of c.out stay, so the last write to it reports all.
type answer struct {
	c       *Conn
	header  http.Header
	held    []byte // the body, until the head has ended
	status  int
	length  int64 // that the head promises; -1: none
	written int64 // by the handler

	headOnly bool // the request was HEAD
	dated    bool // the handler has set Date
	typed    bool // the type of the body is not to be guessed
	closes   bool // the connection ends after this answer
	began    bool // the head has ended
	chunked  bool
}

func (a *answer) reset(headOnly bool) {
	clear(a.header)
	*a = answer{c: a.c, header: a.header, held: a.held[:0], length: -1, headOnly: headOnly}
}

func (a *answer) Header() http.Header { return a.header }

// SetWriteDeadline serves http.ResponseController.
func (a *answer) SetWriteDeadline(t time.Time) error { return a.c.socket.SetWriteDeadline(t) }

func (a *answer) mayHaveBody() bool {
	return a.status != http.StatusNoContent && a.status != http.StatusNotModified
}

// WriteHeader writes the handler's part of the head.
func (a *answer) WriteHeader(status int) {
	if a.status != 0 {
		return
	}
	a.status = status
	h, out := a.header, a.c.out
	if said := h["Content-Length"]; len(said) > 0 {
		if n, err := strconv.ParseUint(said[0], 10, 63); err == nil && a.mayHaveBody() {
			a.length = int64(n)
		} else {
			delete(h, "Content-Length")
		}
	}
	if status == http.StatusNotModified {
		delete(h, "Content-Type")
	}
	_, a.dated = h["Date"]
	_, a.typed = h["Content-Type"]
	a.typed = a.typed || h.Get("Content-Encoding") != ""
	a.closes = len(h["Connection"]) > 0 && h["Connection"][0] == "close"

	text := http.StatusText(status)
	if text == "" {
		text = "status code " + strconv.Itoa(status)
	}
	line := strconv.AppendInt(append(out.AvailableBuffer(), "HTTP/1.1 "...), int64(status), 10)
	_, _ = out.Write(append(append(append(line, ' '), text...), "\r\n"...))
	a.c.fields.write(out, h)
}

func (a *answer) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	a.written += int64(len(p))
	switch {
	case len(p) == 0:
		return 0, nil
	case !a.mayHaveBody():
		return 0, http.ErrBodyNotAllowed
	case a.length >= 0 && a.written > a.length:
		return 0, http.ErrContentLength
	case a.began:
		return a.send(p)
	case len(a.held) == 0 && len(p) > heldBytes: // in one chunk: clients of a stream take each for an object
		a.begin(p, false)
		return a.send(p)
	}
	n := min(len(p), heldBytes-len(a.held))
	if a.held = append(a.held, p[:n]...); n == len(p) {
		return n, nil
	}
	a.begin(a.held, false)
	more, err := a.send(p[n:])
	return n + more, err
}

// begin ends the head, and sends what was held. first is how the body begins, and whole says that no more will come.
func (a *answer) begin(first []byte, whole bool) {
	if a.WriteHeader(http.StatusOK); a.began {
		return
	}
	a.began = true
	b := a.c.out.AvailableBuffer()
	if !a.dated {
		b = append(append(append(b, "Date: "...), a.c.date()...), "\r\n"...)
	}
	if whole && a.length < 0 && a.mayHaveBody() && (!a.headOnly || len(a.held) > 0) {
		a.length = int64(len(a.held))
		b = append(strconv.AppendInt(append(b, "Content-Length: "...), a.length, 10), "\r\n"...)
	}
	if !a.typed && len(first) > 0 {
		b = append(b, "Content-Type: "+http.DetectContentType(first)+"\r\n"...)
	}
	// The next request begins after the body of this one. Like net/http, say nothing if the handler has seen the client's end.
	if !a.closes && (a.c.state.Load() == stopping || !a.c.body.cutShort() && a.c.body.drop() != nil) {
		a.closes, b = true, append(b, "Connection: close\r\n"...)
	}
	if a.length < 0 && a.mayHaveBody() && !a.headOnly {
		a.chunked, b = true, append(b, "Transfer-Encoding: chunked\r\n"...)
	}
	_, _ = a.c.out.Write(append(b, "\r\n"...))
	_, _ = a.send(a.held)
}

// send writes a part of the body.
func (a *answer) send(p []byte) (n int, err error) {
	switch out := a.c.out; {
	case a.headOnly || len(p) == 0:
		return len(p), nil
	case a.chunked:
		_, _ = out.Write(append(strconv.AppendInt(out.AvailableBuffer(), int64(len(p)), 16), "\r\n"...))
		n, _ = out.Write(p)
		_, err = io.WriteString(out, "\r\n")
	default:
		n, err = out.Write(p)
	}
	return n, a.c.check(err)
}

// FlushError serves http.ResponseController.
func (a *answer) FlushError() error {
	a.begin(a.held, false)
	return a.c.check(a.c.out.Flush())
}

// finish sends the rest, and reports whether another answer may follow.
func (a *answer) finish() bool {
	if a.begin(a.held, true); a.chunked {
		_, _ = io.WriteString(a.c.out, "0\r\n\r\n")
	}
	return a.FlushError() == nil && !a.closes && (a.length < 0 || a.headOnly || a.written == a.length)
}
