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

// writeChunkBytes is how much of a write is sent before the state of the link is checked again.
const writeChunkBytes = 64 << 10

// expiredDeadline is a deadline in the past, which interrupts blocked reads and writes.
var expiredDeadline = time.Unix(1, 0)

// conn is one end of a stream to a peer. It applies cuts and delays to the data that it sends. The
// other end does the same for the opposite direction.
type conn struct {
	net.Conn
	network *Network
	peer    string

	writeMu sync.Mutex // held for a whole Write, so that writes do not interleave

	mu            sync.Mutex // acquired before Network.mu
	closed        bool
	writeClosed   bool // CloseWrite was called
	held          bool // a cut holds back the end of the stream; see Network.holdClose
	writeDeadline time.Time
	line          *delayLine    // nil unless delayed segments are waiting
	deliveryErr   error         // why the delivery of a delayed segment failed
	changed       chan struct{} // closed and replaced when a blocked Write has to check the fields above again
}

func newConn(n *Network, inner net.Conn, peer string) *conn {
	return &conn{Conn: inner, network: n, peer: peer, changed: make(chan struct{})}
}

func (c *conn) wakeWritersLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Write sends b to the peer. On a link with a delay, it queues the data for later delivery and
// returns without waiting for the delay. It blocks while the link is cut or the queue is full.
func (c *conn) Write(b []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	written := 0
	for {
		delay, direct, err := c.awaitWritable()
		if err != nil {
			return written, c.opError("write", err)
		}
		chunk := b[written:min(written+writeChunkBytes, len(b))]
		var k int
		if direct {
			k, err = c.Conn.Write(chunk)
		} else {
			k, err = c.writeDelayed(chunk, delay)
		}
		written += k
		if err != nil && c.isClosed() {
			err = c.opError("write", net.ErrClosed) // the underlying socket stays open while its close is held
		}
		if err != nil || written == len(b) {
			return written, err
		}
	}
}

// writeErrorLocked returns the error that prevents all further writes, or nil.
func (c *conn) writeErrorLocked() error {
	switch {
	case c.closed:
		return net.ErrClosed
	case c.writeClosed:
		return syscall.EPIPE
	}
	return c.deliveryErr
}

// awaitWritable blocks until this end may write, and returns the delay of the link. direct is true if the write can
// bypass the delay line, because the link has no delay and no earlier data is waiting.
func (c *conn) awaitWritable() (delay Delay, direct bool, err error) {
	for {
		healed, delay := c.network.linkState(c.peer)
		c.mu.Lock()
		err, deadline, changed := c.writeErrorLocked(), c.writeDeadline, c.changed
		empty, full := c.line == nil, c.line.isFull()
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

// Read reads from the underlying connection. Cuts and delays are applied only by the sender.
func (c *conn) Read(b []byte) (int, error) {
	k, err := c.Conn.Read(b)
	if err != nil && c.isClosed() {
		err = c.opError("read", net.ErrClosed)
	}
	return k, err
}

func (c *conn) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

// Close closes this end immediately. The peer sees the end of the stream after the delayed data and
// the link's delay, and not while the link is cut.
func (c *conn) Close() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return c.opError("close", net.ErrClosed)
	}
	c.closed = true
	c.wakeWritersLocked()
	writeDeadline := expiredDeadline
	if c.line != nil {
		writeDeadline = time.Now().Add(lingerTimeout) // the pump still has data to deliver
	}
	held, evicted := c.deferCloseLocked(closeSegment)
	if held {
		// The deadlines wake readers and writers. Setting them fails only on a broken stream, which wakes them too.
		_ = c.Conn.SetReadDeadline(expiredDeadline)
		_ = c.Conn.SetWriteDeadline(writeDeadline)
	}
	c.mu.Unlock()
	evicted.releaseClose()
	if held {
		return nil
	}
	return c.Conn.Close()
}

// CloseWrite shuts down the writing side without blocking. The peer sees the end of the stream
// after the link's delay, and not while the link is cut.
func (c *conn) CloseWrite() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return c.opError("close", net.ErrClosed)
	}
	if c.writeClosed && c.line != nil { // the end is in the delay line already
		c.mu.Unlock()
		return nil
	}
	c.writeClosed = true
	c.wakeWritersLocked()
	held, evicted := c.deferCloseLocked(closeWriteSegment)
	c.mu.Unlock()
	evicted.releaseClose()
	if held {
		return nil
	}
	return c.closeWriteNow()
}

// closeWriteNow shuts down the writing side of the underlying connection immediately, regardless of
// cuts and delays.
func (c *conn) closeWriteNow() error {
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok {
		return c.opError("close", errors.ErrUnsupported)
	}
	return half.CloseWrite()
}

// deferCloseLocked postpones a Close or CloseWrite until the delay line has delivered it or a cut
// is healed, and reports whether it did. If it did not, the caller closes the underlying connection
// itself. evicted is another stream whose close the cut no longer holds back, or nil. The caller
// must call releaseClose on evicted after unlocking c.mu.
func (c *conn) deferCloseLocked(end segmentKind) (held bool, evicted *conn) {
	if c.enqueueCloseLocked(end) {
		return true, nil
	}
	if !c.held {
		c.held, evicted = c.network.holdClose(c)
	}
	return c.held, evicted
}

// releaseClose performs the Close or CloseWrite that a cut has held back. It does nothing if c is
// nil.
func (c *conn) releaseClose() {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.held = false
	closed := c.closed
	c.mu.Unlock()
	// Errors cannot be reported, because Close or CloseWrite has already returned.
	if closed {
		_ = c.Conn.Close()
	} else {
		_ = c.closeWriteNow()
	}
}

func (c *conn) SetDeadline(t time.Time) error      { return c.setDeadline(t, true, true) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadline(t, true, false) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(t, false, true) }

// setDeadline sets the read deadline if read is set, and the write deadline if write is set. It
// holds c.mu while it changes the underlying connection, because it could otherwise overwrite the
// deadlines that Close has set.
func (c *conn) setDeadline(t time.Time, read, write bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return c.opError("set", net.ErrClosed)
	}
	if write {
		c.writeDeadline = t
		c.wakeWritersLocked()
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

// handshakeMagic starts every connection between two Networks. The dialer sends:
//
//	"CWX1", a length (1 byte), and its own peer address
//
// The listener responds with "CWX1".
const handshakeMagic = "CWX1"

// dialHandshake sends this node's address, and waits for the listener's response.
func (c *conn) dialHandshake(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(expiredDeadline) }) // fails only if the stream is closed
	hello := append([]byte(handshakeMagic), byte(len(c.network.self)))
	_, err := c.Write(append(hello, c.network.self...))
	var response [len(handshakeMagic)]byte
	if err == nil {
		_, err = io.ReadFull(c, response[:])
	}
	if !stop() {
		return context.Cause(ctx)
	}
	if err == nil && string(response[:]) != handshakeMagic {
		err = errors.New("the peer does not use fault injection, so it is not a node of this dev cluster")
	}
	return err
}
