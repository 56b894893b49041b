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

	"cartwheel/internal/base/timeutil"
)

const (
	maxPacketBytes = math.MaxUint16
	// maxWaitingPackets bounds the packets that wait for the reader, and those that wait for one address. Further ones are
	// dropped, as by a socket.
	maxWaitingPackets = 128
)

type packet struct {
	data []byte
	from net.Addr
}

// packetPort is the packet socket of a node with a [Trust]. Its packets travel over TLS (courier.go) or over UDP, as the modes
// of the two nodes say. It has one reader.
type packetPort struct {
	t       *Transport
	arrived chan packet
	moved   chan struct{} // has a token when the deadline has changed

	mu       sync.Mutex
	udp      net.PacketConn // nil while TLS is required
	couriers map[string]*courier
	deadline time.Time // of reads
	closed   bool
}

func (t *Transport) newPacketPort(udp net.PacketConn) *packetPort {
	return &packetPort{
		t: t, udp: udp, arrived: make(chan packet, maxWaitingPackets), moved: make(chan struct{}, 1), couriers: map[string]*courier{},
	}
}

// run reads the UDP socket while the mode allows one, until the Transport closes.
func (p *packetPort) run() {
	buf := make([]byte, maxPacketBytes)
	for failed := false; p.t.ctx.Err() == nil; {
		udp, err := p.followMode()
		if err != nil && !failed {
			p.t.log.Error("could not open the UDP port for peers without TLS; will retry", "err", err)
		}
		if failed = err != nil; udp != nil && errors.Is(p.readUDP(udp, buf), os.ErrDeadlineExceeded) {
			continue
		}
		_ = timeutil.Sleep(p.t.ctx, p.t.cfg.Heartbeat)
	}
}

// followMode opens or closes the UDP socket, and returns it if there is one.
func (p *packetPort) followMode() (net.PacketConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch needed := !p.closed && p.t.mode() != Require; {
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

// readUDP delivers packets for the time of a heartbeat.
func (p *packetPort) readUDP(udp net.PacketConn, buf []byte) error {
	if err := udp.SetReadDeadline(time.Now().Add(p.t.cfg.Heartbeat)); err != nil {
		return err
	}
	for {
		n, from, err := udp.ReadFrom(buf)
		if err != nil || p.t.mode() == Require {
			return err
		}
		p.deliver(packet{bytes.Clone(buf[:n]), from})
	}
}

func (p *packetPort) deliver(k packet) {
	select {
	case p.arrived <- k:
	default:
	}
}

func (p *packetPort) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		var late <-chan time.Time
		p.mu.Lock()
		if !p.deadline.IsZero() {
			late = time.After(time.Until(p.deadline))
		}
		p.mu.Unlock()
		select {
		case k := <-p.arrived:
			return copy(b, k.data), k.from, nil
		case <-late:
			return 0, nil, os.ErrDeadlineExceeded
		case <-p.t.ctx.Done():
			return 0, nil, net.ErrClosed
		case <-p.moved:
		}
	}
}

// WriteTo does not wait. As with UDP, a packet that does not arrive is no error.
func (p *packetPort) WriteTo(b []byte, to net.Addr) (int, error) {
	if len(b) == 0 || len(b) > maxPacketBytes {
		return 0, fmt.Errorf("transport: the packet has %d bytes, but must have 1 to %d", len(b), maxPacketBytes)
	}
	if p.t.mode() == Plain {
		return len(b), p.writeUDP(b, to)
	}
	return len(b), p.post(bytes.Clone(b), to.String())
}

func (p *packetPort) writeUDP(b []byte, to net.Addr) error {
	udp, err := p.followMode()
	if udp != nil {
		_, err = udp.WriteTo(b, to)
	}
	return err
}

func (p *packetPort) SetReadDeadline(at time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deadline = at
	notify(p.moved)
	return nil
}

func (p *packetPort) SetDeadline(at time.Time) error   { return p.SetReadDeadline(at) }
func (p *packetPort) SetWriteDeadline(time.Time) error { return nil }
func (p *packetPort) LocalAddr() net.Addr              { return Addr(p.t.Addr().String()) }

func (p *packetPort) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	_, err := p.followMode()
	return err
}
