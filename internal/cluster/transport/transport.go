package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
)

// Transport sends calls to other nodes and serves their calls. Create it with [New], and then call
// Start and eventually Close.
type Transport struct {
	cfg         Config
	log         *slog.Logger
	incarnation uint64
	clock       pauseClock
	arrivals    gapDetector
	isolations  isolations
	ln          net.Listener
	gossip      *Gossip
	count       counters

	packets  *packetPort // nil without a Trust
	refusals refusalLog

	// cluster is the value of the last SetCluster, and changes only under mu.
	//
	// A new connection compares this value with its own hello while it holds the lock under which
	// it is registered (mu or peer.mu). SetCluster takes the same locks to find the connections. So
	// either the connection sees the new value, or SetCluster sees the connection.
	cluster atomic.Pointer[string]

	ctx    context.Context // cancelled by Close; for the background goroutines, not for requests
	cancel context.CancelFunc
	wg     sync.WaitGroup // tracks all goroutines

	mu struct {
		sync.RWMutex
		closed   bool
		peers    map[string]*peer
		conns    map[net.Conn]struct{} // the connections that Close must close
		accepted int                   // accepted connections, which Config.MaxConns limits
		incoming map[*incoming]struct{}
		callers  []*callerConn // oldest first
	}
}

// New opens the stream and packet sockets on cfg.Listen, but starts no goroutines. It fails if cfg
// is invalid or the address is in use.
func New(cfg Config) (*Transport, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	ln, packets, err := openSockets(cfg.Network, cfg.Listen, cfg.Trust == nil || cfg.Trust.Mode() != Require)
	if err != nil {
		return nil, fmt.Errorf("transport: listen on %s: %w", cfg.Listen, err)
	}
	if cfg.Advertise == "" {
		cfg.Advertise = ln.Addr().String()
	}
	t := &Transport{
		cfg: cfg, log: cfg.Logger, incarnation: rand.Uint64(), clock: pauseClock{start: time.Now(), wall: cfg.WallClock}, ln: ln,
	}
	if cfg.Trust != nil {
		t.packets = t.newPacketPort(packets)
		packets = t.packets
	}
	t.refusals.counts = map[string]uint64{}
	t.gossip = &Gossip{t: t, streams: make(chan net.Conn, maxWaitingStreams), packets: packets}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.cluster.Store(&cfg.Cluster)
	t.mu.peers = make(map[string]*peer)
	t.mu.conns = make(map[net.Conn]struct{})
	t.mu.incoming = make(map[*incoming]struct{})
	return t, nil
}

// openSockets opens a TCP listener and, if udp is set, a packet socket with the same port number.
// With port 0, it retries if the chosen port is in use for packets.
func openSockets(n Network, addr string, udp bool) (net.Listener, net.PacketConn, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, err
	}
	for attempt := 1; ; attempt++ {
		ln, err := n.Listen(addr)
		if err != nil || !udp {
			return ln, nil, err
		}
		// A second lookup of a name could return a different address than the one that the listener has.
		packets, err := n.ListenPacket(ln.Addr().String())
		if err == nil {
			return ln, packets, nil
		}
		ln.Close()
		if port != "0" || attempt == 10 {
			return nil, nil, err
		}
	}
}

// Start starts accepting connections, and must be called only once. Call may be used before Start.
func (t *Transport) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.mu.closed {
		t.wg.Go(t.acceptLoop)
		t.wg.Go(func() { t.clock.run(t.ctx, t.cfg.AfterLongPause) })
		if t.packets != nil {
			t.wg.Go(t.packets.run)
		}
	}
}

// Close closes all connections, and waits until all goroutines of t have exited. Pending calls fail
// with ErrClosed. Close may be called more than once.
func (t *Transport) Close() error {
	t.mu.Lock()
	first := !t.mu.closed
	t.mu.closed = true
	// Deleting from a nil map is safe, and trackConn adds nothing once closed is set.
	conns := t.mu.conns
	t.mu.conns = nil
	t.mu.Unlock()
	var err error
	if first {
		t.cancel()
		err = t.ln.Close()
		for nc := range conns {
			nc.Close()
		}
		t.gossip.packets.Close()
	}
	t.wg.Wait()
	t.gossip.close()
	return err
}

// Addr returns the address on which t listens, with the actual port.
func (t *Transport) Addr() net.Addr { return t.ln.Addr() }

// SetCluster sets this node's cluster UUID, which has at most 255 bytes and is "" for no cluster.
// Connections that were opened with another value accept no new calls. They close after their
// pending calls, and are reopened on demand. A handler may therefore call SetCluster and then
// reply.
func (t *Transport) SetCluster(uuid string) {
	t.mu.Lock()
	t.cluster.Store(&uuid)
	peers, served := slices.Collect(maps.Values(t.mu.peers)), slices.Collect(maps.Keys(t.mu.incoming))
	t.mu.Unlock()
	for _, p := range peers {
		p.retireIfOtherCluster(uuid)
	}
	for _, c := range served {
		c.retireIfOtherCluster(uuid)
	}
}

