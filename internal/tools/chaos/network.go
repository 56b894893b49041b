package chaos

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/internal/cluster/transport"
)

// Network is a transport.Network whose links can be cut and delayed. Create it with [New].
type Network struct {
	inner transport.Network
	self  string
	pumps *pumpGroup // deliver the delayed data of all streams

	impaired atomic.Bool // whether any link has a cut or a delay; changed under mu, and lets writers skip mu

	mu     sync.Mutex
	cuts   map[string]*cut  // by the peer's address; guarded by mu
	delays map[string]Delay // by the peer's address; guarded by mu
}

var _ transport.Network = (*Network)(nil)

// cut is the state of a blocked link from this node to one peer.
type cut struct {
	healed chan struct{} // closed when the cut is healed
	held   []*conn       // streams whose close is held back, oldest first
}

// maxHeldCloses limits the sockets per peer that stay open only because a cut hides their close.
// Beyond the limit, the oldest close is released.
const maxHeldCloses = 256

// maxAddrBytes is the length of the longest address that fits into the handshake.
const maxAddrBytes = 255

// New wraps inner in a Network without cuts or delays. self is the node's own peer address, as the
// "host:port" that the other nodes dial. A listener at that address expects the handshake.
func New(inner transport.Network, self string) (*Network, error) {
	if _, _, err := net.SplitHostPort(self); err != nil || len(self) > maxAddrBytes {
		return nil, fmt.Errorf("the node's address %q is not HOST:PORT of at most %d bytes", self, maxAddrBytes)
	}
	return &Network{inner: inner, self: self, pumps: newPumpGroup(false), cuts: map[string]*cut{}}, nil
}

// Close waits up to a second for the delayed data of all streams, and then closes the streams that still have some.
// Afterwards, writes to a link with a delay fail. Close may be called again.
func (n *Network) Close() { n.pumps.close() }

// SetDelays replaces the delays of everything that this node sends, by peer address. Data that was written earlier keeps
// its delay. SetDelays never blocks.
func (n *Network) SetDelays(delays map[string]Delay) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delays = maps.Clone(delays)
	n.impaired.Store(len(n.cuts)+len(n.delays) > 0)
}

// SetCuts cuts the links to the given peers, and heals the links to all others. The change is in
// effect when SetCuts returns. It never blocks.
func (n *Network) SetCuts(peers []string) {
	var release []*conn
	n.mu.Lock()
	for peer, c := range n.cuts {
		if !slices.Contains(peers, peer) {
			delete(n.cuts, peer)
			close(c.healed)
			release = append(release, c.held...)
		}
	}
	for _, peer := range peers {
		if n.cuts[peer] == nil {
			n.cuts[peer] = &cut{healed: make(chan struct{})}
		}
	}
	n.impaired.Store(len(n.cuts)+len(n.delays) > 0)
	n.mu.Unlock()
	for _, c := range release {
		c.releaseClose()
	}
}

// healSignal returns nil if the link to the peer is not cut. Otherwise it returns a channel that is
// closed when the cut is healed.
func (n *Network) healSignal(peer string) <-chan struct{} {
	healed, _ := n.linkState(peer)
	return healed
}

// awaitHeal blocks while the link to the peer is cut. It returns false if ctx is done first.
func (n *Network) awaitHeal(ctx context.Context, peer string) bool {
	for healed := n.healSignal(peer); healed != nil; healed = n.healSignal(peer) {
		select {
		case <-healed:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// linkState returns the state of the link to a peer. healed is nil if the link is not cut, and is
// otherwise a channel that is closed when the cut is healed.
func (n *Network) linkState(peer string) (healed <-chan struct{}, delay Delay) {
	if !n.impaired.Load() {
		return nil, Delay{}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := n.cuts[peer]; c != nil {
		healed = c.healed
	}
	return healed, n.delays[peer]
}

// holdClose registers c so that its close is released when the link to its peer is healed. held is
// false if the link is not cut. If the cut already holds maxHeldCloses streams, holdClose removes
// and returns the oldest, whose close the caller must release.
func (n *Network) holdClose(c *conn) (held bool, evicted *conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	linkCut := n.cuts[c.peer]
	if linkCut == nil {
		return false, nil
	}
	if len(linkCut.held) == maxHeldCloses {
		evicted, linkCut.held = linkCut.held[0], linkCut.held[1:]
	}
	linkCut.held = append(linkCut.held, c)
	return true, evicted
}

// Dial connects to another node's Network. It blocks while either direction of the link is cut,
// until ctx is done.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if !n.awaitHeal(ctx, addr) {
		return nil, dialError(addr, context.Cause(ctx))
	}
	inner, err := n.inner.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c := newConn(n, inner, addr)
	if err := c.dialHandshake(ctx); err != nil {
		_ = c.Close() // the dial has already failed
		return nil, dialError(addr, err)
	}
	return c, nil
}

func dialError(addr string, err error) error {
	return &net.OpError{Op: "dial", Net: "tcp", Addr: transport.Addr(addr), Err: err}
}
