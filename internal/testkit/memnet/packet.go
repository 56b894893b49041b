package memnet

import (
	"cmp"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// maxPacketBytes is the largest payload of a UDP packet over IPv4.
	maxPacketBytes = 65507
	// maxQueuedPackets limits the packets that are queued for one socket, or held on one link.
	// Further packets are dropped.
	maxQueuedPackets = 1024
)

type packet struct {
	at   time.Time // arrival time
	seq  uint64    // sequence number on the link, which orders simultaneous arrivals
	from Addr
	port int // destination port
	data []byte
}

func compareArrival(a, b packet) int { return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.seq, b.seq)) }

// packetConn implements net.PacketConn for one port of a host. Net.mu guards all its fields.
type packetConn struct {
	socket
	port  int
	queue []packet // sorted by compareArrival
}

// ReadFrom waits for a packet. A packet that is longer than b is truncated.
func (p *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	for {
		now := time.Now()
		switch {
		case p.closed:
			return 0, nil, p.opError("read", net.ErrClosed)
		case hasExpired(p.readDeadline, now):
			return 0, nil, p.opError("read", os.ErrDeadlineExceeded)
		}
		until := p.readDeadline
		if len(p.queue) > 0 && !p.host.paused {
			if !p.queue[0].at.After(now) {
				k := p.queue[0]
				p.queue = slices.Delete(p.queue, 0, 1)
				return copy(b, k.data), k.from, nil
			}
			until = earliest(until, p.queue[0].at)
		}
		p.wake.wait(&p.n.mu, until, nil)
	}
}

// WriteTo sends a packet to addr.String(). As with UDP, a lost packet is not an error.
func (p *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	name, port, err := parseAddr(addr.String())
	if err != nil {
		return 0, p.opError("write", err)
	}
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	switch {
	case p.closed:
		return 0, p.opError("write", net.ErrClosed)
	case hasExpired(p.writeDeadline, time.Now()):
		return 0, p.opError("write", os.ErrDeadlineExceeded)
	case len(b) > maxPacketBytes:
		return 0, p.opError("write", syscall.EMSGSIZE)
	}
	p.n.cfg.OnSend(p.host.name, name, b)
	l := p.n.linkLocked(p.host.name, name)
	seq := l.packets
	l.packets++
	k := packet{seq: seq, from: p.local, port: port, data: append([]byte(nil), b...)}
	switch roll := mix(l.seed, seq); {
	case l.cut || withProbability(mix(roll, 1), l.Drop):
		// The packet is lost.
	case l.from.paused:
		if len(l.held) < maxQueuedPackets {
			l.held = append(l.held, k)
		}
	default:
		p.n.deliverLocked(l, k, time.Now())
	}
	return len(b), nil
}

// deliverLocked queues a packet at its destination socket, with the link's delay and possibly a
// duplicate.
func (n *Net) deliverLocked(l *link, k packet, now time.Time) {
	to := l.to.packets[k.port]
	roll := mix(l.seed, k.seq)
	copies := 1
	if withProbability(mix(roll, 2), l.Duplicate) {
		copies = 2
	}
	for i := range copies {
		if to == nil || len(to.queue) >= maxQueuedPackets {
			return
		}
		k.at = l.arrivalTime(now, mix(roll, uint64(3+i)))
		position, _ := slices.BinarySearchFunc(to.queue, k, compareArrival)
		to.queue = slices.Insert(to.queue, position, k)
		to.wake.broadcast()
	}
}

func (p *packetConn) Close() error {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	if p.closed {
		return p.opError("close", net.ErrClosed)
	}
	p.closeLocked()
	return nil
}

// closeLocked closes the socket, discards its queued packets, frees its port, and wakes blocked
// readers.
func (p *packetConn) closeLocked() {
	p.closed, p.queue = true, nil
	delete(p.host.packets, p.port)
	p.wake.broadcast()
}
