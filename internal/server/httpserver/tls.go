package httpserver

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	handshakeByte = 0x16             // begins every connection with TLS, and no request
	handshakeTime = 10 * time.Second // for the first byte and the handshake together
)

// errNoTLS is the end of a handshake at a plain port. The client gets the 400 of net/http.
var errNoTLS = errors.New("the client uses TLS, but this node serves plain HTTP; the client must use http://")

// eitherConn is a connection of a Listener with TLS. Its first byte decides whether it is encrypted.
//
// TLS lies between the two halves of conn. The deadlines stay below: they repeat
// a write that an old deadline has ended, which TLS would take as final.
type eitherConn struct {
	*conn
	listener *Listener
	wire     wire
	tls      atomic.Pointer[tls.Conn] // set after the handshake
	plain    atomic.Bool              // set if there is none. With neither, nothing passes.
}

// ConnectionState makes the handshake. Both roads call it, on the connection's own goroutine, before the first read.
func (c *eitherConn) ConnectionState() tls.ConnectionState {
	if tc := c.tls.Load(); tc != nil {
		return tc.ConnectionState()
	}
	if c.plain.Load() {
		return tls.ConnectionState{}
	}
	_ = c.SetDeadline(time.Now().Add(handshakeTime)) // if it fails, so does the read
	defer c.SetDeadline(time.Time{})
	first := make([]byte, 4096) // the lean road needs a whole head from one read
	n, _ := c.receive(first)
	if c.wire = (wire{conn: c.conn, ahead: first[:n]}); n == 0 {
		return tls.ConnectionState{} // as from a balancer that only connects
	}
	config, _ := c.listener.TLS()
	if encrypted := c.wire.ahead[0] == handshakeByte; !encrypted || config == nil {
		if encrypted {
			c.listener.fail(c, errNoTLS)
		}
		c.plain.Store(true)
		c.listener.plain.add(c, config != nil)
		return tls.ConnectionState{}
	}
	tc := tls.Server(&c.wire, config)
	if err := tc.Handshake(); err != nil {
		c.listener.fail(c, err)
		return tls.ConnectionState{}
	}
	c.setHeard(false) // the handshake is no part of a request
	c.tls.Store(tc)
	return tc.ConnectionState()
}

func (c *eitherConn) setHeard(heard bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard = heard
}

// carrier returns what carries HTTP, or nil if nothing does.
func (c *eitherConn) carrier() net.Conn {
	if tc := c.tls.Load(); tc != nil {
		return tc
	}
	if c.plain.Load() {
		return &c.wire
	}
	return nil
}

// Read is that of net.Conn.
func (c *eitherConn) Read(p []byte) (int, error) {
	via := c.carrier()
	if via == nil {
		return 0, net.ErrClosed
	}
	return c.readVia(p, func(p []byte) (int, error) {
		n, err := via.Read(p)
		if n > 0 {
			c.setHeard(true) // the bytes may have come with the handshake
			// TLS tells of the end with the last bytes, and net/http would cancel their request. The next read tells it again.
			return n, nil
		}
		return 0, err
	})
}

// Write is that of net.Conn.
func (c *eitherConn) Write(p []byte) (int, error) {
	if via := c.carrier(); via != nil {
		return via.Write(p)
	}
	return 0, net.ErrClosed
}

// Close is that of conn, with the last words inside TLS.
func (c *eitherConn) Close() error {
	if c.plain.Load() {
		c.listener.plain.remove(c)
	}
	return c.closeVia(c.carrier())
}

// CloseWrite is that of conn.
func (c *eitherConn) CloseWrite() error {
	if tc := c.tls.Load(); tc != nil {
		return tc.CloseWrite()
	}
	return c.conn.CloseWrite()
}

// wire is the lower half of a conn: the socket with its deadlines.
type wire struct {
	*conn
	ahead []byte // the first bytes, until they are read again
}

func (w *wire) Read(p []byte) (int, error) {
	if len(w.ahead) == 0 {
		return w.receive(p)
	}
	n := copy(p, w.ahead)
	if w.ahead = w.ahead[n:]; len(w.ahead) == 0 {
		w.ahead = nil
	}
	return n, nil
}

func (w *wire) Close() error { return w.Conn.Close() }

// OnlyTLS is the answer, 400, to a plain request where TLS is required.
const OnlyTLS = "this is an HTTPS server, but the request was sent without TLS; use https:// instead of http://"

// checkTLS refuses plain requests where TLS is required. From the others it takes the empty r.TLS that net/http has
// got from their eitherConn.
func checkTLS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && !r.TLS.HandshakeComplete {
			if _, required := r.Context().Value(ownListener{}).(*Listener).TLS(); required {
				w.Header().Set("Connection", "close")
				http.Error(w, OnlyTLS, http.StatusBadRequest)
				return
			}
			r.TLS = nil
		}
		next.ServeHTTP(w, r)
	})
}
