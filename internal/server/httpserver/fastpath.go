package httpserver

import (
	"context"
	"net"
	"sync"

	"cartwheel/internal/server/httpserver/fastpath"
)

// fastPathListener sits between a Listener and net/http, and serves simple requests itself. When a
// connection sends any other request, Accept passes that connection to net/http.
type fastPathListener struct {
	net.Listener
	server   *Server
	handoffs chan acceptResult
	closed   chan struct{}

	mu       sync.Mutex
	conns    map[*fastpath.Conn]net.Conn // bounded by the connection limit
	isClosed bool
}

// acceptResult is a connection or an error for Accept to return.
type acceptResult struct {
	conn net.Conn
	err  error
}

// acceptLoop accepts connections until the listener is closed, and starts serving each on the fast
// path. It passes spare connections and errors on to net/http, which responds to an error by
// backing off or by closing the listener.
func (r *fastPathListener) acceptLoop() {
	for {
		nc, err := r.Listener.Accept()
		if c := unwrapConn(nc); c != nil && c.spareUntil.IsZero() {
			r.startConn(nc)
		} else if !r.handOver(acceptResult{nc, err}) {
			return
		}
	}
}

// startConn starts a goroutine that serves a connection on the fast path, and hands it over to
// net/http if necessary.
func (r *fastPathListener) startConn(nc net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isClosed {
		_ = nc.Close()
		return
	}
	c := fastpath.NewConn(r.server.http, nc)
	r.conns[c] = nc
	r.server.running.Go(func() {
		ctx, cancel := context.WithCancel(connContext(context.Background(), nc))
		defer cancel()
		defer context.AfterFunc(r.server.ctx, func() {
			_ = nc.Close() // Close first, or the cancelled handler would still send a response.
			cancel()
		})()
		if unread := c.Serve(ctx); unread != nil {
			unwrapConn(nc).unread = unread
			r.handOver(acceptResult{conn: nc})
		} else {
			_ = nc.Close()
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.conns, c)
	})
}

// handOver blocks until net/http accepts the result. If the listener is closed first, handOver
// closes the connection and returns false.
func (r *fastPathListener) handOver(a acceptResult) bool {
	select {
	case r.handoffs <- a:
		return true
	case <-r.closed:
		if a.conn != nil {
			_ = a.conn.Close()
		}
		return false
	}
}

// Accept returns the next connection that net/http must serve.
func (r *fastPathListener) Accept() (net.Conn, error) {
	select {
	case a := <-r.handoffs:
		return a.conn, a.err
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener and the idle connections. Busy connections close after their response.
// net/http calls Close only once.
func (r *fastPathListener) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isClosed = true
	close(r.closed)
	for c, nc := range r.conns {
		if c.Stop() {
			r.server.running.Go(func() { _ = nc.Close() }) // Sending the TLS close alert may block.
		}
	}
	return r.Listener.Close()
}

// connCount returns the number of connections on the fast path. The receiver may be nil.
func (r *fastPathListener) connCount() int {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.conns)
}
