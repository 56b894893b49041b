package transport

import (
	"context"
	"net"
	"net/netip"

	"cartwheel/internal/base/hostaddr"
)

// Network provides the sockets of a [Transport]. It is either the operating system's network
// ([TCP]) or an in-memory network in tests. Addresses have the form "host:port".
//
// Its connections and listeners behave like those of package net, including deadlines. Its packet
// connections accept any net.Addr in WriteTo and use its String method, so callers need no
// resolver.
type Network interface {
	// Listen listens for streams. Port 0 selects any free port.
	Listen(addr string) (net.Listener, error)
	// Dial opens a stream, and fails if ctx is done first.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// ListenPacket opens a socket for sending and receiving packets.
	ListenPacket(addr string) (net.PacketConn, error)
}

// TCP returns the operating system's network: TCP streams and UDP packets.
func TCP() Network { return sockets{} }

type sockets struct{}

func (sockets) Listen(addr string) (net.Listener, error) {
	return hostaddr.Lookup(nil).Listen(addr, listenWithoutMultipath)
}

// listenWithoutMultipath is like net.Listen, but makes Multipath TCP clients fall back to TCP. The kernel reports a Multipath
// TCP connection as established after its client has closed it, so the node would store that client's abandoned writes.
func listenWithoutMultipath(network, addr string) (net.Listener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	return config.Listen(context.Background(), network, addr)
}

func (sockets) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return hostaddr.Lookup(nil).Dial(ctx, "tcp", addr, new(net.Dialer).DialContext)
}

func (sockets) ListenPacket(addr string) (net.PacketConn, error) {
	c, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, err
	}
	return &udpConn{c.(*net.UDPConn)}, nil
}

// udpConn is a UDP socket whose WriteTo also accepts addresses in text form.
type udpConn struct{ *net.UDPConn }

func (c *udpConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	if a, ok := addr.(*net.UDPAddr); ok {
		return c.UDPConn.WriteTo(b, a)
	}
	// Parsing a numeric address needs no system call, so only names go to the resolver.
	if a, err := netip.ParseAddrPort(addr.String()); err == nil {
		return c.UDPConn.WriteTo(b, net.UDPAddrFromAddrPort(a))
	}
	a, err := net.ResolveUDPAddr("udp", addr.String())
	if err != nil {
		return 0, err
	}
	return c.UDPConn.WriteTo(b, a)
}

// Addr is a packet destination in the text form "host:port". It implements net.Addr.
type Addr string

// Network returns "udp".
func (Addr) Network() string { return "udp" }

// String returns the address itself.
func (a Addr) String() string { return string(a) }
