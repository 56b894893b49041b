package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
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
// The next batch does not wait for the acknowledgement, because a distant peer's probes would time out.
type packetSender struct {
	port  *packetPort
	addr  string
	queue chan []byte

	conn       net.Conn // nil while disconnected
	session    *session // the session of conn
	plainUntil time.Time

	acks    chan error  // the results of readAcks for conn; nil while disconnected
	unacked []sentBatch // oldest first; at maxUnackedBatches, further packets stay in the queue
}

const maxUnackedBatches = 128

// sentBatch is a batch whose acknowledgement has not arrived yet.
type sentBatch struct {
	resend [][]byte // the packets to send again if the connection closes
	due    time.Time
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
		queue := c.queue
		if len(c.unacked) >= maxUnackedBatches {
			queue = nil
		}

		var err error
		select {
		case first := <-queue:
			batch := [][]byte{first}
			for range len(c.queue) {
				batch = append(batch, <-c.queue)
			}
			err = c.sendBatch(batch)
		case readErr := <-c.acks:
			err = c.handleAck(readErr)
		case <-time.After(t.cfg.IdleTimeout):
			if c.removeIfIdle() {
				return
			}
		case <-t.ctx.Done():
			return
		}
		if err != nil {
			t.log.Debug("could not send gossip packets", "peer", c.addr, "err", err)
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

// sendBatch sends packets, and reconnects if necessary.
func (c *packetSender) sendBatch(batch [][]byte) error {
	if c.conn == nil || c.session.needsRenewal() {
		return c.sendOnNewConn(append(c.packetsToResend(), batch...))
	}

	if err := c.writeBatch(batch, batch); err != nil {
		return c.handleFailure(err)
	}
	return nil
}

// handleAck processes one result of readAcks.
func (c *packetSender) handleAck(readErr error) error {
	if readErr != nil {
		return c.handleFailure(readErr)
	}
	if len(c.unacked) == 0 {
		return c.handleFailure(malformedError("the peer has acknowledged a batch that was not sent"))
	}

	c.unacked = slices.Delete(c.unacked, 0, 1)
	return c.updateDeadline()
}

// handleFailure closes a failed connection. Unless the peer is unresponsive, it sends the
// unacknowledged packets again. Gossip tolerates duplicate packets.
func (c *packetSender) handleFailure(cause error) error {
	packets := c.packetsToResend()
	c.closeConn()

	if len(packets) == 0 || errors.Is(cause, os.ErrDeadlineExceeded) {
		return cause
	}
	return c.sendOnNewConn(packets)
}

func (c *packetSender) packetsToResend() (packets [][]byte) {
	for _, b := range c.unacked {
		packets = append(packets, b.resend...)
	}
	return packets
}

// sendOnNewConn reconnects, and makes the last attempt to send the packets. It falls back to UDP if
// the peer does not use TLS.
func (c *packetSender) sendOnNewConn(batch [][]byte) (err error) {
	if err := c.reconnect(); err != nil {
		return err
	}
	if c.conn != nil {
		if err = c.writeBatch(batch, nil); err != nil {
			c.closeConn()
		}
		return err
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

	acks := make(chan error)
	c.acks = acks
	t.wg.Go(func() { readAcks(nc, acks) })
	return nil
}

// readAcks sends nil for each acknowledgement. When a read fails, it sends the error and closes acks.
func readAcks(nc net.Conn, acks chan<- error) {
	defer close(acks)

	var err error
	for ack := make([]byte, 1); err == nil; {
		_, err = io.ReadFull(nc, ack)
		acks <- err
	}
}

// writeBatch writes a batch, and keeps the packets in resend until the peer acknowledges the batch.
func (c *packetSender) writeBatch(batch, resend [][]byte) error {
	due := time.Now().Add(maxMissedHeartbeats * c.port.t.cfg.Heartbeat)
	c.unacked = append(c.unacked, sentBatch{resend: resend, due: due})
	if err := c.updateDeadline(); err != nil {
		return err
	}

	var buf []byte
	for _, data := range batch {
		buf = appendBlock(buf, data)
	}
	_, err := c.conn.Write(appendBlock(buf, nil))
	return err
}

// updateDeadline makes the connection fail when the oldest acknowledgement is overdue.
func (c *packetSender) updateDeadline() error {
	if len(c.unacked) == 0 {
		return c.conn.SetDeadline(time.Time{})
	}
	return c.conn.SetDeadline(c.unacked[0].due)
}

// closeConn closes the connection, waits for its readAcks, and forgets the unacknowledged batches.
func (c *packetSender) closeConn() {
	if c.conn == nil {
		return
	}

	c.port.t.closeConn(c.conn)
	for range c.acks {
	}
	c.conn, c.acks, c.unacked = nil, nil, nil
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
