package chaos

import (
	"bytes"
	"context"
	"net"
	"time"

	"cartwheel/internal/base/timeutil"
)

const (
	// maxDelayedBytes bounds the memory of a stream's delay line. When the line is full, Write blocks as it does on a
	// full socket. At a round-trip time of 60 ms, this allows more than 500 MB/s per stream.
	maxDelayedBytes = 16 << 20
	// segmentOverhead is charged for each segment, so that the bound also holds for many tiny writes.
	segmentOverhead = 64
	// lingerTimeout is how long a closed stream waits for a peer that does not read before it discards its delayed data.
	lingerTimeout = 10 * time.Second
)

// segmentKind says what the delivery of a segment does to the underlying connection.
type segmentKind int

const (
	dataSegment segmentKind = iota
	closeWriteSegment
	closeSegment
)

// segment is one entry of a delay line.
type segment struct {
	kind segmentKind
	data []byte
	due  time.Time
}

// delayLine holds what a stream has accepted but not yet delivered. Segments leave in the order of their arrival, so a
// segment that is due earlier than its predecessor waits for the predecessor.
//
// A stream has a delay line, and a pump that empties it, only while it has delayed segments. During that time the write
// deadline applies only to Write and not to the underlying connection, because accepted data must still be delivered.
type delayLine struct {
	segments []segment // the first one stays here while it is being delivered
	bytes    int       // including segmentOverhead
}

func (l *delayLine) isFull() bool { return l != nil && l.bytes >= maxDelayedBytes }

// writeDelayed copies a chunk of a write into the delay line, for delivery in the background after
// the given delay. It fails if the stream or the network is closed.
func (c *conn) writeDelayed(chunk []byte, delay Delay) (int, error) {
	s := segment{data: bytes.Clone(chunk), due: delay.deliveryTime()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.writeErrorLocked(); err != nil {
		return 0, c.opError("write", err)
	}
	if c.line == nil {
		if err := c.Conn.SetWriteDeadline(time.Time{}); err != nil {
			return 0, err
		}
	}
	if !c.enqueueLocked(s) {
		return 0, c.opError("write", net.ErrClosed)
	}
	return len(chunk), nil
}

// enqueueCloseLocked puts a Close or CloseWrite into the delay line, and reports whether it did. If no
// data is waiting, it does so only on a link that is delayed and not cut. On a cut link,
// Network.holdClose holds the close instead, because it bounds the number of such streams.
func (c *conn) enqueueCloseLocked(kind segmentKind) bool {
	healed, delay := c.network.linkState(c.peer)
	if c.line == nil && (delay == Delay{} || healed != nil || c.held) {
		return false
	}
	return c.enqueueLocked(segment{kind: kind, due: delay.deliveryTime()})
}

// enqueueLocked appends a segment to the delay line, which is the connection's queue of delayed
// data. If the queue was empty, it starts the goroutine that delivers the segments, and returns
// false if it cannot because the network is closed.
func (c *conn) enqueueLocked(s segment) bool {
	if c.line == nil {
		if !c.network.pumps.start(c.runPump) {
			return false
		}
		c.line = &delayLine{}
	}
	c.line.segments = append(c.line.segments, s)
	c.line.bytes += len(s.data) + segmentOverhead
	return true
}

// runPump delivers each segment of the delay line when it is due and the link is not cut, until the
// line is empty. If the network is closed first, it closes the underlying connection and discards
// the remaining segments.
func (c *conn) runPump(t *timeutil.Sleeper) {
	// Closing the socket interrupts a blocked write. The stream has lost data at that point, so it cannot be used again.
	stop := context.AfterFunc(c.network.pumps.ctx, func() { _ = c.Conn.Close() })
	defer stop()
	c.mu.Lock()
	s := c.line.segments[0]
	c.mu.Unlock()
	for more := true; more; {
		var err error
		if t.Sleep(time.Until(s.due)) && c.network.awaitHeal(c.network.pumps.ctx, c.peer) {
			err = c.deliverSegment(s)
		} else {
			_ = c.Conn.Close() // as above; this does not depend on whether the AfterFunc has run yet
			err = net.ErrClosed
		}
		s, more = c.popSegment(err)
	}
}

// deliverSegment applies a segment to the underlying connection.
func (c *conn) deliverSegment(s segment) error {
	switch s.kind {
	case closeWriteSegment:
		return c.closeWriteNow()
	case closeSegment:
		return c.Conn.Close()
	}
	c.mu.Lock()
	err := c.deliveryErr // data must not follow a gap in the stream
	if err == nil && c.closed {
		err = c.Conn.SetWriteDeadline(time.Now().Add(lingerTimeout))
	}
	c.mu.Unlock()
	if err == nil {
		_, err = c.Conn.Write(s.data)
	}
	return err
}

// popSegment removes the first segment, whose delivery returned err, and returns the next one. If
// there is none, the stream goes back to writing directly. As with a socket, the next Write reports
// a failed delivery.
func (c *conn) popSegment(err error) (next segment, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.line
	wasFull := l.isFull()
	l.bytes -= len(l.segments[0].data) + segmentOverhead
	l.segments[0] = segment{}
	l.segments = l.segments[1:]
	if len(l.segments) > 0 {
		next, more = l.segments[0], true
	} else if c.line = nil; err == nil && !c.closed {
		err = c.Conn.SetWriteDeadline(c.writeDeadline)
	}
	if c.deliveryErr == nil {
		c.deliveryErr = err
	}
	if wasFull {
		c.wakeWritersLocked()
	}
	return next, more
}
