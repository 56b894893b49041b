package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// resolution is the result of the latest lookup of a seed whose host is a name.
type resolution struct {
	addrs []string
	err   error
}

// refreshNames resolves the seeds, unless it has done so recently. Without a ring, it also checks
// whether other nodes can reach this node, and stores any problem in f.unreachable. Only Run's
// goroutine calls it. That goroutine is the only one to change the results, so it may read them
// without the lock.
func (f *Bootstrapper) refreshNames(ctx context.Context) {
	if time.Since(f.refreshed) < lookupInterval {
		return
	}
	resolved := map[string]resolution{}
	names := slices.DeleteFunc(slices.Clone(f.state.seeds), func(seed string) bool {
		return !hostaddr.IsName(seed) || seed == f.cfg.Self.Peer
	})
	for _, r := range rpc.FanOut(ctx, names, callTimeout, f.cfg.Lookup.Expand) {
		resolved[r.Node] = resolution{r.Response, r.Err}
	}
	f.lockState()
	f.state.resolved = resolved
	current := f.state.seedAddresses()
	maps.DeleteFunc(f.state.helloErrs, func(addr string, _ error) bool { return !slices.Contains(current, addr) })
	f.mu.Unlock()
	if f.chain.Document() == nil {
		f.unreachable = f.checkReachable(ctx)
	}
	f.refreshed = time.Now()
}

// addressesOf returns the addresses to which a seed resolved in the latest lookup. A numeric seed
// is its own address.
func (f *bootstrapState) addressesOf(seed string) []string {
	if hostaddr.IsName(seed) {
		return f.resolved[seed].addrs
	}
	return []string{seed}
}

// seedAddresses returns the current addresses of all seeds.
func (f *bootstrapState) seedAddresses() (addrs []string) {
	for _, seed := range f.seeds {
		addrs = append(addrs, f.addressesOf(seed)...)
	}
	return addrs
}

// isOwn reports whether addr is known to lead to this node.
func (f *bootstrapState) isOwn(addr string) bool {
	return addr == f.self.Self.Peer || errors.Is(f.helloErrs[addr], cluster.ErrSelf)
}

// mayBeOtherNode reports whether a seed may be another node. That is true of every name except the one that this node advertises,
// because a name that lists only this node now may list the members of a cluster a moment later.
func (f *bootstrapState) mayBeOtherNode(seed string) bool {
	return seed != f.self.Self.Peer && (hostaddr.IsName(seed) || !f.isOwn(seed))
}

// withSeedProblem appends any known problem with a seed to a wait reason.
func (f *bootstrapState) withSeedProblem(reason string) string {
	for _, seed := range f.seeds {
		if slices.ContainsFunc(f.addressesOf(seed), func(addr string) bool { return errors.Is(f.helloErrs[addr], cluster.ErrNotPeer) }) {
			return fmt.Sprintf("%s; %s accepts connections but does not respond as a peer, "+
				"so check whether --join lists a node's --http address instead of its --peer address", reason, seed)
		}
	}
	if f.self.Expect > 1 {
		return reason // While a cluster bootstraps, it is normal that the names of the other nodes do not exist yet.
	}
	for _, seed := range f.seeds {
		switch r := f.resolved[seed]; {
		case r.err != nil:
			return fmt.Sprintf("%s; %s cannot be resolved", reason, seed)
		case len(r.addrs) > 0 && !slices.ContainsFunc(r.addrs, func(addr string) bool { return !f.isOwn(addr) }):
			return fmt.Sprintf("%s; %s resolves only to this node (to create a new cluster, start this node without --join)", reason, seed)
		}
	}
	return reason
}
