package httpserver

import (
	"crypto/tls"
	"errors"
	"os"
)

// tlsReader stays one byte ahead of the server, so that it meets a close alert before the request that precedes the alert
// is served. Some clients, such as Python's asyncio, send only that alert when they give up, and keep the socket open.
// Package tls looks ahead by itself only up to TLS 1.2, because TLS 1.3 encrypts the type of a record.
//
// Only one goroutine at a time may use a tlsReader.
type tlsReader struct {
	tls *tls.Conn
	raw *rawConn // the connection below tls

	ahead    []byte // the next byte of the plaintext, if it is known
	aheadBuf [1]byte
	end      error // the error that follows ahead; io.EOF for a close alert
}

// Read returns either bytes or an error, because net/http would cancel a request whose last bytes come with an EOF.
func (r *tlsReader) Read(p []byte) (n int, err error) {
	switch {
	case len(p) == 0:
		return 0, nil
	case len(r.ahead) > 0:
		n = copy(p, r.ahead)
		n += r.readBuffered(p[n:]) // The fast path needs the whole header from one read.
	case r.end != nil:
		return 0, r.end
	default:
		// Package tls repeats an error that comes with bytes.
		if n, err = r.tls.Read(p); n == 0 {
			return 0, err
		}
	}

	r.ahead = r.aheadBuf[:r.readBuffered(r.aheadBuf[:])]
	return n, nil
}

// readBuffered decrypts the records that package tls has already taken from the socket. After an interruption, it also decrypts
// those that wait in the kernel. It never waits for input.
func (r *tlsReader) readBuffered(p []byte) int {
	if r.end != nil {
		return 0
	}

	r.raw.isReadingAhead = true
	n, err := r.tls.Read(p)
	r.raw.isReadingAhead = false

	if !errors.Is(err, os.ErrDeadlineExceeded) {
		r.end = err
	}
	return n
}
