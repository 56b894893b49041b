package chaos

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// pieceBytes is how much of a write passes between two looks at the switches.
const pieceBytes = 64 << 10

// longAgo as a deadline interrupts what is under way.
var longAgo = time.Unix(1, 0)

// conn is one end of a stream to a peer. What this end sends obeys the switches;
// what it receives is the other end's matter.
type conn struct {
	net.Conn
	n    *Network
	peer string

	writing sync.Mutex // held for one whole Write, so that two do not mix; package net does the same

	mu       sync.Mutex // taken before the network's
	closed   bool
	finished bool          // this end writes no more
	held     bool          // the network will release it
	deadline time.Time     // of writes
	line     *delayLine    // nil unless delayed segments are waiting
	broken   error         // why the delivery of a delayed segment failed
	changed  chan struct{} // closed and replaced when a blocked Write has to check the fields above again
}

func newConn(n *Network, inner net.Conn, peer string) *conn {
	return &conn{Conn: inner, n: n, peer: peer, changed: make(chan struct{})}
}

func (c *conn) changeLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *conn) fail(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Write blocks while the link is cut or its delay line is full. It does not wait for the delay itself.
func (c *conn) Write(b []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	written := 0
	for {
		delay, direct, err := c.awaitWritable()
		if err != nil {
			return written, c.fail("write", err)
		}
		piece := b[written:min(written+pieceBytes, len(b))]
		var k int
		if direct {
			k, err = c.Conn.Write(piece)
		} else {
			k, err = c.writeDelayed(piece, delay)
		}
		written += k
		if err != nil && c.isClosed() {
			err = c.fail("write", net.ErrClosed) // a held socket is open beneath
		}
		if err != nil || written == len(b) {
			return written, err
		}
	}
}

// writeErrorLocked returns why this end can never write again, or nil.
func (c *conn) writeErrorLocked() error {
	switch {
	case c.closed:
		return net.ErrClosed
	case c.finished:
		return syscall.EPIPE
	}
	return c.broken
}

// awaitWritable blocks until this end may write, and returns the delay of the link. direct is true if the write can
// bypass the delay line, because the link has no delay and no earlier data is waiting.
func (c *conn) awaitWritable() (delay Delay, direct bool, err error) {
	for {
		healed, delay := c.n.link(c.peer)
		c.mu.Lock()
		err, deadline, changed := c.writeErrorLocked(), c.deadline, c.changed
		empty, full := c.line == nil, c.line.full()
		c.mu.Unlock()
		switch {
		case err != nil:
			return Delay{}, false, err
		case !deadline.IsZero() && !time.Now().Before(deadline):
			return Delay{}, false, os.ErrDeadlineExceeded
		case healed == nil && !full:
			return delay, empty && delay == Delay{}, nil
		}
		var expired <-chan time.Time
		if !deadline.IsZero() {
			expired = time.After(time.Until(deadline))
		}
		select {
		case <-healed:
		case <-changed:
		case <-expired:
		}
	}
}

// Read reads what the peer let through.
func (c *conn) Read(b []byte) (int, error) {
	k, err := c.Conn.Read(b)
	if err != nil && c.isClosed() {
		err = c.fail("read", net.ErrClosed)
	}
	return k, err
}

func (c *conn) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

// Close closes this end at once. The peer sees the end of the stream after the delayed data and the link's delay, and
// not while the link is cut.
func (c *conn) Close() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return c.fail("close", net.ErrClosed)
	}
	c.closed = true
	c.changeLocked()
	writeDeadline := longAgo
	if c.line != nil {
		writeDeadline = time.Now().Add(lingerTimeout) // the pump is the writer, and has data to deliver
	}
	held, excess := c.holdLocked(closeSegment)
	if held {
		// The deadlines wake readers and writers. Setting them fails only on a broken stream, which wakes them too.
		_ = c.Conn.SetReadDeadline(longAgo)
		_ = c.Conn.SetWriteDeadline(writeDeadline)
	}
	c.mu.Unlock()
	excess.release()
	if held {
		return nil
	}
	return c.Conn.Close()
}

// CloseWrite tells the peer that no more bytes come, when the way is open. It does
// not wait for that.
func (c *conn) CloseWrite() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return c.fail("close", net.ErrClosed)
	}
	if c.finished && c.line != nil { // the end is in the delay line already
		c.mu.Unlock()
		return nil
	}
	c.finished = true
	c.changeLocked()
	held, excess := c.holdLocked(closeWriteSegment)
	c.mu.Unlock()
	excess.release()
	if held {
		return nil
	}
	return c.closeWrite()
}

func (c *conn) closeWrite() error {
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok {
		return c.fail("close", errors.ErrUnsupported)
	}
	return half.CloseWrite()
}

// holdLocked reports whether the end of the stream has to wait for a delay or a cut. The caller releases
// excess after the lock.
func (c *conn) holdLocked(end segmentKind) (held bool, excess *conn) {
	if c.delayEndLocked(end) {
		return true, nil
	}
	if !c.held {
		c.held, excess = c.n.hold(c)
	}
	return c.held, excess
}

// release tells the peer what was held back. A nil c does nothing.
func (c *conn) release() {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.held = false
	closed := c.closed
	c.mu.Unlock()
	// Errors have nobody to go to: the caller was told long ago that it is closed.
	if closed {
		_ = c.Conn.Close()
	} else {
		_ = c.closeWrite()
	}
}

func (c *conn) SetDeadline(t time.Time) error      { return c.setDeadline(t, true, true) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadline(t, true, false) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(t, false, true) }

// setDeadline holds the lock while it changes the underlying connection, or it could undo what Close has set.
func (c *conn) setDeadline(t time.Time, read, write bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return c.fail("set", net.ErrClosed)
	}
	if write {
		c.deadline = t
		c.changeLocked()
	}
	write = write && c.line == nil // otherwise the pump applies the deadline when it has finished
	switch {
	case read && write:
		return c.Conn.SetDeadline(t)
	case read:
		return c.Conn.SetReadDeadline(t)
	case write:
		return c.Conn.SetWriteDeadline(t)
	}
	return nil
}

// greeting begins every connection between two Networks:
//
//	"CWX1", length u8, as many bytes: the address of the node that connects
//
// and "CWX1" is the answer.
const greeting = "CWX1"

// introduce says which node connects, and waits until the other one answers.
func (c *conn) introduce(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(longAgo) }) // it fails only on a closed stream
	hello := append([]byte(greeting), byte(len(c.n.self)))
	_, err := c.Write(append(hello, c.n.self...))
	var answer [len(greeting)]byte
	if err == nil {
		_, err = io.ReadFull(c, answer[:])
	}
	if !stop() {
		return context.Cause(ctx)
	}
	if err == nil && string(answer[:]) != greeting {
		err = errors.New("the peer does not use fault injection, so it is not a node of this dev cluster")
	}
	return err
}
