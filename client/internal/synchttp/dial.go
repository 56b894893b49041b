package synchttp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
)

// pendingDial is a dial in a goroutine of its own. conn and err are valid once done is closed.
type pendingDial struct {
	cancel context.CancelFunc
	done   chan struct{}
	conn   *conn
	err    error
}

// awaitConn dials, and returns either the new connection or a connection that becomes free first. The dial outlives ctx,
// because callers whose deadlines are shorter than a handshake would otherwise never get a connection.
func (p *Pool) awaitConn(ctx context.Context, waiter chan *conn) (*conn, error) {
	defer p.stopWaiting(waiter)
	dialCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d := &pendingDial{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		defer cancel()
		d.conn, d.err = p.dial(dialCtx)
	}()
	select {
	case <-d.done:
		return d.conn, d.err
	case c := <-waiter:
		p.abandon(d)
		return c, nil
	case <-ctx.Done():
		p.abandon(d)
		return nil, ctx.Err()
	}
}

// abandon makes the pool the owner of a dial that its request no longer needs.
func (p *Pool) abandon(d *pendingDial) {
	p.mu.Lock()
	if p.isClosed() {
		p.mu.Unlock()
		p.finishDial(d)
		return
	}
	p.abandonedDials.Go(func() { p.finishDial(d) })
	p.mu.Unlock()
}

// finishDial waits for an abandoned dial, and keeps its connection for later requests. It cancels the dial if the pool is closed.
func (p *Pool) finishDial(d *pendingDial) {
	select {
	case <-d.done:
	case <-p.closed:
		d.cancel()
		<-d.done
	}
	if d.err == nil {
		p.release(d.conn)
	}
}

// dial returns a new connection that is ready for its first request.
func (p *Pool) dial(ctx context.Context) (*conn, error) {
	usesTLS := p.base.Scheme == "https"
	defaultPort := "80"
	if usesTLS {
		defaultPort = "443"
	}
	tcp, err := p.settings.DialContext(ctx, "tcp", net.JoinHostPort(p.base.Hostname(), cmp.Or(p.base.Port(), defaultPort)))
	if err != nil {
		return nil, err
	}
	sock, err := newSocket(tcp)
	var stream net.Conn = sock
	if err == nil && usesTLS {
		stream, err = p.handshake(ctx, sock)
	}
	if err == nil && p.verify != nil {
		err = p.verify(ctx, stream)
	}
	if err != nil {
		_ = tcp.Close()
		return nil, err
	}
	return newConn(p, sock, stream), nil
}

// handshake starts TLS on sock, and reports a failure as an http.Client does.
func (p *Pool) handshake(ctx context.Context, sock *socket) (net.Conn, error) {
	config := cmp.Or(p.settings.TLSClientConfig, &tls.Config{}).Clone()
	config.ServerName = cmp.Or(config.ServerName, p.base.Hostname())
	config.NextProtos = nil // The server must not choose HTTP/2.
	ctx, cancel := context.WithTimeoutCause(ctx, p.settings.TLSHandshakeTimeout, handshakeTimeoutError{})
	defer cancel()
	stream := tls.Client(sock, config)
	err := stream.HandshakeContext(ctx)
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(record.RecordHeader[:]) == "HTTP/" {
		return nil, http.ErrSchemeMismatch
	}
	if err != nil {
		return nil, causeOr(ctx, err)
	}
	return stream, nil
}

// handshakeTimeoutError does not match context.DeadlineExceeded, which callers would mistake for their own deadline.
type handshakeTimeoutError struct{}

func (handshakeTimeoutError) Error() string { return "the TLS handshake timed out" }
func (handshakeTimeoutError) Timeout() bool { return true }
