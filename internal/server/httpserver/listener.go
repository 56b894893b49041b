package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// Listener bounds how many connections are open. Each takes a file descriptor, and the store needs some, too: if it cannot
// open a file, it takes no writes until the process is restarted.
//
// Beyond the bound a few connections are served for a moment, for supervisors and operators: see [Spare]. Any further one
// gets a 503 before its request is read. The listener closes both kinds.
type Listener struct {
	net.Listener

	// TLS returns the present configuration, nil for none, and whether plain requests are refused. HandshakeFailed hears of
	// a failed handshake, at most once in tellEvery. Both may be nil, and are set before the first Accept.
	TLS             func() (config *tls.Config, required bool)
	HandshakeFailed func(client net.Addr, err error)

	// SocketBuffer, if not 0, bounds what the kernel keeps of each direction of a connection. It is set before the first Accept.
	SocketBuffer int

	most                  int64
	open, refused, failed atomic.Int64
	told                  atomic.Int64 // when HandshakeFailed was called last, in Unix nanoseconds
	plain                 plainConns
}

// NewListener returns a listener that takes its connections from l, and closes l when it is
// closed. conns is how many may be open at once; 0 means no bound.
func NewListener(l net.Listener, conns int) *Listener {
	return &Listener{Listener: l, most: int64(conns)}
}

// Open returns how many connections are open now.
func (l *Listener) Open() int64 { return l.open.Load() }

// Refused returns how many connections were turned away since the start.
func (l *Listener) Refused() int64 { return l.refused.Load() }

// Failed returns how many TLS handshakes have failed since the start.
func (l *Listener) Failed() int64 { return l.failed.Load() }

// tellEvery keeps strangers from filling the log.
const tellEvery = 10 * time.Second

func (l *Listener) fail(c net.Conn, err error) {
	if errors.Is(err, net.ErrClosed) {
		return // the server stops
	}
	l.failed.Add(1)
	last, now := l.told.Load(), time.Now().UnixNano()
	if l.HandshakeFailed != nil && time.Duration(now-last).Abs() >= tellEvery && l.told.CompareAndSwap(last, now) {
		l.HandshakeFailed(c.RemoteAddr(), err)
	}
}

// buffered is a TCP connection, of package net or socket.
type buffered interface {
	SetReadBuffer(bytes int) error
	SetWriteBuffer(bytes int) error
}

// Accept waits for the next connection that may stay.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		open := l.open.Add(1)
		if open <= l.most+spareConns || l.most == 0 {
			if tcp, ok := nc.(buffered); ok && l.SocketBuffer > 0 {
				_, _ = tcp.SetReadBuffer(l.SocketBuffer), tcp.SetWriteBuffer(l.SocketBuffer) // if they fail, so does the first read
			}
			c := newConn(nc, func() { l.open.Add(-1) })
			if open > l.most && l.most > 0 {
				c.until = time.Now().Add(spareTime)
			}
			if l.TLS != nil {
				return &eitherConn{conn: c, listener: l}, nil
			}
			c.noTLS = func() { l.fail(c, errNoTLS) }
			return c, nil
		}
		l.open.Add(-1)
		l.refused.Add(1)
		l.refuse(nc)
	}
}

// spareConns are for questions about the node itself when all connections are taken. A crowded node must not look dead to
// its supervisor. spareTime is how long a request may take to come there, so that silent clients do not hold them.
const (
	spareConns = 64
	spareTime  = time.Second
)

// ownConn is the key under which a request's context has its connection.
type ownConn struct{}

// ownListener is the key of its listener, if that has TLS.
type ownListener struct{}

// own returns the conn within a connection, nil if that is not of a Listener.
func own(nc net.Conn) *conn {
	if c, ok := nc.(*eitherConn); ok {
		return c.conn
	}
	c, _ := nc.(*conn)
	return c
}

// connContext is that of http.Server.
func connContext(ctx context.Context, nc net.Conn) context.Context {
	if c, ok := nc.(*eitherConn); ok {
		ctx = context.WithValue(ctx, ownListener{}, c.listener)
	}
	if c := own(nc); c != nil {
		return context.WithValue(ctx, ownConn{}, c)
	}
	return ctx
}

// Spare reports whether a request came when all connections were taken. Then it is served only if it
// asks about the node itself, and its connection is to be closed.
func Spare(r *http.Request) bool {
	c, ok := r.Context().Value(ownConn{}).(*conn)
	return ok && !c.until.IsZero()
}

// Finish says whether a request goes on for a while after its client has closed its half of the connection. The client may
// be gone, or may wait for its answer: the two look the same.
func Finish(r *http.Request, yes bool) {
	if c, ok := r.Context().Value(ownConn{}).(*conn); ok {
		c.finish.Store(yes)
	}
}

// Crowded is the answer, 503, to what is not served on a spare connection.
const Crowded = "this node has too many open connections; close idle connections, and try again later\n"

var crowdedAnswer = unavailable(Crowded)

// refuse answers that there are too many connections, and closes this one. It does not wait for the request. A client
// that has sent one by then may see only that the connection ends.
func (l *Listener) refuse(nc net.Conn) {
	defer nc.Close()
	if l.TLS != nil {
		if config, _ := l.TLS(); config != nil {
			return // a client with TLS would take the answer for that of a plain port
		}
	}
	// The answer fits the buffer of a new socket, so the write does not wait.
	_ = nc.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = nc.Write(crowdedAnswer)
}
