package transport

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/valuesize"
)

const (
	readBufferBytes = 32 << 10
	// maxWriteBytes limits one write, so that progress on a slow link is visible before the peer is
	// considered dead.
	maxWriteBytes = 256 << 10
)

var (
	errUnresponsive = errors.New("the peer stopped sending heartbeats")
	errRetired      = errors.New("the connection was replaced after a change of the cluster id or the TLS settings")
	errFinished     = errors.New("connection no longer needed")
)

// link is the part that incoming and outgoing connections share: the established connection, its
// send queue, and its heartbeats.
type link struct {
	t          *Transport
	nc         net.Conn
	own        hello // the hello that this side sent
	peer       Peer
	session    *session
	queue      *queue
	parts      assembler
	maxFrame   int64 // largest frame payload that may be sent to the peer
	maxMessage int64 // largest message that may be sent to the peer

	reads, writes atomic.Uint64 // numbers of completed reads and writes, of any size
	// lastActivity is when the peer last responded or signalled that it is working on requests, by
	// the Transport's clock.
	lastActivity *atomic.Int64
	paused       atomic.Bool // the reader is waiting for space in the queue
	heartbeat    heartbeatState

	// Only the reader uses these two fields.
	bytesSinceFrame int           // received since the last complete frame
	reportedAt      time.Duration // when notePartialFrame last sent heartbeats

	dead chan struct{} // closed by kill
	once sync.Once
	err  error // the cause; set before dead is closed
}

func (t *Transport) newLink() *link {
	return &link{t: t, queue: newQueue(), lastActivity: new(atomic.Int64), dead: make(chan struct{})}
}

// setConn sets the connection and its limits after the handshake.
func (l *link) setConn(hs handshake) {
	l.nc, l.own, l.peer, l.session = hs.conn, hs.own, hs.peer, hs.session
	l.maxFrame = min(l.t.cfg.MaxFrameBytes, int64(hs.other.maxFrame))
	l.maxMessage = min(l.t.cfg.MaxMessageBytes, int64(hs.other.maxMessage))
	l.heartbeat.idleTicks = max(1, int(min(hs.own.idleTicks, hs.other.idleTicks)))
	// The peer respects this node's limit, just as this node respects the peer's.
	l.parts.max = l.t.cfg.MaxMessageBytes
	l.queue.setLimits(l.maxFrame, min(l.maxMessage, maxParallelBytes))
}

// kill marks the connection as dead, and keeps the error of the first call. It does not block,
// because monitorLoop does the actual closing.
func (l *link) kill(err error) {
	l.once.Do(func() {
		l.err = err
		close(l.dead)
	})
}

// writeLoop writes the queued frames until the connection is dead or the queue is finished. After
// the queue is finished, it closes only the write side and lets the peer close the connection. A
// full close with unread data could reset the connection and lose the last responses.
func (l *link) writeLoop() {
	for {
		select {
		case <-l.queue.wake:
			// Yield, so that other goroutines can add their frames to this write. With 64 callers
			// on two cores, this makes writes ten times larger and halves the cost of a call. It
			// costs nothing if no other goroutine is runnable.
			runtime.Gosched()
		case <-l.dead:
			return
		}
		for {
			b := l.queue.nextBatch()
			if b.last {
				// The peer reads EOF after the last response, and closes its side.
				if half, ok := l.nc.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
					l.kill(errFinished)
				}
				return
			}
			if b.frames == 0 {
				break
			}
			if err := l.writeBatch(b); err != nil {
				l.kill(fmt.Errorf("write: %w", err))
				return
			}
		}
	}
}

// writeBatch writes a batch, and returns it to the queue.
func (l *link) writeBatch(b batch) error {
	if err := b.writeTo(l); err != nil {
		return err
	}
	l.t.count.framesOut.Add(uint64(b.frames))
	l.t.count.bytesOut.Add(uint64(b.size))
	l.queue.releaseBatch(b)
	return nil
}

