package transport

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"sync"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

const (
	maxPacketBytes = math.MaxUint16
	// maxWaitingPackets limits the received packets that wait for the reader, and the outgoing
	// packets for each address. Further packets are dropped, as they would be by a socket.
	maxWaitingPackets = 128
)

type packet struct {
	data []byte
	from net.Addr
}

// packetPort is the net.PacketConn of a node with a [Trust]. It sends packets over TLS
// (packet_tls.go) or UDP, depending on the modes of the two nodes. It supports only one reader.
type packetPort struct {
	t               *Transport
	arrived         chan packet
	deadlineChanged chan struct{} // wakes ReadFrom

	mu       sync.Mutex
	udp      net.PacketConn // nil while TLS is required
	senders  map[string]*packetSender
	deadline time.Time // the read deadline
	closed   bool
}

func (t *Transport) newPacketPort(udp net.PacketConn) *packetPort {
	return &packetPort{
		t: t, udp: udp, arrived: make(chan packet, maxWaitingPackets), deadlineChanged: make(chan struct{}, 1), senders: map[string]*packetSender{},
	}
}

// run reads the UDP socket whenever the TLS mode allows one, until the Transport closes.
func (p *packetPort) run() {
	buf := make([]byte, maxPacketBytes)
	for failed := false; p.t.ctx.Err() == nil; {
		udp, err := p.syncUDPSocket()
		if err != nil && !failed {
			p.t.log.Error("could not open the UDP port for peers without TLS; will retry", "err", err)
		}
		if failed = err != nil; udp != nil && errors.Is(p.readUDP(udp, buf), os.ErrDeadlineExceeded) {
			continue
		}
		_ = timeutil.Sleep(p.t.ctx, p.t.cfg.Heartbeat)
	}
}

// syncUDPSocket opens or closes the UDP socket to match the current TLS mode. It returns the
// socket, or nil if there is none.
func (p *packetPort) syncUDPSocket() (net.PacketConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch needed := !p.closed && p.t.tlsMode() != Require; {
	case needed && p.udp == nil:
		udp, err := p.t.cfg.Network.ListenPacket(p.t.Addr().String())
		if err != nil {
			return nil, err
		}
		p.udp = udp
	case !needed && p.udp != nil:
		p.udp.Close()
		p.udp = nil
	}
	return p.udp, nil
}

// readUDP delivers UDP packets for one heartbeat interval, so that the caller can then check the
// mode again.
func (p *packetPort) readUDP(udp net.PacketConn, buf []byte) error {
	if err := udp.SetReadDeadline(time.Now().Add(p.t.cfg.Heartbeat)); err != nil {
		return err
	}
	for {
		n, from, err := udp.ReadFrom(buf)
		if err != nil || p.t.tlsMode() == Require {
			return err
		}
		p.deliverPacket(packet{bytes.Clone(buf[:n]), from})
	}
}

// deliverPacket queues a received packet for ReadFrom, or drops it if the queue is full.
func (p *packetPort) deliverPacket(k packet) {
	select {
	case p.arrived <- k:
	default:
	}
}

func (p *packetPort) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		var timeout <-chan time.Time
		p.mu.Lock()
		if !p.deadline.IsZero() {
			timeout = time.After(time.Until(p.deadline))
		}
		p.mu.Unlock()
		select {
		case k := <-p.arrived:
			return copy(b, k.data), k.from, nil
		case <-timeout:
			return 0, nil, os.ErrDeadlineExceeded
		case <-p.t.ctx.Done():
			return 0, nil, net.ErrClosed
		case <-p.deadlineChanged:
		}
	}
}

// WriteTo sends a packet without blocking. As with UDP, a lost packet is not an error.
func (p *packetPort) WriteTo(b []byte, to net.Addr) (int, error) {
	if len(b) == 0 || len(b) > maxPacketBytes {
		return 0, fmt.Errorf("transport: the packet has %d bytes, but must have 1 to %d", len(b), maxPacketBytes)
	}
	if p.t.tlsMode() == Plain {
		return len(b), p.writeUDP(b, to)
	}
	return len(b), p.enqueuePacket(bytes.Clone(b), to.String())
}

// writeUDP sends a packet over UDP, and opens the socket if necessary. It silently drops the packet
// if TLS is required or the port is closed.
func (p *packetPort) writeUDP(b []byte, to net.Addr) error {
	udp, err := p.syncUDPSocket()
	if udp != nil {
		_, err = udp.WriteTo(b, to)
	}
	return err
}

func (p *packetPort) SetReadDeadline(at time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deadline = at
	concurrent.Wake(p.deadlineChanged)
	return nil
}

func (p *packetPort) SetDeadline(at time.Time) error { return p.SetReadDeadline(at) }

// SetWriteDeadline does nothing, because WriteTo does not block.
func (p *packetPort) SetWriteDeadline(time.Time) error { return nil }
func (p *packetPort) LocalAddr() net.Addr              { return Addr(p.t.Addr().String()) }

func (p *packetPort) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	_, err := p.syncUDPSocket()
	return err
}
