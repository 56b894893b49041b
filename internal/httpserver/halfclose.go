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

// holdEOF is called when a read has met the end of what the client sends, and returns the error of that read.
//
// A read without a deadline watches the client of a running request, and its end would cancel the request. So such a read
// waits until the request is over, at most for endTime.
func (c *conn) holdEOF() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	late := false
	timer := time.AfterFunc(endTime, func() {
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
