package transport

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/base/timeutil"
)

// acceptLoop accepts connections until the listener is closed.
func (t *Transport) acceptLoop() {
	const minPause, maxPause = 5 * time.Millisecond, time.Second
	pause := minPause
	for {
		nc, err := t.ln.Accept()
		if t.ctx.Err() != nil {
			if err == nil {
				nc.Close()
			}
			return
		}
		if err != nil {
			// Most likely there are no file descriptors left. Without a pause this loop would burn a core.
			t.log.Warn("could not accept a peer connection", "err", err, "pause", pause)
			_ = timeutil.Sleep(t.ctx, pause)
			pause = min(2*pause, maxPause)
			continue
		}
		pause = minPause
		t.count.accepted.Add(1)
		if !t.admit() {
			t.count.rejected.Add(1)
			t.log.Warn("rejected a peer connection because the connection limit is reached", "from", nc.RemoteAddr(), "limit", t.cfg.MaxConns)
			nc.Close()
			continue
		}
		t.wg.Go(func() {
			defer t.dismiss()
			// From here on Close can end the connection, whatever serve waits for.
			if t.track(nc) {
				t.serve(nc)
			}
		})
	}
}

// serve finds out what an accepted connection is for, and serves it.
func (t *Transport) serve(nc net.Conn) {
	if err := nc.SetDeadline(time.Now().Add(t.cfg.DialTimeout)); err != nil {
		t.reject(nc, err)
		return
	}
	t.route(nc, t.newSession(hostOf(nc.RemoteAddr())))
}

// route serves a connection as its first bytes say. Inside TLS these come once more.
func (t *Transport) route(nc net.Conn, s *session) {
	// Nothing is sent before these bytes have come: whoever connects by mistake gets no answer.
	first := make([]byte, magicBytes)
	if _, err := io.ReadFull(nc, first); err != nil {
		t.reject(nc, err)
		return
	}
	switch magic := string(first); {
	case magic == callMagic:
		t.serveCalls(nc, s)
	case s.refused():
		t.reject(nc, s.refusal.Load())
	case strings.HasPrefix(magic, tlsMagic) && !s.tls && t.cfg.Trust != nil:
		t.serveTLS(nc, s, first)
	case !s.tls && s.mode == Require:
		t.reject(nc, s.report(plainRefusal()))
	case magic == gossipMagic:
		t.deliverStream(nc)
	case magic == packetMagic && s.tls:
		t.packets.receive(nc, s)
	default:
		t.reject(nc, s.foreign(magic))
	}
}

// foreign returns the error for first bytes that this port does not serve. It names the mistakes that people make.
func (s *session) foreign(first string) error {
	switch {
	case strings.HasPrefix(first, tlsMagic) && !s.tls:
		return malformed("the remote side uses TLS, but this node was started without --certs")
	case slices.Contains([]string{"GET ", "HEAD", "PUT ", "POST", "DELE"}, first):
		return malformed("received an HTTP request on the peer port; clients must use the --http address")
	}
	return malformed("the connection starts with the unexpected bytes %q", first)
}

func (t *Transport) serveTLS(nc net.Conn, s *session, read []byte) {
	inside, err := s.acceptTLS(nc, read)
	if err != nil {
		t.reject(nc, err)
		return
	}
	t.release(nc)
	if t.track(inside) {
		t.route(inside, s)
	}
}

// reject closes a connection that cannot be served.
func (t *Transport) reject(nc net.Conn, err error) {
	t.count.rejected.Add(1)
	remote := nc.RemoteAddr()
	t.untrack(nc)
	switch _, logged := errors.AsType[*Refusal](err); {
	case logged, t.ctx.Err() != nil:
	case errors.Is(err, io.EOF), errors.Is(err, ErrSelf):
		// Health checks connect and say nothing; a node may try its own address.
		t.log.Debug("rejected a peer connection", "from", remote, "err", err)
	default:
		t.log.Warn("rejected a peer connection", "from", remote, "err", err)
	}
}

// admit counts one more accepted connection. It returns false if there are too many.
func (t *Transport) admit() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.accepted >= t.cfg.MaxConns {
		return false
	}
	t.mu.accepted++
	return true
}

// dismiss undoes admit.
func (t *Transport) dismiss() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.accepted--
}

// track registers nc, so that Close closes it. If t is closed already, track closes nc and returns
// false.
func (t *Transport) track(nc net.Conn) bool {
	t.mu.Lock()
	closed := t.mu.closed
	if !closed {
		t.mu.conns[nc] = struct{}{}
	}
	t.mu.Unlock()
	if closed {
		nc.Close()
	}
	return !closed
}

// release undoes track, and leaves nc open.
func (t *Transport) release(nc net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.conns, nc)
}

// untrack undoes track and closes nc. It may be called again.
func (t *Transport) untrack(nc net.Conn) {
	t.release(nc)
	nc.Close()
}

// register adds c to the connections that SetCluster retires. It returns false if the cluster has
// changed since c's handshake.
func (t *Transport) register(c *incoming) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if *t.cluster.Load() != c.own.cluster {
		return false
	}
	t.mu.incoming[c] = struct{}{}
	t.count.incoming.Add(1)
	return true
}

// unregister undoes register.
func (t *Transport) unregister(c *incoming) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.incoming, c)
	t.count.incoming.Add(-1)
}
