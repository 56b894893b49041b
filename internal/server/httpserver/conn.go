package httpserver

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// conn wraps a socket that a Listener has accepted. It adds accounting of header memory, handling of
// half-closed connections, and a response to header timeouts. Like any net.Conn, it is safe for
// concurrent use.
type conn struct {
	net.Conn // the socket

	mu             sync.Mutex // guards the fields up to closeKind
	readDeadline   time.Time  // the socket's, for holdEOF
	changed        sync.Cond  // signalled when readDeadline or closed changes
	closed         bool
	requestStarted bool      // request bytes have arrived since the last write
	timedOut       bool      // the last read timed out
	readAt         time.Time // when a read last returned a part of a request
	isEncrypted    bool
	patience       time.Duration
	closeKind      closeKind

	header          headerCharge // memory charged for the request header that net/http is reading
	unread          []byte       // bytes that the fast path has left for net/http; owned by the reader
	graceUntil      time.Time    // see halfCloseGrace; set only while no read is in progress
	finishAfterEOF  atomic.Bool  // see FinishAfterHalfClose
	isBodyDelayed   atomic.Bool  // see SetBodyDelay
	onClose         func()       // called once, after the socket is closed
	spareUntil      time.Time    // caps all read deadlines of a spare connection, else zero; set before use
	gotFirstByte    atomic.Bool
	writeFailed     atomic.Bool
	arrivingAt      atomic.Pointer[Listener] // see startArrival
	openedAt        time.Time
	mayHaveDelayed  func(openedAt time.Time) bool // see Listener; set before use
	settleSpare     func(isRefused bool)          // counts the first outcome of a spare connection, else nil; set before use
	onUnexpectedTLS func()                        // if not nil, called when the first byte starts a TLS handshake; set before use
}

func newConn(nc net.Conn, onClose func()) *conn {
	c := &conn{Conn: nc, onClose: onClose}
	c.changed.L = &c.mu
	return c
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) { return c.readVia(p, c.readSocket) }

// readVia implements Read on top of the function read, which returns the plaintext HTTP stream. It
// first returns the bytes that the fast path has left. It also delays EOF (see holdEOF) and
// enforces the header budget.
func (c *conn) readVia(p []byte, read func([]byte) (int, error)) (n int, err error) {
	if n = copy(p, c.unread); n > 0 {
		c.unread = c.unread[n:]
	} else if n, err = read(p); n > 0 {
		c.mu.Lock()
		c.readAt = time.Now()
		c.mu.Unlock()
	} else if err == io.EOF || errors.Is(err, syscall.ECONNRESET) {
		c.onEndOfInput()
		if err == io.EOF {
			return 0, c.holdEOF()
		}
	}
	if !c.header.chargeBytes(p[:n]) {
		return 0, net.ErrClosed
	}
	return n, err
}

// readSocket reads from the socket. It calls onUnexpectedTLS if the connection's first byte starts a
// TLS handshake. It also records whether a request has started and whether the read has timed out,
// from which Close decides whether to send a 408.
func (c *conn) readSocket(p []byte) (n int, err error) {
	n, err = c.Conn.Read(p)
	if n > 0 && c.onUnexpectedTLS != nil && !c.gotFirstByte.Swap(true) && p[0] == tlsHandshakeByte {
		c.onUnexpectedTLS()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requestStarted = c.requestStarted || n > 0
	c.timedOut = errors.Is(err, os.ErrDeadlineExceeded)
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (n int, err error) {
	c.recordCloseBeforeResponse()
	n, err = c.Conn.Write(p)
	if err != nil {
		c.writeFailed.Store(true)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requestStarted = false
	return n, err
}

// SetReadDeadline implements net.Conn. On a spare connection, the deadline is never later than
// spareUntil.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.spareUntil.IsZero() && (t.IsZero() || t.After(c.spareUntil)) {
		t = c.spareUntil
	}
	c.readDeadline = t
	c.changed.Signal()
	return c.Conn.SetReadDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// headerTimeoutResponse is sent to a client whose request header did not arrive in time. net/http
// would close the connection without a response.
const headerTimeoutResponse = "HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 42\r\n" +
	"Content-Type: text/plain\r\n\r\ntimed out waiting for the request headers\n"

// Close closes the connection. If a request header has timed out, Close first sends
// headerTimeoutResponse.
func (c *conn) Close() error { return c.closeVia(c.Conn) }

// closeVia implements Close on top of via, the connection that carries the plaintext HTTP stream.
// If via is nil, it closes the socket without sending anything. The first call also calls onClose.
func (c *conn) closeVia(via net.Conn) error {
	first, sendTimeout := c.markClosed()
	// After a failed write, TLS would wait for a client that does not read to accept the close alert.
	if via == nil || c.writeFailed.Load() {
		via, sendTimeout = c.Conn, false
	}
	if sendTimeout {
		// Nothing has been sent for this request, so the response fits into the socket's buffer.
		_ = via.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = via.Write([]byte(headerTimeoutResponse))
	}
	err := via.Close()
	if first {
		c.endArrival()
		c.onClose() // The file descriptor is free only now.
	}
	return err
}

// markClosed marks the connection as closed. first is true for the first call, and sendTimeout is
// true if that call must also send headerTimeoutResponse.
func (c *conn) markClosed() (first, sendTimeout bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first = !c.closed
	c.closed = true
	c.changed.Signal()
	return first, first && c.requestStarted && c.timedOut
}

// CloseWrite shuts down the sending side of the connection, if the socket supports that. net/http
// uses it to give the client time to read the last response.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