// Write implements io.Writer for writeBatch. It writes at most maxWriteBytes at a time, and counts
// the writes.
func (l *link) Write(b []byte) (written int, err error) {
	for written < len(b) {
		n, err := l.nc.Write(b[written:min(len(b), written+maxWriteBytes)])
		if written += n; err != nil {
			return written, err
		}
		l.writes.Add(1)
		l.t.count.writes.Add(1)
	}
	return written, nil
}

// Read implements io.Reader for readLoop. It counts reads, which show that the peer is alive.
func (l *link) Read(b []byte) (int, error) {
	if l.bytesSinceFrame > headerBytes {
		l.notePartialFrame()
	}

	n, err := l.nc.Read(b)
	if n > 0 {
		l.reads.Add(1)
		l.t.noteArrival(l.heartbeat.idleTicks)
		l.bytesSinceFrame += n
	}
	return n, err
}

// notePartialFrame makes a part of a frame count as activity at both ends. The caller would otherwise
// take the peer for unresponsive while the rest travels. That takes long on a slow link, and also on a
// distant one, because TCP sends only about 14 kB in the first round trip after a quiet period.
func (l *link) notePartialFrame() {
	now := l.t.clock.now()
	l.lastActivity.Store(int64(now))

	// Other queued frames show the activity too, but the queue may hold just a periodic heartbeat.
	hasQueuedFrames := l.queue.exceedsLimits(headerBytes, 0)
	if now-l.reportedAt >= activityInterval && !hasQueuedFrames {
		l.reportedAt = now
		for range 2 { // A single heartbeat does not count as activity.
			l.queue.pushSmall(header{flags: flagHeartbeat}, nil, nil, 0)
		}
	}
}

// notePartialRecord treats a part of a TLS record like a read that has returned a part of a frame.
func (l *link) notePartialRecord() {
	l.reads.Add(1)
	l.notePartialFrame()
}

// readLoop passes each frame except heartbeats to handle, and updates lastActivity. When a read or
// handle fails, it kills the connection and returns.
func (l *link) readLoop(handle func(h header, payload []byte) error) {
	if c, isTLS := l.nc.(*tlsConn); isTLS {
		c.raw.onPartialRecord = l.notePartialRecord
	}

	r := bufio.NewReaderSize(l, readBufferBytes)
	lastHeartbeat := -l.t.cfg.Heartbeat
	for {
		h, payload, err := readFrame(r, int(l.t.cfg.MaxFrameBytes))
		if err == nil {
			l.bytesSinceFrame = r.Buffered()
			l.t.count.framesIn.Add(1)
			now := l.t.clock.now()
			// A node that is working on requests sends heartbeats in quick succession. A single
			// heartbeat does not count as activity, because a node sends those even if it receives
			// nothing from this node.
			if !h.hasFlag(flagHeartbeat) || now-lastHeartbeat < l.t.cfg.Heartbeat*3/4 {
				l.lastActivity.Store(int64(now))
			}
			if h.hasFlag(flagHeartbeat) {
				lastHeartbeat = now
				continue
			}
			err = handle(h, payload)
		}
		if err != nil {
			if errors.Is(err, errMalformed) {
				l.t.count.malformed.Add(1)
				l.t.log.Warn("closing a peer connection after receiving malformed data", "peer", l.peer.Addr, "node", l.peer.Node, "err", err)
			}
			l.kill(fmt.Errorf("read: %w", err))
			return
		}
	}
}

// enqueueMessage queues a message for the peer, and returns false if the queue is full. smallLimit
// applies to small messages, and largeLimit to the others; 0 means no limit. If
// finished is not nil, the rest of a large message is dropped once finished is set.
func (l *link) enqueueMessage(h header, payload []byte, tail [][]byte, smallLimit, largeLimit int64, finished *atomic.Bool) bool {
	size := int64(len(payload)) + totalLen(tail)
	if l.isSmall(size) {
		return l.queue.pushSmall(h, payload, tail, smallLimit)
	}
	return l.queue.pushLarge(&largeMessage{head: h, size: size, unsent: allPieces(payload, tail), finished: finished}, largeLimit)
}

// isSmall reports whether a message is queued with the small messages, which are sent first.
func (l *link) isSmall(size int64) bool { return size <= l.maxFrame && !valuesize.IsLarge(size) }
