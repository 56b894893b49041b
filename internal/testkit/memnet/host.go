package memnet

import (
	"context"
	"fmt"
	"net"
	"syscall"
	"time"
)

// maxBacklog limits the streams that wait for Accept on one listener. Further attempts to connect
// are refused.
const maxBacklog = 128

// Host is one host's access to the network, and is valid until that host crashes. It implements the
// Network interface of package transport.
type Host struct {
	n           *Net
	h           *host
	incarnation int
}

// Name returns the host's name.
func (h *Host) Name() string { return h.h.name }

func (h *Host) opError(op string, addr Addr, err error) error {
	return &net.OpError{Op: op, Net: "mem", Addr: addr, Err: err}
}

// checkAliveLocked returns an error if the host has crashed since h was created.
func (h *Host) checkAliveLocked() error {
	if h.h.incarnation != h.incarnation {
		return fmt.Errorf("host %s has crashed: %w", h.h.name, net.ErrClosed)
	}
	return nil
}

// choosePortLocked validates a listen address and returns its port, or a free port if the address
// has port 0. inUse reports whether a port is already in use.
func (h *Host) choosePortLocked(addr string, inUse func(int) bool) (int, error) {
	name, port, err := parseAddr(addr)
	if err == nil {
		err = h.checkAliveLocked()
	}
	if err != nil {
		return 0, err
	}
	if name != "" && name != h.h.name {
		return 0, syscall.EADDRNOTAVAIL
	}
	if port == 0 {
		return h.h.freePort(inUse)
	}
	if inUse(port) {
		return 0, syscall.EADDRINUSE
	}
	return port, nil
}

// Listen listens for streams on addr, whose host part must be this host's name or empty. Port 0
// selects a free port.
func (h *Host) Listen(addr string) (net.Listener, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	port, err := h.choosePortLocked(addr, func(p int) bool { return h.h.listeners[p] != nil })
	if err != nil {
		return nil, h.opError("listen", Addr(addr), err)
	}
	l := &listener{n: h.n, host: h.h, port: port, backlog: make(chan *conn, maxBacklog), closed: make(chan struct{})}
	h.h.listeners[port] = l
	return l, nil
}

// ListenPacket opens a packet socket on addr, with the same address rules as Listen. The socket's
// WriteTo accepts any net.Addr, and uses only its String method.
func (h *Host) ListenPacket(addr string) (net.PacketConn, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	port, err := h.choosePortLocked(addr, func(p int) bool { return h.h.packets[p] != nil })
	if err != nil {
		return nil, h.opError("listen", Addr(addr), err)
	}
	p := &packetConn{socket: socket{n: h.n, host: h.h, local: h.h.addrForPort(port)}, port: port}
	h.h.packets[port] = p
	return p, nil
}

// Dial opens a stream to addr. It takes one round trip, and blocks while either direction is cut or
// either host is paused.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := h.dial(ctx, addr)
	if err != nil {
		return nil, h.opError("dial", Addr(addr), err)
	}
	return c, nil
}

// dial performs the handshake of Dial, and returns errors without the net.OpError wrapper.
func (h *Host) dial(ctx context.Context, addr string) (*conn, error) {
	name, port, err := parseAddr(addr)
	if err != nil {
		return nil, err
	}
	n := h.n
	n.mu.Lock()
	defer n.mu.Unlock()
	outbound, inbound := n.linkLocked(h.h.name, name), n.linkLocked(name, h.h.name)
	ordinal := outbound.streams
	outbound.streams++
	if err := h.traverseLinkLocked(ctx, outbound, mix(outbound.seed, ordinal)); err != nil {
		return nil, err
	}
	l := outbound.to.listeners[port]
	var c *conn
	if l != nil && len(l.backlog) < cap(l.backlog) {
		c, err = h.openLocked(outbound, inbound, l, ordinal)
		if err != nil {
			return nil, err
		}
	}
	if err := h.traverseLinkLocked(ctx, inbound, mix(inbound.seed, ordinal)); err != nil {
		if c != nil {
			c.closeLocked()
		}
		return nil, err
	}
	if c == nil {
		return nil, syscall.ECONNREFUSED
	}
	return c, nil
}

// traverseLinkLocked simulates one handshake message on l. It waits until the link is usable, and
// then for the link's delay, where the random number roll determines the jitter. It releases Net.mu
// while it waits, and returns an error if ctx is done or the host crashes.
func (h *Host) traverseLinkLocked(ctx context.Context, l *link, roll uint64) error {
	n := h.n
	var at time.Time
	for {
		now := time.Now()
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := h.checkAliveLocked(); err != nil {
			return err
		}
		open := !l.isBlocked() && !l.to.paused
		if open && at.IsZero() {
			at = l.arrivalTime(now, roll)
		}
		if !at.IsZero() && !now.Before(at) && !l.to.paused {
			return nil
		}
		// Once the message has left, a cut no longer affects it. It waits only for the delay, and
		// for a paused receiver to resume.
		until := at
		if hasExpired(at, now) {
			until = time.Time{}
		}
		n.topologyChanged.wait(&n.mu, until, ctx.Done())
	}
}

// openLocked creates both ends of a stream, queues the server's end on the listener, and returns
// the client's end. The listener's backlog must have room. ordinal is the stream's sequence number
// on outbound, and seeds its random decisions.
func (h *Host) openLocked(outbound, inbound *link, l *listener, ordinal uint64) (*conn, error) {
	n := h.n
	port, err := h.h.freePort(func(int) bool { return false })
	if err != nil {
		return nil, err
	}
	seed := mix(outbound.seed, mix(1, ordinal))
	local, remote := h.h.addrForPort(port), l.addr()
	a := &conn{socket: socket{n: n, host: h.h, local: local, remote: remote}, link: outbound, seed: mix(seed, 0)}
	b := &conn{socket: socket{n: n, host: l.host, local: remote, remote: local}, link: inbound, seed: mix(seed, 1)}
	a.peer, b.peer = b, a
	a.drawResetOffset()
	b.drawResetOffset()
	a.host.conns[a] = struct{}{}
	b.host.conns[b] = struct{}{}
	// This cannot block, because dial checked the backlog and all senders hold Net.mu.
	l.backlog <- b
	return a, nil
}

// listener implements net.Listener for one port of a host.
type listener struct {
	n       *Net
	host    *host
	port    int
	backlog chan *conn
	closed  chan struct{} // closed with n.mu held
}

func (l *listener) addr() Addr     { return l.host.addrForPort(l.port) }
func (l *listener) Addr() net.Addr { return l.addr() }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
	default:
		select {
		case c := <-l.backlog:
			return c, nil
		case <-l.closed:
		}
	}
	return nil, &net.OpError{Op: "accept", Net: "mem", Addr: l.addr(), Err: net.ErrClosed}
}

func (l *listener) Close() error {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	if !l.closeLocked() {
		return &net.OpError{Op: "close", Net: "mem", Addr: l.addr(), Err: net.ErrClosed}
	}
	return nil
}

// closeLocked closes the listener and resets the connections that it has not accepted. It returns
// false if the listener was already closed.
func (l *listener) closeLocked() bool {
	if l.host.listeners[l.port] != l {
		return false
	}
	delete(l.host.listeners, l.port)
	close(l.closed)
	for {
		select {
		case c := <-l.backlog:
			c.breakLocked(syscall.ECONNRESET)
		default:
			return true
		}
	}
}
