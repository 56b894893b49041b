package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync"

	"cartwheel/internal/base/sender"
)

// maxDiscardBytes limits how much of an unused request body is read and discarded. If a client
// sends more, the server closes the connection, probably before the client has read the response.
const maxDiscardBytes = 64 << 20

// discardableBody returns the request body if it must be read to its end before the response is
// sent. Many clients send the whole request before they read, and would otherwise see a broken pipe
// instead of the error.
//
// It returns nil if there is no body, if the client waits for "100 Continue", or if the body is
// longer than maxDiscardBytes.
func discardableBody(r *http.Request) io.Reader {
	if r.ContentLength == 0 || r.ContentLength > maxDiscardBytes || len(r.Header["Expect"]) > 0 {
		return nil
	}
	return r.Body
}

// discardBody reads and discards the rest of the request body. The server's timeout for bodies
// limits how long this takes.
func (c *Context) discardBody() {
	if c.unread != nil {
		_, _ = io.CopyN(io.Discard, c.unread, maxDiscardBytes) // After an error, the server fails too and closes the connection.
		c.unread = nil
	}
}

// BodyError converts an error of ReadBody into a response error. If the body is truncated,
// malformed or too slow, it also marks the connection for closing.
func (c *Context) BodyError(err error) *Error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return NewError(http.StatusRequestEntityTooLarge, ValueTooLarge,
			"the value is larger than the limit of "+strconv.FormatInt(tooLarge.Limit, 10)+" bytes\n")
	}
	switch {
	case errors.Is(err, errBodyBudgetExhausted):
		return OutOfBodyMemory()
	case errors.Is(err, sender.ErrLeft):
		return SenderLeft()
	case errors.Is(err, context.Canceled):
		return NewError(StatusClientClosed, BadBody, "the client closed the connection\n")
	}
	c.Header()["Connection"] = []string{"close"}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return NewError(http.StatusRequestTimeout, BadBody, "timed out waiting for the request body\n")
	}
	return BadRequest(BadBody, "the request body is truncated or malformed")
}

// ReadBody reads the whole request body, and counts a large body against the body budget until the
// request finishes. It returns an *http.MaxBytesError if the body is longer than limit. Pass any
// error to Context.BodyError.
func ReadBody(c *Context, r *http.Request, limit int64) (b []byte, err error) {
	n := r.ContentLength
	switch {
	case n > limit:
		return nil, &http.MaxBytesError{Limit: limit}
	case n == 0:
		return nil, nil
	}
	// Reading sends "100 Continue" to a client that waits for it, so the rest may have to be
	// discarded.
	c.unread = r.Body
	if n > 0 {
		b, err = c.readKnownLength(r.Body, int(n))
	} else {
		b, err = io.ReadAll(chunkedBody{http.MaxBytesReader(nil, r.Body, limit), c})
	}
	if err != nil {
		// Release the memory now, because discarding the rest of the body can take a minute.
		c.releaseBodyBudget()
		return nil, err
	}
	c.unread = nil

	// A close can wait behind a large body, where the check before the handler does not see it.
	if routerChecksSender(r.Method, c.Op) && sender.HasLeft(sender.Of(r.Context())) {
		return nil, sender.ErrLeft
	}
	return b, nil
}

var errBodyBudgetExhausted = errors.New("the memory budget for request bodies is used up")

// ReserveBody reserves n bytes of the body budget until the request finishes. It returns an error
// if the budget is exhausted.
func (c *Context) ReserveBody(n int) error {
	if !c.router.BodyBudget.Take(int64(n)) {
		return errBodyBudgetExhausted
	}
	c.bodyBytes += int64(n)
	return nil
}

// releaseBodyBudget returns everything that ReserveBody has reserved.
func (c *Context) releaseBodyBudget() {
	if c.bodyBytes > 0 {
		c.router.BodyBudget.Give(c.bodyBytes)
		c.bodyBytes = 0
	}
}

// chunkedBody reads a body of unknown length, and reserves the bytes from the body budget as they
// arrive.
type chunkedBody struct {
	io.Reader
	ctx *Context
}

// Read reads from the body, and reserves the bytes that it has read from the body budget. It fails
// if that budget is exhausted.
func (b chunkedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if full := b.ctx.ReserveBody(n); full != nil {
		return n, full
	}
	return n, err
}

// firstBodyBuffers holds buffers for the start of large bodies, which is needed only until it has
// been copied into a larger buffer.
var firstBodyBuffers = sync.Pool{New: func() any { return new([UncountedBytes]byte) }}

// readKnownLength reads a body of exactly n bytes. It reserves everything beyond the first
// UncountedBytes from the body budget.
func (c *Context) readKnownLength(r io.Reader, n int) ([]byte, error) {
	if n <= UncountedBytes {
		b := make([]byte, n)
		_, err := io.ReadFull(r, b)
		return b, err
	}
	first := firstBodyBuffers.Get().(*[UncountedBytes]byte)
	_, err := io.ReadFull(r, first[:])
	var b []byte
	if err == nil {
		b, err = c.growBody(first[:], n)
	}
	firstBodyBuffers.Put(first)
	for at := UncountedBytes; err == nil; {
		if _, err = io.ReadFull(r, b[at:]); err != nil || len(b) == n {
			break
		}
		at = len(b)
		b, err = c.growBody(b, n)
	}
	return b, err
}

// growBody copies the start of a body of n bytes into a larger buffer, and reserves the additional
// bytes. The buffer grows only as data arrives, so a false Content-Length cannot waste much memory.
func (c *Context) growBody(start []byte, n int) ([]byte, error) {
	size := min(n, 4*len(start))
	if err := c.ReserveBody(size - len(start)); err != nil {
		return nil, err
	}
	b := make([]byte, size)
	copy(b, start)
	return b, nil
}
