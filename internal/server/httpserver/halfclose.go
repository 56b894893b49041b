package httpserver

import (
	"io"
	"net"
	"os"
	"time"
)

// endTime is how long a request of Finish goes on after its client has closed its half. Most such clients are gone, and
// while a replica is silent their writes would take the places of others.
const endTime = 10 * time.Second

// graceTime is how long any request goes on then. net/http watches the client before the handler has begun: a write could
// not call Finish, and no read would be answered. The lean road begins to watch that late.
const graceTime = 100 * time.Millisecond

// holdEOF is called when a read has met the end of what the client sends, and returns the error of that read.
//
// A read without a deadline watches the client of a running request, and its end would cancel the request. So such a read
// waits until the request is over, at most for graceTime and endTime.
func (c *conn) holdEOF() error {
	err := c.holdEOFFor(time.Until(c.grace))
	if err == io.EOF && c.finish.Load() {
		return c.holdEOFFor(endTime)
	}
	return err
}

func (c *conn) holdEOFFor(most time.Duration) error {
	if most <= 0 {
		return io.EOF
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	late := false
	timer := time.AfterFunc(most, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		late = true
		c.changed.Signal()
	})
	defer timer.Stop()
	for {
		switch {
		case c.closed:
			return net.ErrClosed
		case c.in.passed():
			return os.ErrDeadlineExceeded
		case late || !c.in.want.IsZero():
			return io.EOF
		}
		c.changed.Wait()
	}
}
