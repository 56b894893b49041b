package httpserver

import (
	"context"
	"net"
	"sync"

	"cartwheel/internal/server/httpserver/fastpath"
)

// road is the lean road. It lies between a listener and net/http, for which it is a listener of the connections that have
// met an unusual request.
type road struct {
	net.Listener
	server  *Server
	arrived chan arrival
	closed  chan struct{}

	mu    sync.Mutex
	conns map[*fastpath.Conn]net.Conn // bounded by the listener
	done  bool
}

// arrival is a result of Accept.
type arrival struct {
	conn net.Conn
	err  error
}

// run accepts connections until the road is closed. net/http judges errors: it waits before it takes the next one, or closes
// the road.
func (r *road) run() {
	for {
		nc, err := r.Listener.Accept()
		if c := own(nc); c != nil && c.until.IsZero() {
			r.enter(nc)
		} else if !r.handOver(arrival{nc, err}) {
			return
		}
	}
}

// enter begins to serve a connection.
func (r *road) enter(nc net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done {
		_ = nc.Close()
		return
	}
	c := fastpath.NewConn(r.server.http, nc)
	r.conns[c] = nc
	r.server.running.Go(func() {
		ctx, cancel := context.WithCancel(connContext(context.Background(), nc))
		defer cancel()
		defer context.AfterFunc(r.server.ctx, func() {
			_ = nc.Close() // first, or a handler that gives up would still answer
			cancel()
		})()
		if unread := c.Serve(ctx); unread != nil {
			own(nc).unread = unread
			r.handOver(arrival{conn: nc})
		} else {
			_ = nc.Close()
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.conns, c)
	})
}

// handOver waits for net/http, and reports whether it has come. Otherwise it closes the connection.
func (r *road) handOver(a arrival) bool {
	select {
	case r.arrived <- a:
		return true
	case <-r.closed:
		if a.conn != nil {
			_ = a.conn.Close()
		}
		return false
	}
}

// Accept is that of net.Listener.
func (r *road) Accept() (net.Conn, error) {
	select {
	case a := <-r.arrived:
		return a.conn, a.err
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener and the idle connections. The others end after their answer. net/http calls it once.
func (r *road) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done = true
	close(r.closed)
	for c, nc := range r.conns {
		if c.Stop() {
			r.server.running.Go(func() { _ = nc.Close() }) // the last words of TLS may have to wait
		}
	}
	return r.Listener.Close()
}

// count returns how many connections are on the road, which may be nil.
func (r *road) count() int {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.conns)
}
