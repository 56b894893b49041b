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

// acceptLoop accepts connections until the Transport closes, and serves each on its own goroutine.
// It closes the connections that exceed Config.MaxConns.
func (t *Transport) acceptLoop() {
	pauses := timeutil.NewBackoff(5*time.Millisecond, time.Second, 0)
	for {
		nc, err := t.ln.Accept()
		if t.ctx.Err() != nil {
			if err == nil {
				nc.Close()
			}
			return
		}
		if err != nil {
			// The process has probably run out of file descriptors. Without a pause, this loop
			// would spin.
			pause := pauses.NextBackOff()
			t.log.Warn("could not accept a peer connection", "err", err, "pause", pause)
			_ = timeutil.Sleep(t.ctx, pause)
			continue
		}
		pauses.Reset()
		if !t.acquireConnSlot() {
			t.count.rejected.Add(1)
			t.log.Warn("rejected a peer connection because the connection limit is reached", "from", nc.RemoteAddr(), "limit", t.cfg.MaxConns)
			nc.Close()
			continue
		}
		t.wg.Go(func() {
			defer t.releaseConnSlot()
			// Once the connection is tracked, Close can interrupt whatever serveConn is waiting
			// for.
			if t.trackConn(nc) {
				t.serveConn(nc)
			}
		})
	}
}

// serveConn sets the handshake deadline of an accepted connection, and serves the connection.
func (t *Transport) serveConn(nc net.Conn) {
	if err := nc.SetDeadline(time.Now().Add(t.cfg.DialTimeout)); err != nil {
		t.rejectConn(nc, err)
		return
	}
	t.routeByMagic(nc, t.newSession(hostOf(nc.RemoteAddr())))
}

// routeByMagic reads the first bytes of a connection and passes the connection to the matching
// protocol. It rejects an unknown protocol, and gossip from a peer that is refused or lacks the
// required TLS. For TLS it is called again, with the decrypted stream.
func (t *Transport) routeByMagic(nc net.Conn, s *session) {
	// Nothing is sent before the magic has arrived, so a client that connects by mistake gets no
	// response.
	first := make([]byte, magicBytes)
	if _, err := io.ReadFull(nc, first); err != nil {
		t.rejectConn(nc, err)
		return
	}
	switch magic := string(first); {
	case magic == callMagic:
		t.serveCalls(nc, s)
	case s.isRefused():
		t.rejectConn(nc, s.refusal.Load())
	case strings.HasPrefix(magic, tlsMagic) && !s.tls && t.cfg.Trust != nil:
		t.serveTLS(nc, s, first)
	case !s.tls && s.mode == Require:
		t.rejectConn(nc, s.reportRefusal(plainRefusal()))
	case magic == gossipMagic:
		t.deliverStream(nc)
	case magic == packetMagic && s.tls:
		t.packets.receivePackets(nc, s)
	default:
		t.rejectConn(nc, s.unknownMagicError(magic))
	}
}

// unknownMagicError returns the error for a connection that starts with unexpected bytes. It
// explains the common mistakes.
func (s *session) unknownMagicError(first string) error {
	switch {
	case strings.HasPrefix(first, tlsMagic) && !s.tls:
		return malformedError("the remote side uses TLS, but this node was started without --certs")
	case slices.Contains([]string{"GET ", "HEAD", "PUT ", "POST", "DELE"}, first):
		return malformedError("received an HTTP request on the peer port; clients must use the --http address")
	}
	return malformedError("the connection starts with the unexpected bytes %q", first)
}

// serveTLS completes the TLS handshake of an accepted connection, and serves the stream inside it.
// read holds the bytes that were already read from nc.
func (t *Transport) serveTLS(nc net.Conn, s *session, read []byte) {
	inside, err := s.acceptTLS(nc, read)
	if err != nil {
		t.rejectConn(nc, err)
		return
	}
	t.untrackConn(nc)
	if t.trackConn(inside) {
		t.routeByMagic(inside, s)
	}
}

// rejectConn closes an accepted connection that cannot be served, and counts and logs the failure.
func (t *Transport) rejectConn(nc net.Conn, err error) {
	t.count.rejected.Add(1)
	remote := nc.RemoteAddr()
	t.closeConn(nc)
	switch _, logged := errors.AsType[*Refusal](err); {
	case logged, t.ctx.Err() != nil:
	case errors.Is(err, io.EOF), errors.Is(err, ErrSelf):
		// These cases are normal: health checks connect without sending, and a node may dial its
		// own address.
		t.log.Debug("rejected a peer connection", "from", remote, "err", err)
	default:
		t.log.Warn("rejected a peer connection", "from", remote, "err", err)
	}
}

// acquireConnSlot counts an accepted connection. It returns false if Config.MaxConns is reached.
func (t *Transport) acquireConnSlot() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.accepted >= t.cfg.MaxConns {
		return false
	}
	t.mu.accepted++
	return true
}

func (t *Transport) releaseConnSlot() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.accepted--
}

// trackConn registers nc, so that Close closes it. If t is already closed, trackConn closes nc and
// returns false.
func (t *Transport) trackConn(nc net.Conn) bool {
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

// untrackConn undoes trackConn, and leaves nc open.
func (t *Transport) untrackConn(nc net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.conns, nc)
}

// closeConn untracks and closes nc. It may be called more than once.
func (t *Transport) closeConn(nc net.Conn) {
	t.untrackConn(nc)
	nc.Close()
}

// registerIncoming adds c to the connections that SetCluster retires. It adds nothing and returns
// false if the cluster has changed since c's handshake.
func (t *Transport) registerIncoming(c *incoming) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if *t.cluster.Load() != c.own.cluster {
		return false
	}
	t.mu.incoming[c] = struct{}{}
	t.count.incoming.Add(1)
	return true
}

func (t *Transport) unregisterIncoming(c *incoming) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.incoming, c)
	t.count.incoming.Add(-1)
}
