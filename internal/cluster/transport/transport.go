package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Transport is one node's end of the protocol. Make it with New, Start it, and
// Close it.
type Transport struct {
	cfg    Config
	log    *slog.Logger
	run    uint64
	clock  awake
	seed   uint64
	ln     net.Listener
	gossip *Gossip
	count  counters

	packets  *packetPort // nil without a Trust
	refusals refusals

	// cluster is the value of the last SetCluster. It changes under mu only. A connection that is
	// being made compares it with the value in its hello, while it holds the lock of the table
	// (mu.incoming or peer.mu) that SetCluster goes through after the change. So either of them
	// notices the other.
	cluster atomic.Pointer[string]

	ctx    context.Context // ends with Close; for the goroutines, not for a request
	cancel context.CancelFunc
	wg     sync.WaitGroup // every goroutine

	mu struct {
		sync.RWMutex
		closed   bool
		peers    map[string]*peer
		conns    map[net.Conn]struct{} // all that Close has to close
		accepted int                   // connections being served or about to be
		incoming map[*incoming]struct{}
		callers  []*caller // oldest first
	}
}

// New listens on cfg.Listen, for streams and packets, and starts nothing. The
// error says when cfg is invalid or the address is taken.
func New(cfg Config) (*Transport, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	ln, packets, err := listen(cfg.Network, cfg.Listen, cfg.Trust == nil || cfg.Trust.Mode() != Require)
	if err != nil {
		return nil, fmt.Errorf("transport: listen on %s: %w", cfg.Listen, err)
	}
	if cfg.Advertise == "" {
		cfg.Advertise = ln.Addr().String()
	}
	t := &Transport{
		cfg: cfg, log: cfg.Logger, run: rand.Uint64(), clock: awake{start: time.Now()}, seed: cfg.Seed, ln: ln,
	}
	if t.seed == 0 {
		t.seed = rand.Uint64()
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

// listen opens a stream and, if udp is set, a packet socket with the same port number. If port 0 leaves the choice
// to the system, listen tries again when the number is taken for packets.
func listen(n Network, addr string, udp bool) (net.Listener, net.PacketConn, error) {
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

// Start begins to accept connections. It is called once. Calls may be made
// before.
func (t *Transport) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.mu.closed {
		t.wg.Go(t.acceptLoop)
		t.wg.Go(func() { t.clock.run(t.ctx) })
		if t.packets != nil {
			t.wg.Go(t.packets.run)
		}
	}
}

// Close ends all connections and returns when every goroutine of t has ended.
// Calls without an answer fail with ErrClosed. It may be called again.
func (t *Transport) Close() error {
	t.mu.Lock()
	first := !t.mu.closed
	t.mu.closed = true
	// A nil map is safe to delete from, and track adds nothing after closed was set.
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

// Addr returns the address that t listens on, with the port that was picked.
func (t *Transport) Addr() net.Addr { return t.ln.Addr() }

// SetCluster sets the cluster of this node ("": none; at most 255 bytes). Connections made under
// another value accept no further call. They are closed when their calls have ended, and made anew
// on demand. So a handler may call SetCluster and then reply.
func (t *Transport) SetCluster(uuid string) {
	t.mu.Lock()
	t.cluster.Store(&uuid)
	var peers []*peer
	for _, p := range t.mu.peers {
		peers = append(peers, p)
	}
	var served []*incoming
	for c := range t.mu.incoming {
		served = append(served, c)
	}
	t.mu.Unlock()
	for _, p := range peers {
		p.retire(uuid)
	}
	for _, c := range served {
		c.retire(uuid)
	}
}

// Call sends req to the node at addr and returns at once. done is called exactly once: with the
// answer, whatever its status, and a nil error, or with a zero Response and one of this package's
// errors. done runs on a connection's goroutine. If the call fails at once, it runs on the
// caller's, before Call returns. It must not block, and the caller must not hold a lock that done
// needs.
func (t *Transport) Call(addr string, req Request, done func(Response, error)) {
	t.count.calls.Add(1)
	err := t.call(addr, req, done)
	if err != nil {
		t.finishCall(done, Response{}, err)
	}
}

// Quiet returns how long ago the node at addr last answered a call or showed that it works on one.
// A healthy node that works on a call shows that ten times a second. Other heartbeats do not count:
// they also come when nothing from here reaches the node. Without a connection Quiet returns the
// age of this Transport. Time in which this process did not run does not count.
func (t *Transport) Quiet(addr string) time.Duration {
	now := t.clock.now()
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()
	if p == nil {
		return now
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The peer is unreachable, so nothing has come for long.
	if p.mu.cur == nil {
		return now
	}
	return now - time.Duration(p.mu.cur.heard.Load())
}

// Wake makes t try an unreachable address again at once. It is called when something else says that
// the peer is back. It never blocks.
func (t *Transport) Wake(addr string) {
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()
	if p != nil {
		notify(p.kick)
	}
}

// call is Call without the outcome of a call that fails at once, which it returns.
func (t *Transport) call(addr string, req Request, done func(Response, error)) error {
	switch size := int64(len(req.Payload)); {
	case req.Budget <= 0:
		return fmt.Errorf("%w: the deadline passed before the request to %s was sent", ErrTimeout, addr)
	case size > t.cfg.MaxMessageBytes:
		return fmt.Errorf("%w: the message has %d bytes, but the limit is %d", ErrTooLarge, size, t.cfg.MaxMessageBytes)
	}
	req.Budget = min(req.Budget, maxBudget)
	for {
		p, err := t.peer(addr)
		if err != nil {
			return err
		}
		if err := p.call(req, done); err != errForgotten && err != errReplaced {
			return err
		}
	}
}

// peer returns the peer for an address, and makes one if there is none.
func (t *Transport) peer(addr string) (*peer, error) {
	// Nearly every call finds its peer here, and many callers can look at once.
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()
	if p != nil {
		return p, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// Another caller may have made the peer between the two locks.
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

// forget removes an address that is no longer called, unless a call has come meanwhile. Lock order:
// Transport.mu, peer.mu.
func (t *Transport) forget(p *peer) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.mu.lastUse) < t.cfg.IdleTimeout {
		return false
	}
	// A call that found this peer before it left the map looks again, and makes a new one.
	p.mu.stopped = errForgotten
	delete(t.mu.peers, p.addr)
	return true
}

// finishCall counts the outcome of a call and passes it on.
func (t *Transport) finishCall(done func(Response, error), res Response, err error) {
	t.count.outcome(err)
	done(res, err)
}

// hello returns this node's present hello.
func (t *Transport) hello() hello {
	return hello{
		versions:   t.cfg.Versions,
		run:        t.run,
		maxFrame:   uint32(t.cfg.MaxFrameBytes),
		maxMessage: uint32(t.cfg.MaxMessageBytes),
		node:       t.cfg.Node,
		cluster:    *t.cluster.Load(),
		addr:       t.cfg.Advertise,
		position:   t.cfg.Position(),
	}
}

// reportDuplicate reports another process with this node's uuid, if that is what err says.
func (t *Transport) reportDuplicate(err error, addr string) {
	if !errors.Is(err, ErrDuplicateNode) {
		return
	}
	t.count.duplicates.Add(1)
	t.log.Error("another process is using this node's uuid; check whether the data directory was copied", "node", t.cfg.Node, "peer", addr)
	if t.cfg.Duplicate != nil {
		t.cfg.Duplicate(addr)
	}
}
