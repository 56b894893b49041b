package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// modeRecheckInterval is how long packets are sent over UDP to a peer without TLS, before the
// peer's mode is queried again.
const modeRecheckInterval = 2 * time.Second

// packetSender sends gossip packets to one address over a dedicated TLS connection. On the
// connection for calls, a probe could wait behind megabytes of data in the queue and the socket
// buffers, and a busy node would appear to be down.
//
// After the magic, each packet is a 16-bit length followed by the data. A length of 0 ends a batch,
// which the peer acknowledges with one byte. The acknowledgement detects a dead connection without
// heartbeats, so that packets do not wait for TCP's next retransmission after a network partition.
type packetSender struct {
	port  *packetPort
	addr  string
	queue chan []byte

	conn       net.Conn // nil while disconnected
	session    *session // the session of conn
	plainUntil time.Time
}

// enqueuePacket queues a packet for the sender of an address, and starts the sender if necessary.
// The packet is dropped if the queue is full.
func (p *packetPort) enqueuePacket(data []byte, addr string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.senders[addr]
	switch {
	case p.closed:
		return net.ErrClosed
	case c == nil && len(p.senders) >= p.t.cfg.MaxConns:
		return fmt.Errorf("%w: already sending packets to %d addresses", ErrBusy, len(p.senders))
	case c == nil:
		c = &packetSender{port: p, addr: addr, queue: make(chan []byte, maxWaitingPackets)}
		p.senders[addr] = c
		p.t.wg.Go(c.run)
	}
	select {
	case c.queue <- data:
	default:
	}
	return nil
}

// run sends the queued packets until the sender has been idle for Config.IdleTimeout or the
// Transport closes.
func (c *packetSender) run() {
	t := c.port.t
	defer c.closeConn()
	for {
		select {
		case first := <-c.queue:
			batch := [][]byte{first}
			for range len(c.queue) {
				batch = append(batch, <-c.queue)
			}
			if err := c.sendBatch(batch); err != nil {
				t.log.Debug("could not send gossip packets", "peer", c.addr, "err", err)
			}
		case <-time.After(t.cfg.IdleTimeout):
			if c.removeIfIdle() {
				return
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// removeIfIdle removes the sender from its port and returns true, unless a packet has just been
// queued.
func (c *packetSender) removeIfIdle() bool {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	if len(c.queue) > 0 {
		return false
	}
	delete(c.port.senders, c.addr)
	return true
}

// sendBatch sends packets over TLS, and reconnects if necessary. It falls back to UDP if the peer
// does not use TLS.
func (c *packetSender) sendBatch(batch [][]byte) (err error) {
	if c.conn != nil && !c.session.needsRenewal() {
		// If the peer has closed the connection, resend the batch on a new one. Gossip tolerates
		// duplicate packets.
		if err := c.writeBatch(batch); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	if err := c.reconnect(); err != nil {
		return err
	}
	if c.conn != nil {
		return c.writeBatch(batch)
	}
	for _, data := range batch {
		err = errors.Join(err, c.port.writeUDP(data, Addr(c.addr)))
	}
	return err
}

// reconnect replaces the TLS connection. It leaves c.conn nil without an error if the peer does not
// use TLS.
func (c *packetSender) reconnect() error {
	c.closeConn()
	t := c.port.t
	s := t.newSession(c.addr)
	if s.mode == Prefer && time.Now().Before(c.plainUntil) {
		return nil
	}
	switch secure, err := s.needsTLS(t.cfg.DialTimeout); {
	case err != nil:
		return err
	case !secure:
		c.plainUntil = time.Now().Add(modeRecheckInterval)
		return nil
	}
	nc, err := s.dialTLS(t.cfg.DialTimeout)
	if err != nil {
		return err
	}
	if err := s.startGossip(nc, packetMagic); err != nil {
		return err
	}
	if !t.trackConn(nc) {
		return ErrClosed
	}
	c.conn, c.session = nc, s
	return nil
}

// writeBatch writes a batch and waits for the peer's acknowledgement. After an error, it closes the
// connection.
func (c *packetSender) writeBatch(batch [][]byte) error {
	var buf []byte
	for _, data := range batch {
		buf = appendBlock(buf, data)
	}
	err := c.conn.SetDeadline(time.Now().Add(maxMissedHeartbeats * c.port.t.cfg.Heartbeat))
	if err == nil {
		_, err = c.conn.Write(appendBlock(buf, nil))
	}
	if err == nil {
		_, err = io.ReadFull(c.conn, buf[:1])
	}
	if err != nil {
		c.closeConn()
	}
	return err
}

func (c *packetSender) closeConn() {
	if c.conn != nil {
		c.port.t.closeConn(c.conn)
		c.conn = nil
	}
}

// receivePackets delivers and acknowledges the packets from another node's packetSender. It closes
// the connection when the connection fails, is idle for too long, or needs renewal.
func (p *packetPort) receivePackets(nc net.Conn, s *session) {
	defer p.t.closeConn(nc)
	for nc.SetDeadline(time.Now().Add(2*p.t.cfg.IdleTimeout)) == nil {
		data, err := readBlock(nc, maxPacketBytes)
		if err != nil || s.needsRenewal() {
			return
		}
		if len(data) > 0 {
			p.deliverPacket(packet{data, Addr(s.other.Addr)})
		} else if _, err := nc.Write([]byte{0}); err != nil {
			return
		}
	}
}
