package transport

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
)

const (
	readBufferBytes = 32 << 10
	// maxWriteBytes bounds one write, so that progress on a slow link shows before the peer counts
	// as dead.
	maxWriteBytes = 256 << 10
	// A connection without a byte for silentHeartbeats is dead. One lost or late heartbeat is
	// common, four are not.
	silentHeartbeats = 4
	// A connection of another cluster, or of a peer that is no longer trusted, may take retiredHeartbeats to finish its requests.
	retiredHeartbeats = 20
)

var (
	errSilent   = errors.New("the peer stopped sending heartbeats")
	errRetired  = errors.New("the connection was replaced after a change of the cluster id or the TLS settings")
	errFinished = errors.New("connection no longer needed")
)

// link is the common part of incoming and outgoing connections: a connection after its handshake,
// its writer and its heartbeats.
type link struct {
	t       *Transport
	nc      net.Conn
	own     hello // what this side said in the handshake
	peer    Peer
	session *session
	queue   *queue
	parts   assembler
	frame   int64 // largest payload of a frame to the peer
	message int64 // largest message to the peer

	reads, writes atomic.Uint64 // how many were completed, whatever their size
	// heard is when the peer last answered or showed that it works on requests, by the Transport's clock.
	heard  *atomic.Int64
	paused atomic.Bool // the reader waits for room in the queue
	beats  beats

	dead chan struct{} // closed by kill
	once sync.Once
	err  error // why it is dead; set before dead is closed
}

// beats is what was seen at the last heartbeat.
type beats struct {
	reads, writes   uint64
	silent, retired int
}

func (t *Transport) newLink() *link {
	return &link{t: t, queue: newQueue(), heard: new(atomic.Int64), dead: make(chan struct{})}
}

// setConn sets the connection and its limits after the handshake.
func (l *link) setConn(hs handshake) {
	l.nc, l.own, l.peer, l.session = hs.conn, hs.own, hs.peer, hs.session
	l.frame = min(l.t.cfg.MaxFrameBytes, int64(hs.other.maxFrame))
	l.message = min(l.t.cfg.MaxMessageBytes, int64(hs.other.maxMessage))
	// The peer keeps to this limit of ours as this side keeps to that of the peer.
	l.parts.max = l.t.cfg.MaxMessageBytes
	l.queue.limit(l.frame, min(l.message, maxParallelBytes))
}

// kill ends the connection for the given reason; the first reason stays. It does not block: the
// goroutine in watch notices dead and closes the connection.
func (l *link) kill(err error) {
	l.once.Do(func() {
		l.err = err
		close(l.dead)
	})
}

// writeLoop writes the queued frames until the connection is dead or the queue is finished. When
// the queue is finished, the peer closes the connection: if the peer has sent something meanwhile,
// closing it here could destroy the last answers on their way.
func (l *link) writeLoop() {
	for {
		select {
		case <-l.queue.wake:
			// This lets other goroutines that are about to send queue their frames first. With 64 callers on
			// two cores writes are ten times larger, and a call costs half. It costs nothing when no other
			// goroutine can run.
			runtime.Gosched()
		case <-l.dead:
			return
		}
		for {
			b := l.queue.nextBatch()
			if b.last {
				// The peer reads the end of the stream after the last answer, and closes its side.
				if half, ok := l.nc.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
					l.kill(errFinished)
				}
				return
			}
			if len(b.buf) == 0 {
				break
			}
			if err := l.write(b); err != nil {
				l.kill(fmt.Errorf("write: %w", err))
				return
			}
		}
	}
}

func (l *link) write(b batch) error {
	rest := b.buf
	for len(rest) > 0 {
		n, err := l.nc.Write(rest[:min(len(rest), maxWriteBytes)])
		if err != nil {
			return err
		}
		rest = rest[n:]
		l.writes.Add(1)
		l.t.count.writes.Add(1)
	}
	l.t.count.framesOut.Add(uint64(b.frames))
	l.t.count.bytesOut.Add(uint64(len(b.buf)))
	l.queue.written(b.buf)
	return nil
}

// Read implements io.Reader for readLoop. It counts reads, which show that the peer is alive.
func (l *link) Read(b []byte) (int, error) {
	n, err := l.nc.Read(b)
	if n > 0 {
		l.reads.Add(1)
		l.t.count.bytesIn.Add(uint64(n))
	}
	return n, err
}

// readLoop calls take with each frame but heartbeats until the connection is dead. It kills the
// connection when reading fails.
func (l *link) readLoop(take func(h header, payload []byte) error) {
	r := bufio.NewReaderSize(l, readBufferBytes)
	beat := -l.t.cfg.Heartbeat // when the last heartbeat came
	for {
		h, payload, err := readFrame(r, int(l.t.cfg.MaxFrameBytes))
		if err == nil {
			l.t.count.framesIn.Add(1)
			now := l.t.clock.now()
			// A node that works on requests sends heartbeats in quick succession. A lone heartbeat proves
			// nothing: it also comes from a node that receives nothing from this one.
			if !h.has(flagHeartbeat) || now-beat < l.t.cfg.Heartbeat*3/4 {
				l.heard.Store(int64(now))
			}
			if h.has(flagHeartbeat) {
				beat = now
				continue
			}
			err = take(h, payload)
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

// checkHeartbeat runs once per Config.Heartbeat. It kills a silent connection, and sends a
// heartbeat if this side has written nothing else.
func (l *link) checkHeartbeat(retired bool) {
	reads, writes := l.reads.Load(), l.writes.Load()
	b := &l.beats
	// While the reader waits for room in the queue it reads nothing. Then the peer is alive if it
	// accepts bytes.
	if reads != b.reads || l.paused.Load() && writes != b.writes {
		b.silent = 0
	} else if b.silent++; b.silent >= silentHeartbeats {
		l.t.count.silent.Add(1)
		l.kill(errSilent)
	}
	if retired {
		if b.retired++; b.retired >= retiredHeartbeats {
			l.kill(errRetired)
		}
	}
	if writes == b.writes {
		l.sendHeartbeat()
	}
	b.reads, b.writes = reads, writes
}

// sendHeartbeat sends a heartbeat, unless other frames wait to be sent.
func (l *link) sendHeartbeat() {
	if !l.queue.holdsMore(0, 0) {
		l.queue.push(header{flags: flagHeartbeat}, nil, 0)
	}
}

// send queues one message to the peer. small and large bound the waiting messages of each kind; 0
// is no bound. send returns false if the bound is reached. If over is not nil, the rest of a large
// message is not sent once over is set.
func (l *link) send(h header, payload []byte, small, large int64, over *atomic.Bool) bool {
	if int64(len(payload)) <= l.frame {
		return l.queue.push(h, payload, small)
	}
	return l.queue.pushLarge(&largeMessage{head: h, payload: payload, over: over}, large)
}
