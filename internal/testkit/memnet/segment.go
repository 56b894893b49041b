package memnet

import (
	"syscall"
	"time"
)

// segment is the unit of transmission in a stream. It carries data, a FIN or a reset.
type segment struct {
	at     time.Time // arrival time, or the time of the write while the segment is held
	held   bool      // not sent yet, because the link is blocked
	data   []byte
	fin    bool // the sender will write no more bytes
	closed bool // with fin: the sender has also stopped reading
	reset  bool // the sender has reset the stream
}

// sendSegmentLocked sends a segment to the peer, or holds it if the link is blocked.
func (c *conn) sendSegmentLocked(s segment, now time.Time) {
	c.n.cfg.OnSend(c.host.name, c.peer.host.name, s.data)
	s.at, s.held = now, c.link.isBlocked()
	if !s.held {
		s.at = c.scheduleArrivalLocked(now, c.sent)
	}
	c.sent += int64(len(s.data))
	c.link.sent += int64(len(s.data))
	c.peer.unread += len(s.data)
	if c.peer.closed {
		// The segment is discarded, but it still fills the window, because a closed peer
		// acknowledges nothing.
		return
	}
	c.peer.inbound = append(c.peer.inbound, s)
	c.peer.wake.broadcast()
}

// scheduleArrivalLocked returns the arrival time of a segment that is sent now at the given stream
// offset. The time is never earlier than that of the previous segment, so the stream stays in
// order.
func (c *conn) scheduleArrivalLocked(now time.Time, offset int64) time.Time {
	at := c.link.arrivalTime(now, mix(c.seed, mix(3, uint64(offset))))
	if at.Before(c.lastArrival) {
		at = c.lastArrival
	}
	c.lastArrival = at
	return at
}

// sendHeldLocked sends the held segments of this end, unless the link is still blocked.
func (c *conn) sendHeldLocked(now time.Time) {
	if c.link.isBlocked() {
		return
	}
	for i := range c.peer.inbound {
		if s := &c.peer.inbound[i]; s.held {
			s.held, s.at = false, c.scheduleArrivalLocked(now, c.sent)
		}
	}
	c.peer.wake.broadcast()
	c.wake.broadcast()
}

// hasHeldDataLocked reports whether the link still holds a segment that this end has written.
func (c *conn) hasHeldDataLocked() bool {
	return len(c.peer.inbound) > 0 && c.peer.inbound[len(c.peer.inbound)-1].held
}

// resetLocked fails both ends immediately with ECONNRESET.
func (c *conn) resetLocked() {
	c.breakLocked(syscall.ECONNRESET)
	c.peer.breakLocked(syscall.ECONNRESET)
}

// breakLocked fails this end with err, discards the segments that the link still holds for the
// peer, and sends a reset to the peer. It does nothing if this end is already closed or has failed.
func (c *conn) breakLocked(err error) {
	if c.closed || c.err != nil {
		return
	}
	c.err = err
	// Segments that are still held are lost with this end.
	for i, s := range c.peer.inbound {
		if s.held {
			c.peer.inbound = c.peer.inbound[:i]
			break
		}
	}
	if !c.peer.closed {
		c.sendSegmentLocked(segment{reset: true}, time.Now())
	}
	c.wake.broadcast()
	c.peer.wake.broadcast()
}
