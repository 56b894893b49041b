package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/cluster"
)

// lookupEvery is the time between two lookups of a name. A name server can report for some seconds that a new name does not
// exist, and the addresses of a name change.
const lookupEvery = time.Second

// Address returns where the others reach this node, as Run has found out; zero if it does not say.
func (f *Former) Address() netip.AddrPort { return f.address }

// awaitAddress looks up this node's own address until there is one or ctx ends. Names are often made after the nodes
// that bear them, and a name server may be away; others could not reach a node without an address. What is wrong
// with an address for ever is left to whoever tells it to the others.
func (f *Former) awaitAddress(ctx context.Context) error {
	for {
		own, shared, err := f.findAddress(ctx)
		if _, missing := errors.AsType[*net.DNSError](err); !missing {
			if f.address = own; shared != "" {
				// A member holds data, so it starts anyway.
				f.cfg.Logger.Warn(f.sharedName(shared))
			}
			return nil
		}
		if why := "this node's advertised address cannot be resolved yet"; f.waits(why) {
			f.cfg.Logger.Warn(why, "address", f.cfg.Self.Peer, "err", err)
		}
		if err := pause(ctx, lookupEvery); err != nil {
			return err
		}
	}
}

// findAddress resolves this node's advertised address. If there are several addresses, own is the best one at which this node
// itself responds, and shared is an address at which a different node responds, if there is any.
func (f *Former) findAddress(ctx context.Context) (own netip.AddrPort, shared string, err error) {
	addrs, err := f.cfg.Lookup.Advertisable(ctx, f.cfg.Self.Peer)
	if err != nil {
		return netip.AddrPort{}, "", err
	}
	// The best address is also the fallback, because a node behind NAT may be unable to reach itself.
	if own = addrs[0]; len(addrs) == 1 || !hostaddr.IsName(f.cfg.Self.Peer) {
		return own, "", nil
	}
	var texts []string
	for _, a := range addrs {
		texts = append(texts, a.String())
	}
	// The request is empty, so that the receiver does not take this node for a candidate.
	for i, a := range slices.Backward(f.askAll(ctx, texts, helloEndpoint, struct{}{})) {
		if errors.Is(a.err, cluster.ErrSelf) {
			own = addrs[i]
		} else if a.err == nil {
			shared = texts[i]
		}
	}
	return own, shared, nil
}

func (f *Former) sharedName(other string) string {
	return fmt.Sprintf("this node's advertised address %s also leads to another node, at %s; "+
		"set --advertise to a name or IP address that belongs only to this node", f.cfg.Self.Peer, other)
}

// checkReachable returns why other nodes could not reach this node at its advertised address, or "" if no reason is known.
// Such a node must stay out of the ring, where it would be a member that is always down.
func (f *Former) checkReachable(ctx context.Context) string {
	if f.cfg.Loopback != "" {
		for _, seed := range f.state.seeds {
			if slices.ContainsFunc(f.state.addressesOf(seed), hostaddr.IsRemote) {
				return fmt.Sprintf("other machines cannot reach this node at the loopback address %s, but the --join address %s is on "+
					"another machine; use this machine's network address in --peer and --advertise", f.cfg.Loopback, seed)
			}
		}
	}
	lookup, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	if _, shared, _ := f.findAddress(lookup); shared != "" { // awaitAddress reports a name that does not resolve
		return f.sharedName(shared)
	}
	return ""
}
