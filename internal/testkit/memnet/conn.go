package memnet

import (
	"cmp"
	"io"
	"math"
	"net"
	"os"
	"syscall"
	"time"
)

// conn is one end of a stream. Net.mu guards all its fields.
type conn struct {
	socket
	link *link // the link from this host to the peer's host
	peer *conn
	seed uint64

	inbound     []segment // segments that this end has yet to read, in order
	unread      int       // bytes that the peer has written and this end has not read
	sent        int64     // total bytes written by this end
	lastArrival time.Time // arrival time of the last segment that this end sent
	readDataAt  time.Time // arrival time of the last segment that this end has read
	resetAfter  int64     // the stream is reset when sent reaches this; 0 means never

	writeClosed bool  // CloseWrite was called
	err         error // set once the stream has failed
}

// drawResetOffset chooses the number of bytes after which this end resets the stream. The number is
// exponentially distributed with the mean Link.ResetEvery.
func (c *conn) drawResetOffset() {
	if c.link.ResetEvery > 0 {
		u := float64(mix(c.seed, 2)>>11+1) / (1 << 53)
		c.resetAfter = 1 + int64(-math.Log(u)*float64(c.link.ResetEvery))
	}
}

func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) Read(b []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	k, err := c.readLocked(b)
	return k, c.opError("read", err)
}

// readLocked implements Read. It releases Net.mu while it waits for data.
func (c *conn) readLocked(b []byte) (int, error) {
	for {
		now := time.Now()
		if err := c.checkBrokenLocked(now); err != nil {
			return 0, err
		}
		if hasExpired(c.readDeadline, now) {
			return 0, os.ErrDeadlineExceeded
		}
		if len(b) == 0 {
			return 0, nil
		}
		if c.isReadableLocked(now) {
			s := &c.inbound[0]
			switch {
			case s.reset:
				c.err = syscall.ECONNRESET
				continue
			case s.fin:
				return 0, io.EOF
			}
			return c.consumeLocked(b, now), nil
		}
		c.wake.wait(&c.n.mu, earliest(c.readDeadline, c.nextEventLocked(now)), nil)
	}
}

// isReadableLocked reports whether the first inbound segment has arrived and can be read now.
func (c *conn) isReadableLocked(now time.Time) bool {
	return len(c.inbound) > 0 && !c.inbound[0].held && !c.inbound[0].at.After(now) && !c.host.paused
}

// consumeLocked moves the bytes that have arrived into b, wakes a blocked writer, and returns the
// number of bytes.
func (c *conn) consumeLocked(b []byte, now time.Time) int {
	k := 0
	for k < len(b) && c.isReadableLocked(now) && c.inbound[0].data != nil {
		s := &c.inbound[0]
		m := copy(b[k:], s.data)
		k, c.readDataAt = k+m, s.at
		if s.data = s.data[m:]; len(s.data) == 0 {
			c.inbound[0] = segment{}
			c.inbound = c.inbound[1:]
		}
	}
	c.unread -= k
	c.peer.wake.broadcast()
	return k
}

// checkBrokenLocked returns the error that makes this end unusable, or nil. It breaks the
// connection first if the stall timeout has expired.
func (c *conn) checkBrokenLocked(now time.Time) error {
	if c.closed {
		return net.ErrClosed
	}
	if c.err == nil && hasExpired(c.stallDeadlineLocked(), now) {
		c.breakLocked(syscall.ETIMEDOUT)
	}
	return c.err
}

// stallDeadlineLocked returns the time at which this end times out because a cut link holds its
// bytes. It returns zero if no bytes are held by a cut link.
func (c *conn) stallDeadlineLocked() time.Time {
	if !c.link.cut {
		return time.Time{}
	}
	for _, s := range c.peer.inbound {
		if s.held {
			since := s.at
			if since.Before(c.link.cutSince) {
				since = c.link.cutSince
			}
			return since.Add(c.n.cfg.StallTimeout)
		}
	}
	return time.Time{}
}

