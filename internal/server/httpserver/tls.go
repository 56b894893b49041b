package httpserver

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"cartwheel/internal/server/admission"
)

const (
	tlsHandshakeByte = 0x16             // the first byte of every TLS connection, and of no HTTP request
	handshakeTimeout = 10 * time.Second // for the first byte and the handshake together
)

// errTLSNotEnabled is reported when a client starts a handshake on a port without TLS. The client
// gets a 400 response from net/http.
var errTLSNotEnabled = errors.New("the client uses TLS, but this node serves plain HTTP; the client must use http://")

// sniffingConn is a connection of a Listener that supports TLS. Its first byte determines whether
// it is encrypted.
//
// TLS sits between the two layers of conn: the HTTP handling is above TLS, and the socket is below it.
type sniffingConn struct {
	*conn
	listener    *Listener
	raw         rawConn
	tlsReader   tlsReader
	tls         atomic.Pointer[tls.Conn] // set after a successful handshake
	isPlaintext atomic.Bool              // set for a plaintext connection; all I/O fails until this or tls is set
}

// ConnectionState detects the protocol and performs the TLS handshake on its first call, which
// blocks for up to handshakeTimeout. It reports plaintext connections and failed handshakes to the
// listener, and returns the zero state for both. Both net/http and the fast path call it on the
// connection's goroutine before the first read.
func (c *sniffingConn) ConnectionState() tls.ConnectionState {
	if tc := c.tls.Load(); tc != nil {
		return tc.ConnectionState()
	}
	if c.isPlaintext.Load() {
		return tls.ConnectionState{}
	}
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout)) // If this fails, so does the read.
	defer c.SetDeadline(time.Time{})
	first := make([]byte, 4096) // The fast path needs the whole header from one read.
	n, _ := c.readSocket(first)
	if c.raw = (rawConn{conn: c.conn, peeked: first[:n]}); n == 0 {
		return tls.ConnectionState{} // For example, a load balancer has only checked that it can connect.
	}
	config, _ := c.listener.TLS()
	if encrypted := c.raw.peeked[0] == tlsHandshakeByte; !encrypted || config == nil {
		if encrypted {
			c.listener.recordFailedHandshake(c, errTLSNotEnabled)
		}
		c.isPlaintext.Store(true)
		c.listener.plaintext.add(c, config != nil)
		return tls.ConnectionState{}
	}
	tc := tls.Server(&c.raw, config)
	if err := c.handshakeInTurn(tc); err != nil {
		c.listener.recordFailedHandshake(c, err)
		return tls.ConnectionState{}
	}
	c.mu.Lock()
	c.requestStarted, c.isEncrypted = false, true // The handshake is not part of a request.
	c.mu.Unlock()
	c.tlsReader = tlsReader{tls: tc, raw: &c.raw}
	c.tls.Store(tc)
	return tc.ConnectionState()
}

func (c *sniffingConn) setRequestStarted(started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requestStarted = started
}

// httpStream returns the connection that carries the plaintext HTTP stream, or nil if the protocol
// is unknown or the handshake has failed.
func (c *sniffingConn) httpStream() net.Conn {
	if tc := c.tls.Load(); tc != nil {
		return tc
	}
	if c.isPlaintext.Load() {
		return &c.raw
	}
	return nil
}

// Read implements net.Conn.
func (c *sniffingConn) Read(p []byte) (int, error) {
	if c.httpStream() == nil {
		return 0, net.ErrClosed
	}

	n, err := c.readVia(p, c.readHTTPStream)
	if c.tlsReader.end != nil {
		c.onEndOfInput()
	}
	return n, err
}

// readHTTPStream reads the plaintext of a connection whose protocol is known.
func (c *sniffingConn) readHTTPStream(p []byte) (n int, err error) {
	if c.isPlaintext.Load() {
		n, err = c.raw.Read(p)
	} else {
		n, err = c.tlsReader.Read(p)
	}

	if n > 0 {
		c.setRequestStarted(true) // The bytes may have been read from the socket together with the handshake.
	}
	return n, err
}

// Write implements net.Conn.
func (c *sniffingConn) Write(p []byte) (int, error) {
	if via := c.httpStream(); via != nil {
		return via.Write(p)
	}
	return 0, net.ErrClosed
}

// Close is like conn.Close, but sends any final response through TLS.
func (c *sniffingConn) Close() error {
	if c.isPlaintext.Load() {
		c.listener.plaintext.remove(c)
	}
	return c.closeVia(c.httpStream())
}

// CloseWrite is like conn.CloseWrite, but sends a close alert on a TLS connection.
func (c *sniffingConn) CloseWrite() error {
	if tc := c.tls.Load(); tc != nil {
		return tc.CloseWrite()
	}
	return c.conn.CloseWrite()
}

// rawConn is the lower layer of a conn, which reads and writes the socket.
type rawConn struct {
	*conn
	peeked         []byte // bytes read to detect the protocol, which Read returns first
	isReadingAhead bool   // makes Read time out instead of waiting for the socket; see tlsReader

	ticket *admission.Ticket // set only during the handshake
}

// Read first returns the bytes that were read to detect the protocol, and then reads from the
// socket.
func (w *rawConn) Read(p []byte) (n int, err error) {
	switch {
	case len(w.peeked) > 0:
		n = copy(p, w.peeked)
		if w.peeked = w.peeked[n:]; len(w.peeked) == 0 {
			w.peeked = nil
		}
	case w.isReadingAhead && !w.hasDelayedInput():
		err = os.ErrDeadlineExceeded // A TLS connection survives the timeout of a read, even within a record.
	default:
		w.ticket.PauseForLong()
		n, err = w.readSocket(p)
		w.ticket.Resume()
	}
	return n, err
}

// Close closes only the socket. Unlike conn.Close, it sends no final response and does not call
// onClose.
func (w *rawConn) Close() error { return w.Conn.Close() }

// TLSRequiredMessage is the body of the 400 response to a plaintext request when TLS is required.
const TLSRequiredMessage = "this is an HTTPS server, but the request was sent without TLS; use https:// instead of http://"

// checkTLS returns a handler that rejects plaintext requests if TLS is required. For other
// plaintext requests it clears r.TLS, which the server has set to the empty state of their
// sniffingConn.
func checkTLS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && !r.TLS.HandshakeComplete {
			if _, required := r.Context().Value(listenerKey{}).(*Listener).TLS(); required {
				w.Header().Set("Connection", "close")
				http.Error(w, TLSRequiredMessage, http.StatusBadRequest)
				return
			}
			r.TLS = nil
		}
		next.ServeHTTP(w, r)
	})
}
