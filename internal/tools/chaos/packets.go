package chaos

import (
	"bytes"
	"net"
	"sync"
	"time"

	"cartwheel/internal/base/timeutil"
)

const (
	// maxDelayedPackets bounds the packets that wait for one peer. Further packets are dropped, as by a router.
	maxDelayedPackets = 256
	// maxPacketBytes is the largest payload of UDP over IPv4. A larger packet goes to the socket, which returns the error.
	maxPacketBytes = 65507
)

// ListenPacket opens a packet socket that drops packets on links that are cut and delays them on links with a delay.
func (n *Network) ListenPacket(addr string) (net.PacketConn, error) {
	inner, err := n.inner.ListenPacket(addr)
	if err != nil {
		return nil, err
	}
	return &packetConn{PacketConn: inner, network: n, pumps: newPumpGroup(n.pumps.precise), queues: map[string][]packet{}}, nil
}

type packetConn struct {
	net.PacketConn
	network *Network
	pumps   *pumpGroup

	mu     sync.Mutex
	queues map[string][]packet // by peer address; each entry is non-empty and has a pump
}

// packet is a delayed packet.
type packet struct {
	data []byte
	due  time.Time
}

// WriteTo sends a packet. On a link with a delay, it queues the packet for later delivery and does
// not block. It drops the packet if the link is cut or the queue is full, and then reports success,
// like a real network.
func (p *packetConn) WriteTo(b []byte, to net.Addr) (int, error) {
	peer := to.String()
	healed, delay := p.network.linkState(peer)
	if healed != nil {
		return len(b), nil
	}
	if delay == (Delay{}) || len(b) > maxPacketBytes {
		return p.PacketConn.WriteTo(b, to)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	queue := p.queues[peer]
	if len(queue) == 0 && !p.pumps.start(func(t *timeutil.Sleeper) { p.runPump(t, to) }) {
		return 0, &net.OpError{Op: "write", Net: "udp", Source: p.LocalAddr(), Addr: to, Err: net.ErrClosed}
	}
	if len(queue) < maxDelayedPackets {
		p.queues[peer] = append(queue, packet{bytes.Clone(b), delay.deliveryTime()})
	}
	return len(b), nil
}

// runPump sends the delayed packets for one peer, in order, until none is left. It drops the
// packets that become due while the link is cut.
func (p *packetConn) runPump(t *timeutil.Sleeper, to net.Addr) {
	peer := to.String()
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.queues[peer]) > 0 {
		next := p.queues[peer][0]
		p.mu.Unlock()
		if t.Sleep(time.Until(next.due)) && p.network.healSignal(peer) == nil {
			_, _ = p.PacketConn.WriteTo(next.data, to) // WriteTo has long returned, so an error amounts to packet loss
		}
		p.mu.Lock()
		p.queues[peer][0] = packet{}
		p.queues[peer] = p.queues[peer][1:]
	}
	delete(p.queues, peer)
}

// Close waits up to drainTimeout for the delayed packets, so that the peers still learn that a node is shutting down.
func (p *packetConn) Close() error {
	p.pumps.close()
	return p.PacketConn.Close()
}
