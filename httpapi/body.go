package httpapi

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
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
func (x *exchange) dropBody() {
	if x.unread != nil {
		_, _ = io.CopyN(io.Discard, x.unread, maxDropped) // the server meets the same error, and closes
		x.unread = nil
	}
}

// body reads the value. One that is too long is refused without taking memory for it.
func (a *API) body(x *exchange, r *http.Request) ([]byte, *failure) {
	// HTTP/1.0 has no chunks, and net/http takes whatever comes without a length for an empty body.
	if !r.ProtoAtLeast(1, 1) && len(r.Header["Content-Length"]) == 0 {
		return nil, bad(badBody, "an HTTP/1.0 write must have a Content-Length header")
	}
	value, err := readBody(x, r, a.cfg.MaxValueBytes)
	if err != nil {
		return nil, x.bodyFailure(err)
	}
	if want := header(r.Header, "Content-Md5"); want != "" {
		sum := md5.Sum(value)
		if got, err := base64.StdEncoding.DecodeString(want); err != nil || !bytes.Equal(got, sum[:]) {
			return nil, bad(badBody, "Content-MD5 does not match the body")
		}
	}
	return value, nil
}

// bodyFailure answers for a body that could not be read.
func (x *exchange) bodyFailure(err error) *failure {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return refusal(http.StatusRequestEntityTooLarge, valueTooLarge,
			"the value is larger than the limit of "+strconv.FormatInt(tooLarge.Limit, 10)+" bytes\n")
	}
	switch {
	case errors.Is(err, errNoRoom):
		return later(overloaded, "this node's memory budget for request bodies is used up by other requests; try again later\n")
	case errors.Is(err, context.Canceled):
		return refusal(statusClientGone, badBody, "the client closed the connection\n")
	}
	x.Header()["Connection"] = []string{"close"}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return refusal(http.StatusRequestTimeout, badBody, "timed out waiting for the request body\n")
	}
	return bad(badBody, "the request body is truncated or malformed")
}

// readBody returns the whole body, or *http.MaxBytesError if it is longer than limit.
func readBody(x *exchange, r *http.Request, limit int64) (b []byte, err error) {
	n := r.ContentLength
	switch {
	case n > limit:
		return nil, &http.MaxBytesError{Limit: limit}
	case n == 0:
		return nil, nil
	}
	x.unread = r.Body // reading gives a client with Expect leave to send, so the rest may have to be dropped
	if n > 0 {
		b, err = x.readLength(r.Body, int(n))
	} else {
		b, err = io.ReadAll(chunkedBody{http.MaxBytesReader(nil, r.Body, limit), x})
	}
	if err != nil {
		x.dropTaken() // the client may take a minute for the rest, which is dropped
		return nil, err
	}
	x.unread = nil
	return b, nil
}

var errNoRoom = errors.New("the memory budget for request bodies is used up")

// reserve counts n bytes of a body.
func (x *exchange) reserve(n int) error {
	if !x.api.bodies.Take(int64(n)) {
		return errNoRoom
	}
	x.taken += int64(n)
	return nil
}

// dropTaken gives back what reserve has taken.
func (x *exchange) dropTaken() {
	if x.taken > 0 {
		x.api.bodies.Give(x.taken)
		x.taken = 0
	}
}

// chunkedBody is a body of unknown length, counted as it comes.
type chunkedBody struct {
	io.Reader
	x *exchange
}

func (b chunkedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if full := b.x.reserve(n); full != nil {
		return n, full
	}
	return n, err
}

// readLength reads n bytes.
func (x *exchange) readLength(r io.Reader, n int) ([]byte, error) {
	b := make([]byte, min(n, firstBytes))
	for at := 0; ; {
		got, err := io.ReadFull(r, b[at:])
		at += got
		if err != nil || at == n {
			return b[:at], err
		}
		// The buffer grows with the bytes that have come, so a false Content-Length takes little memory.
		size := min(n, 4*at)
		if err := x.reserve(size - len(b)); err != nil {
			return nil, err
		}
		more := make([]byte, size)
		copy(more, b)
		b = more
	}
}