// Call sends req to the node at addr without blocking. done is called exactly once, either with a
// response of any status and a nil error, or with a zero Response and one of this package's errors.
//
// done normally runs on a connection's goroutine, but runs before Call returns if the call fails
// immediately. It must not block, and the caller must not hold a lock that done needs.
func (t *Transport) Call(addr string, req Request, done func(Response, error)) {
	t.count.calls.Add(1)
	err := t.startCall(addr, req, done)
	if err != nil {
		t.finishCall(done, Response{}, err)
	}
}

// SinceLastActivity returns the time since the node at addr last responded to a call or signalled
// that it is working on one. A healthy node sends that signal ten times a second. Ordinary
// heartbeats do not count, because they arrive even if this node's messages are being lost.
//
// Without a connection, the result is the age of the Transport. Time during which this process was
// paused does not count.
func (t *Transport) SinceLastActivity(addr string) time.Duration {
	now := t.clock.now()
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()
	if p == nil {
		return now
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The peer is unreachable.
	if p.mu.cur == nil {
		return now
	}
	// The peer cannot respond to calls before the handshake of a renewal has had its round trips.
	if now < p.mu.renewalDue {
		return 0
	}
	return now - time.Duration(p.mu.cur.lastActivity.Load())
}

// Wake makes t retry an unreachable address immediately. Call it when there is other evidence that
// the peer is up again. It never blocks.
func (t *Transport) Wake(addr string) {
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()
	if p != nil {
		concurrent.Wake(p.retryNow)
	}
}

// startCall implements Call. If the call fails immediately, it returns the error instead of calling
// done.
func (t *Transport) startCall(addr string, req Request, done func(Response, error)) error {
	switch size := req.Size(); {
	case req.Timeout <= 0:
		return fmt.Errorf("%w: the deadline passed before the request to %s was sent", ErrTimeout, addr)
	case size > t.cfg.MaxMessageBytes:
		return fmt.Errorf("%w: the message has %d bytes, but the limit is %d", ErrTooLarge, size, t.cfg.MaxMessageBytes)
	}
	req.Timeout = min(req.Timeout, maxTimeout)
	for {
		p, err := t.getOrCreatePeer(addr)
		if err != nil {
			return err
		}
		if err := p.startCall(req, done); err != errIdlePeer && err != errReplaced {
			return err
		}
	}
}

// getOrCreatePeer returns the peer for an address. If there is none, it creates one and starts
// connecting.
func (t *Transport) getOrCreatePeer(addr string) (*peer, error) {
	// Nearly every call finds its peer under the read lock.
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()
	if p != nil {
		return p, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// Another caller may have created the peer between the two locks.
	switch p := t.mu.peers[addr]; {
	case t.mu.closed:
		return nil, ErrClosed
	case p != nil:
		return p, nil
	case len(t.mu.peers) >= t.cfg.MaxConns:
		return nil, fmt.Errorf("%w: %d addresses in use", ErrBusy, len(t.mu.peers))
	}
	p = t.newPeer(addr)
	t.mu.peers[addr] = p
	t.wg.Go(p.run)
	return p, nil
}

// removeIdlePeer removes p and returns true, unless p was used within Config.IdleTimeout. The lock
// order is Transport.mu, peer.mu.
func (t *Transport) removeIdlePeer(p *peer) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.mu.lastUse) < t.cfg.IdleTimeout {
		return false
	}
	// A call that has already found this peer retries, and creates a new one.
	p.mu.stopped = errIdlePeer
	delete(t.mu.peers, p.addr)
	return true
}

// finishCall counts the outcome of a call and runs its callback.
func (t *Transport) finishCall(done func(Response, error), res Response, err error) {
	t.count.countOutcome(err)
	done(res, err)
}

// newHello returns this node's handshake message, with its identity, its limits, and its current
// cluster and [Position].
func (t *Transport) newHello() hello {
	return hello{
		versions:    t.cfg.Versions,
		incarnation: t.incarnation,
		maxFrame:    uint32(t.cfg.MaxFrameBytes),
		maxMessage:  uint32(t.cfg.MaxMessageBytes),
		node:        t.cfg.Node,
		cluster:     *t.cluster.Load(),
		addr:        t.cfg.Advertise,
		position:    t.cfg.Position(),
		idleTicks:   idleTicksFor(t.cfg.Members()),
	}
}

// reportDuplicate logs and counts another process with this node's UUID, if err is
// ErrDuplicateNode.
func (t *Transport) reportDuplicate(err error, addr string) {
	if !errors.Is(err, ErrDuplicateNode) {
		return
	}
	t.count.duplicates.Add(1)
	t.log.Error("another process is using this node's uuid; check whether the data directory was copied", "node", t.cfg.Node, "peer", addr)
}
