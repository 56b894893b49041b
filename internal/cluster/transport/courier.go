package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// askAgainAfter is for how long packets go over UDP to a peer that has said that it speaks no TLS.
const askAgainAfter = 2 * time.Second

// courier carries packets to one address on a TLS connection of their own. Behind calls a probe would wait for megabytes,
// also in the sockets, and a busy node would seem dead.
//
// After the magic each packet is a length u16 and as many bytes. A length of 0 ends a batch, which the peer confirms with one
// byte. So a dead connection is noticed without heartbeats, and a healed link does not wait for TCP's next retransmission.
type courier struct {
	port    *packetPort
	addr    string
	waiting chan []byte

	conn       net.Conn // nil without a connection
	session    *session // of conn
	plainUntil time.Time
}

// post gives a packet to the courier of an address.
func (p *packetPort) post(data []byte, addr string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.couriers[addr]
	switch {
	case p.closed:
		return net.ErrClosed
	case c == nil && len(p.couriers) >= p.t.cfg.MaxConns:
		return fmt.Errorf("%w: already sending packets to %d addresses", ErrBusy, len(p.couriers))
	case c == nil:
		c = &courier{port: p, addr: addr, waiting: make(chan []byte, maxWaitingPackets)}
		p.couriers[addr] = c
		p.t.wg.Go(c.run)
	}
	select {
	case c.waiting <- data:
	default:
	}
	return nil
}

// run sends packets until none has come for long, or the Transport closes.
func (c *courier) run() {
	t := c.port.t
	defer c.hangUp()
	for {
		select {
		case first := <-c.waiting:
			batch := [][]byte{first}
			for range len(c.waiting) {
				batch = append(batch, <-c.waiting)
			}
			if err := c.send(batch); err != nil {
				t.log.Debug("could not send gossip packets", "peer", c.addr, "err", err)
			}
		case <-time.After(t.cfg.IdleTimeout):
			if c.resign() {
				return
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// resign takes c out of its port, unless a packet has just come.
func (c *courier) resign() bool {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	if len(c.waiting) > 0 {
		return false
	}
	delete(c.port.couriers, c.addr)
	return true
}

func (c *courier) send(batch [][]byte) (err error) {
	if c.conn != nil && !c.session.review() {
		// A peer that has closed the connection gets the batch on a new one. Gossip does not mind a packet twice.
		if err := c.write(batch); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	if err := c.connect(); err != nil {
		return err
	}
	if c.conn != nil {
		return c.write(batch)
	}
	for _, data := range batch {
		err = errors.Join(err, c.port.writeUDP(data, Addr(c.addr)))
	}
	return err
}

// connect makes a new connection, or none if the peer speaks no TLS.
func (c *courier) connect() error {
	c.hangUp()
	t := c.port.t
	s := t.newSession(c.addr)
	if s.mode == Prefer && time.Now().Before(c.plainUntil) {
		return nil
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.DialTimeout)
	defer cancel()
	switch secure, err := s.needsTLS(ctx); {
	case err != nil:
		return err
	case !secure:
		c.plainUntil = time.Now().Add(askAgainAfter)
		return nil
	}
	nc, err := s.dialTLS(ctx)
	if err != nil {
		return err
	}
	if err := s.beginGossip(nc, packetMagic); err != nil {
		return err
	}
	if !t.track(nc) {
		return ErrClosed
	}
	c.conn, c.session = nc, s
	return nil
}

// write sends a batch and waits until the peer confirms it. After an error the connection is gone.
func (c *courier) write(batch [][]byte) error {
	var buf []byte
	for _, data := range batch {
		buf = appendBlock(buf, data)
	}
	err := c.conn.SetDeadline(time.Now().Add(silentHeartbeats * c.port.t.cfg.Heartbeat))
	if err == nil {
		_, err = c.conn.Write(appendBlock(buf, nil))
	}
	if err == nil {
		_, err = io.ReadFull(c.conn, buf[:1])
	}
	if err != nil {
		c.hangUp()
	}
	return err
}

func (c *courier) hangUp() {
	if c.conn != nil {
		c.port.t.untrack(c.conn)
		c.conn = nil
	}
}

// receive delivers the packets of another node's courier until the connection ends or is outdated.
func (p *packetPort) receive(nc net.Conn, s *session) {
	defer p.t.untrack(nc)
	for nc.SetDeadline(time.Now().Add(2*p.t.cfg.IdleTimeout)) == nil {
		data, err := readBlock(nc, maxPacketBytes)
		if err != nil || s.review() {
			return
		}
		if len(data) > 0 {
			p.deliver(packet{data, Addr(s.other.Addr)})
		} else if _, err := nc.Write([]byte{0}); err != nil {
			return
		}
	}
}
