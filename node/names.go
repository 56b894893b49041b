package node

import (
	"context"
	"net"

	"cartwheel/gossip"
	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/cluster/transport"
)

// newNameCache returns the cache through which this node resolves seeds and members.
//
// A member keeps even the addresses of a name that no longer exists, because a second name server
// may not know private names. That is safe, because the handshake checks who has the address. A
// node without a ring cannot check that, and might join another cluster.
func (n *Node) newNameCache() *hostaddr.Cache {
	hasRing := func() bool { return n.ringState.Load() != nil }
	return hostaddr.NewCache(n.cfg.Lookup, hasRing)
}

// prefetchNames starts the lookups of the seeds and of all known members, including this node. A
// restarted node then waits for slow name servers once, instead of in each step of its start.
func (n *Node) prefetchNames() {
	n.names.Prefetch(n.cfg.Join...)
	for _, addr := range gossip.LastAddresses(n.dir) {
		n.names.Prefetch(addr)
	}
}

// peerNetwork returns the network on which this node dials its peers. A custom network gets host
// names unchanged, because DNS may not know them, unless it comes with a custom lookup.
func (n *Node) peerNetwork() transport.Network {
	resolvesByItself := n.cfg.Network != transport.TCP() && n.cfg.Lookup == nil
	if resolvesByItself {
		return n.cfg.Network
	}
	return resolvingNetwork{n.cfg.Network, n.names}
}

// resolvingNetwork dials host names through a cache.
type resolvingNetwork struct {
	transport.Network
	names *hostaddr.Cache
}

func (r resolvingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return r.names.Dial(ctx, "tcp", addr, func(ctx context.Context, _, resolved string) (net.Conn, error) {
		return r.Network.Dial(ctx, resolved)
	})
}
