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

// lookupInterval is the time between two lookups of a name. Lookups are repeated because a name
// server may deny a new name for a few seconds, and because the addresses of a name change.
const lookupInterval = time.Second

// Address returns this node's resolved advertised address. It is valid only after Run has returned,
// and is zero if the address is unusable.
func (f *Bootstrapper) Address() netip.AddrPort { return f.address }

// awaitAddress resolves this node's advertised address and stores it for [Bootstrapper.Address]. It
// retries until DNS resolves the name or ctx is done, because DNS records are often created after
// their nodes, and a name server may be down. Other errors are permanent, so awaitAddress returns
// nil and leaves the address zero, and gossip reports the problem when it starts.
func (f *Bootstrapper) awaitAddress(ctx context.Context) error {
	for {
		own, shared, err := f.findAddress(ctx)
		if _, missing := errors.AsType[*net.DNSError](err); !missing {
			if f.address = own; shared != "" {
				// A member holds data, so it starts despite the problem.
				f.cfg.Logger.Warn(f.describeSharedName(shared))
			}
			return nil
		}
		if reason := "this node's advertised address cannot be resolved yet"; f.setWaitReason(reason) {
			f.cfg.Logger.Warn(reason, "address", f.cfg.Self.Peer, "err", err)
		}
		if err := sleepWithJitter(ctx, lookupInterval); err != nil {
			return err
		}
	}
}

// findAddress resolves this node's advertised address. If there are several addresses, own is the
// best one at which this node itself responds, and shared is an address at which a different node
// responds, if there is any.
func (f *Bootstrapper) findAddress(ctx context.Context) (own netip.AddrPort, shared string, err error) {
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
	// The request is empty, so that the receiver does not record this node as a bootstrap
	// candidate.
	for i, a := range slices.Backward(f.callAll(ctx, texts, helloEndpoint, struct{}{})) {
		if errors.Is(a.Err, cluster.ErrSelf) {
			own = addrs[i]
		} else if a.Err == nil {
			shared = texts[i]
		}
	}
	return own, shared, nil
}

// describeSharedName returns the message for an advertised name that also resolves to another node.
func (f *Bootstrapper) describeSharedName(other string) string {
	return fmt.Sprintf("this node's advertised address %s also resolves to another node, at %s; "+
		"set --advertise to a name or IP address that belongs only to this node", f.cfg.Self.Peer, other)
}

// checkReachable returns why other nodes could not reach this node at its advertised address, or "" if no reason is known.
// Such a node must stay out of the ring, where it would be a member that is always down.
func (f *Bootstrapper) checkReachable(ctx context.Context) string {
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
		return f.describeSharedName(shared)
	}
	return ""
}
