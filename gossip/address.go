package gossip

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/base/hostaddr"
)

// Resolve returns one IP address and port of a host:port. It prefers routable addresses to link-local and loopback addresses,
// and IPv4 to IPv6.
func Resolve(ctx context.Context, addr string) (netip.AddrPort, error) {
	return resolveWith(ctx, nil, addr)
}

// resolveWith is like Resolve, but uses the given lookup.
func resolveWith(ctx context.Context, lookup hostaddr.Lookup, addr string) (netip.AddrPort, error) {
	addrs, err := lookup.Advertisable(ctx, addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return addrs[0], nil
}

// routeTo returns the address to which traffic for a member is sent.
//
// memberlist spreads IP addresses, so each member resolves its own advertised name. Debian and
// Ubuntu map a machine's name to 127.0.1.1, which on any other machine leads to that machine
// itself. If a member announces a loopback address for a name, this node therefore uses the address
// that the name has here.
func (g *Gossip) routeTo(to memberlist.Address) string {
	if !hostaddr.IsLoopback(to.Addr) {
		return to.Addr
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if addr, ok := g.mu.routes[to.Name]; ok {
		return addr.String()
	}
	return to.Addr
}

// routeLoop resolves the host names of the members that announce a loopback address, and stores the
// results for routeTo, so that sending a packet never waits for a name server. It also deletes the
// routes that are no longer needed. It runs every RejoinEvery and when woken, until the Gossip
// stops.
func (g *Gossip) routeLoop() {
	tick := time.NewTicker(g.cfg.RejoinEvery)
	defer tick.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.wakeRoutes:
		case <-tick.C:
		}
		names := map[string]string{}
		g.mu.Lock()
		for uuid, s := range g.mu.states {
			if s.loopbackName && uuid != g.cfg.Self.UUID {
				names[uuid] = s.meta.Peer
			}
		}
		maps.DeleteFunc(g.mu.routes, func(uuid string, _ netip.AddrPort) bool { return names[uuid] == "" })
		g.mu.Unlock()
		for uuid, name := range names {
			g.updateRoute(uuid, name)
		}
	}
}

// updateRoute resolves name, the advertised address of the member with the given UUID, and stores
// the result for routeTo. It deletes the route if the name resolves to a loopback address here too.
// If the lookup fails, the previous address stays in use.
func (g *Gossip) updateRoute(uuid, name string) {
	ctx, cancel := context.WithTimeout(g.ctx, ioTimeout)
	defer cancel()
	addrs, err := g.cfg.Lookup.Advertisable(ctx, name)
	if err != nil {
		g.cfg.Logger.Debug("could not resolve the name of a member", "addr", name, "err", err)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.ContainsFunc(addrs, func(a netip.AddrPort) bool { return a.Addr().IsLoopback() }) {
		delete(g.mu.routes, uuid) // The member is on this machine, and knows best which loopback address it listens on.
	} else {
		g.mu.routes[uuid] = addrs[0]
	}
}
