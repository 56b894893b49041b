package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
)

// maxDropped is how much of an unwanted body is read. The server closes the connection of a client that sends more, most
// likely before the client has read the answer.
const maxDropped = 64 << 20

// unwanted returns the body if it is to be read to its end before the answer. Many clients send the whole request before
// they read, and would see a broken pipe instead of a refusal.
//
// It returns nil if the client gets its answer at once: there is no body, the client waits for leave to send it (Expect), or
// the body is longer than maxDropped.
func unwanted(r *http.Request) io.Reader {
	if r.ContentLength == 0 || r.ContentLength > maxDropped || len(r.Header["Expect"]) > 0 {
		return nil
	}
	return r.Body
}

// dropBody reads what is left of the body. It takes no longer than the server lets any body take.
func (c *Context) dropBody() {
	if c.unread != nil {
		_, _ = io.CopyN(io.Discard, c.unread, maxDropped) // the server meets the same error, and closes
		c.unread = nil
	}
}

// BodyError answers for a body that could not be read.
func (c *Context) BodyError(err error) *Error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return NewError(http.StatusRequestEntityTooLarge, ValueTooLarge,
			"the value is larger than the limit of "+strconv.FormatInt(tooLarge.Limit, 10)+" bytes\n")
	}
	switch {
	case errors.Is(err, errNoRoom):
		return TryLater(Overloaded, "this node's memory budget for request bodies is used up by other requests; try again later\n")
	case errors.Is(err, context.Canceled):
		return NewError(StatusClientClosed, BadBody, "the client closed the connection\n")
	}
	c.Header()["Connection"] = []string{"close"}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return NewError(http.StatusRequestTimeout, BadBody, "timed out waiting for the request body\n")
	}
	return BadRequest(BadBody, "the request body is truncated or malformed")
}

// ReadBody returns the whole body, or *http.MaxBytesError if it is longer than limit.
func ReadBody(c *Context, r *http.Request, limit int64) (b []byte, err error) {
	n := r.ContentLength
	switch {
	case n > limit:
		return nil, &http.MaxBytesError{Limit: limit}
	case n == 0:
		return nil, nil
	}
	c.unread = r.Body // reading gives a client with Expect leave to send, so the rest may have to be dropped
	if n > 0 {
		b, err = c.readLength(r.Body, int(n))
	} else {
		b, err = io.ReadAll(chunkedBody{http.MaxBytesReader(nil, r.Body, limit), c})
	}
	if err != nil {
		c.dropTaken() // the client may take a minute for the rest, which is dropped
		return nil, err
	}
	c.unread = nil
	return b, nil
}

var errNoRoom = errors.New("the memory budget for request bodies is used up")

// ReserveBody counts n bytes of a body.
func (c *Context) ReserveBody(n int) error {
	if !c.router.BodyBudget.Take(int64(n)) {
		return errNoRoom
	}
	c.taken += int64(n)
	return nil
}

// dropTaken gives back what reserve has taken.
func (c *Context) dropTaken() {
	if c.taken > 0 {
		c.router.BodyBudget.Give(c.taken)
		c.taken = 0
	}
}

// chunkedBody is a body of unknown length, counted as it comes.
type chunkedBody struct {
	io.Reader
	x *Context
}

func (b chunkedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if full := b.x.ReserveBody(n); full != nil {
		return n, full
	}
	return n, err
}

// readLength reads n bytes.
func (c *Context) readLength(r io.Reader, n int) ([]byte, error) {
	b := make([]byte, min(n, UncountedBytes))
	for at := 0; ; {
		got, err := io.ReadFull(r, b[at:])
		at += got
		if err != nil || at == n {
			return b[:at], err
		}
		// The buffer grows with the bytes that have come, so a false Content-Length takes little memory.
		size := min(n, 4*at)
		if err := c.ReserveBody(size - len(b)); err != nil {
			return nil, err
		}
		more := make([]byte, size)
		copy(more, b)
		b = more
	}
}
