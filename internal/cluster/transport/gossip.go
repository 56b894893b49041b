package transport

import (
	"net"
	"time"
)

// maxWaitingStreams limits the accepted gossip streams that have not been received from Streams
// yet.
const maxWaitingStreams = 16

// Gossip provides the streams and packets that a gossip protocol needs. Closing the Transport
// closes it.
type Gossip struct {
	t       *Transport
	streams chan net.Conn
	packets net.PacketConn
}

// Gossip returns the packet socket and the streams that gossip uses on the peer port. Each call
// returns the same value.
func (t *Transport) Gossip() *Gossip { return t.gossip }

// Streams delivers accepted gossip streams, which are positioned after the magic and have no
// deadline. The receiver must close each stream. The channel is never closed. If its small buffer
// is full, further streams are closed and counted.
func (g *Gossip) Streams() <-chan net.Conn { return g.streams }

// Packets returns the packet socket, which has the same port number as the listener. WriteTo
// accepts any net.Addr, such as an [Addr], and uses its text. Reads fail with net.ErrClosed after
// the Transport has closed.
func (g *Gossip) Packets() net.PacketConn { return g.packets }

// Dial opens a gossip stream to addr. The timeout applies to each connection that this needs. The
// stream has no deadline, and the caller must close it.
func (g *Gossip) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	s := g.t.newSession(addr)
	nc, err := s.dial(timeout)
	if err != nil {
		return nil, err
	}
	if err := s.startGossip(nc, gossipMagic); err != nil {
		return nil, err
	}
	return nc, nil
}

// deliverStream passes an accepted stream to the reader of Streams, or closes it if the channel is
// full.
func (t *Transport) deliverStream(nc net.Conn) {
	if err := nc.SetDeadline(time.Time{}); err != nil {
		t.rejectConn(nc, err)
		return
	}
	select {
	case t.gossip.streams <- nc:
		t.count.gossipStreams.Add(1)
		t.untrackConn(nc)
	default:
		t.count.gossipDropped.Add(1)
		t.closeConn(nc)
	}
}

// close closes the packet socket and the streams that are still in the channel.
func (g *Gossip) close() {
	g.packets.Close()
	for {
		select {
		case nc := <-g.streams:
			nc.Close()
		default:
			return
		}
	}
}
