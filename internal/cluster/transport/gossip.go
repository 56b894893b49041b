package transport

import (
	"context"
	"net"
	"time"
)

// maxWaitingStreams bounds the accepted gossip streams that wait for their receiver.
const maxWaitingStreams = 16

// Gossip has what a gossip protocol needs: streams in both directions, and packets. Closing the
// Transport closes it.
type Gossip struct {
	t       *Transport
	streams chan net.Conn
	packets net.PacketConn
}

// Gossip returns the gossip protocol's part of the port. It is the same value each time.
func (t *Transport) Gossip() *Gossip { return t.gossip }

// Streams delivers accepted gossip streams, positioned after the magic and without a deadline. Each
// belongs to its receiver. The channel is never closed. It holds a few streams; further ones are
// closed and counted.
func (g *Gossip) Streams() <-chan net.Conn { return g.streams }

// Packets returns the packet socket on the same port number. WriteTo accepts any net.Addr and uses
// its text: see Addr. Reads fail with net.ErrClosed after the Transport was closed.
func (g *Gossip) Packets() net.PacketConn { return g.packets }

// Dial opens a gossip stream to addr within timeout. It belongs to the caller
// and has no deadline.
func (g *Gossip) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(g.t.ctx, timeout)
	defer cancel()
	s := g.t.newSession(addr)
	nc, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.beginGossip(nc, gossipMagic); err != nil {
		return nil, err
	}
	return nc, nil
}

// deliverStream gives an accepted stream to the reader of Streams.
func (t *Transport) deliverStream(nc net.Conn) {
	if err := nc.SetDeadline(time.Time{}); err != nil {
		t.reject(nc, err)
		return
	}
	select {
	case t.gossip.streams <- nc:
		t.count.gossipStreams.Add(1)
		t.release(nc)
	default:
		t.count.gossipDropped.Add(1)
		t.untrack(nc)
	}
}

// close closes the packet socket and the streams that nobody has received.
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