// nextEventLocked returns the time of the next segment arrival or stall timeout, or zero if there
// is none. No broadcast announces these events, so a blocked caller needs a timer.
func (c *conn) nextEventLocked(now time.Time) time.Time {
	next := c.stallDeadlineLocked()
	for _, s := range c.inbound {
		if s.held {
			break
		}
		// Skip segments that have already arrived. They do not affect a writer, and a reader
		// consumes them without waiting, unless its host is paused.
		if s.at.After(now) {
			return earliest(next, s.at)
		}
	}
	return next
}

func (c *conn) Write(b []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	k, err := c.writeLocked(b)
	return k, c.opError("write", err)
}

// writeLocked implements Write, and resets the stream once resetAfter bytes have been sent. It
// releases Net.mu while the peer's buffer is full.
func (c *conn) writeLocked(b []byte) (int, error) {
	written := 0
	for {
		now := time.Now()
		if err := c.checkBrokenLocked(now); err != nil {
			return written, err
		}
		if hasExpired(c.writeDeadline, now) {
			return written, os.ErrDeadlineExceeded
		}
		if c.writeClosed || c.sawPeerCloseLocked(now) {
			return written, syscall.EPIPE
		}
		if written == len(b) {
			return written, nil
		}
		space := min(c.n.cfg.StreamBytes-c.peer.unread, len(b)-written)
		if space > 0 {
			chunk := append([]byte(nil), b[written:written+space]...)
			c.sendSegmentLocked(segment{data: chunk}, now)
			written += space
			if c.resetAfter > 0 && c.sent >= c.resetAfter {
				c.resetLocked()
				return written, syscall.ECONNRESET
			}
			continue
		}
		c.wake.wait(&c.n.mu, earliest(c.writeDeadline, c.nextEventLocked(now)), nil)
	}
}

// sawPeerCloseLocked reports whether the peer's close or reset has arrived at this end, after which
// writes fail.
func (c *conn) sawPeerCloseLocked(now time.Time) bool {
	if len(c.inbound) == 0 || c.host.paused {
		return false
	}
	s := c.inbound[len(c.inbound)-1]
	return (s.fin && s.closed || s.reset) && !s.held && !s.at.After(now)
}

// Arrivals returns when the peer's close and its last data have arrived, as a kernel would. Both are zero if no close has arrived.
func (c *conn) Arrivals() (closedAt, dataAt time.Time) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	if len(c.inbound) == 0 {
		return closedAt, dataAt
	}
	if s := c.inbound[len(c.inbound)-1]; s.data != nil || s.held || s.at.After(time.Now()) {
		return closedAt, dataAt
	}
	for _, s := range c.inbound {
		if s.data == nil {
			return s.at, cmp.Or(dataAt, c.readDataAt)
		}
		dataAt = s.at
	}
	return closedAt, dataAt
}

// Close closes both directions of the stream. Bytes that were already written are still delivered.
func (c *conn) Close() error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

// closeLocked closes this end, discards its unread bytes, and wakes the waiters of both ends.
// Unless this end has failed, it also sends a FIN to the peer. It does nothing if this end is
// already closed.
func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	if c.err == nil {
		c.sendSegmentLocked(segment{fin: true, closed: true}, time.Now())
	}
	c.closed = true
	c.inbound = nil
	delete(c.host.conns, c)
	c.wake.broadcast()
	c.peer.wake.broadcast()
}

// CloseWrite closes the writing direction, so that the peer reads EOF after the remaining bytes.
func (c *conn) CloseWrite() error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	now := time.Now()
	if err := c.checkBrokenLocked(now); err != nil {
		return c.opError("close", err)
	}
	if !c.writeClosed {
		c.writeClosed = true
		c.sendSegmentLocked(segment{fin: true}, now)
		c.wake.broadcast()
	}
	return nil
}
