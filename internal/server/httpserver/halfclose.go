package httpserver

import (
	"io"
	"net"
	"os"
	"time"
)

// halfCloseFinishTimeout is how long a request that called FinishAfterHalfClose continues after its
// client has half-closed the connection. Most such clients are gone, and while a replica is
// unresponsive their writes would crowd out other requests.
const halfCloseFinishTimeout = 10 * time.Second

// halfCloseGrace is how long after its start any request is protected from a half-close. net/http
// starts to watch for EOF before the handler runs. Without this period, a write could not call
// FinishAfterHalfClose in time, and a read would get no response. The fast path starts to watch
// only after a similar delay.
const halfCloseGrace = 100 * time.Millisecond

// holdEOF is called when a read has reached EOF. It may delay the EOF, and returns the error for
// that read.
//
// A read without a deadline is the server's check whether the client of a running request has
// disconnected, so its EOF would cancel the request. Such a read therefore blocks until the request
// has finished, but at most for halfCloseGrace plus halfCloseFinishTimeout.
func (c *conn) holdEOF() error {
	err := c.holdEOFFor(time.Until(c.graceUntil))
	if err == io.EOF && c.finishAfterEOF.Load() {
		return c.holdEOFFor(halfCloseFinishTimeout)
	}
	return err
}

// holdEOFFor blocks until the timeout has passed, a read deadline is set, or the connection is
// closed. It returns io.EOF, unless the connection is closed or the deadline has expired.
func (c *conn) holdEOFFor(timeout time.Duration) error {
	if timeout <= 0 {
		return io.EOF
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	expired := false
	timer := time.AfterFunc(timeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		expired = true
		c.changed.Signal()
	})
	defer timer.Stop()
	for {
		hasDeadline := !c.readDeadline.IsZero()
		switch {
		case c.closed:
			return net.ErrClosed
		case hasDeadline && time.Until(c.readDeadline) <= 0:
			return os.ErrDeadlineExceeded
		case expired || hasDeadline:
			return io.EOF
		}
		c.changed.Wait()
	}
}
