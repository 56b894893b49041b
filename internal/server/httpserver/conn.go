package httpserver

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// conn is a connection of a Listener. Its methods may be called by
// several goroutines, as net.Conn says.
type conn struct {
	net.Conn // the socket

	mu      sync.Mutex // guards the fields up to late
	in, out deadline   // of reads and of writes
	changed sync.Cond  // the deadline of reads, or closed
	closed  bool
	heard   bool // a part of a request has come since the last answer
	late    bool // the rest of it did not come in time

	head   head        // of the request that net/http serves
	unread []byte      // what the lean road has left for net/http; the reader's own
	grace  time.Time   // see graceTime; set while nobody reads
	finish atomic.Bool // see Finish
	gone   func()      // called once, when the connection is closed
	until  time.Time   // if not zero, all reads end then, whatever their deadline; set before use
	begun  atomic.Bool // the first byte has come
	noTLS  func()      // if not nil, called when that begins a handshake; set before use
}

func newConn(nc net.Conn, gone func()) *conn {
	c := &conn{Conn: nc, in: deadline{set: nc.SetReadDeadline}, out: deadline{set: nc.SetWriteDeadline}, gone: gone}
	c.changed.L = &c.mu
	return c
}

// Read is that of net.Conn.
func (c *conn) Read(p []byte) (int, error) { return c.readVia(p, c.receive) }

// readVia is Read through what carries HTTP.
func (c *conn) readVia(p []byte, read func([]byte) (int, error)) (n int, err error) {
	if n = copy(p, c.unread); n > 0 {
		c.unread = c.unread[n:]
	} else if n, err = read(p); err == io.EOF {
		return n, c.holdEOF()
	}
	if !c.head.admit(p[:n]) {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *conn) receive(p []byte) (n int, err error) {
	if err := c.begin(&c.in); err != nil {
		return 0, err
	}
	for {
		if n, err = c.Conn.Read(p); err == nil || n > 0 || !c.outdated(&c.in, err) {
			break
		}
	}
	if n > 0 && c.noTLS != nil && !c.begun.Swap(true) && p[0] == handshakeByte {
		c.noTLS()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.in.waiting--
	c.heard = c.heard || n > 0
	c.late = errors.Is(err, os.ErrDeadlineExceeded)
	return n, err
}

// Write is that of net.Conn.
func (c *conn) Write(p []byte) (n int, err error) {
	if err := c.begin(&c.out); err != nil {
		return 0, err
	}
	for {
		var more int
		more, err = c.Conn.Write(p[n:])
		if n += more; err == nil || !c.outdated(&c.out, err) {
			break
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.waiting--
	c.heard = false
	return n, err
}

func (c *conn) begin(d *deadline) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return d.begin()
}

func (c *conn) outdated(d *deadline, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return d.outdated(err)
}

// SetReadDeadline is that of net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.until.IsZero() && (t.IsZero() || t.After(c.until)) {
		t = c.until
	}
	c.changed.Signal()
	return c.in.change(t)
}

// SetWriteDeadline is that of net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.change(t)
}

// SetDeadline is that of net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// lateAnswer answers a header that did not come in time. net/http would close the connection without an answer.
const lateAnswer = "HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 42\r\n" +
	"Content-Type: text/plain\r\n\r\ntimed out waiting for the request headers\n"

// Close closes the connection. A client whose header did not come in time gets lateAnswer.
func (c *conn) Close() error { return c.closeVia(c.Conn) }

// closeVia is Close through what carries HTTP. With nil nothing is sent.
func (c *conn) closeVia(via net.Conn) error {
	first, tell := c.end()
	if via == nil {
		via, tell = c.Conn, false
	}
	if tell {
		// Nothing was sent before, so the answer fits the socket's buffer.
		_ = via.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = via.Write([]byte(lateAnswer))
	}
	err := via.Close()
	if first {
		c.gone() // only now its descriptor is free
	}
	return err
}

// end marks the connection as closed. first is true for the first call.
func (c *conn) end() (first, tell bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first = !c.closed
	c.closed = true
	c.changed.Signal()
	return first, first && c.heard && c.late
}

// CloseWrite closes the half of the connection that carries answers, if the socket can do that. net/http then gives the
// client time to read the last one.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
