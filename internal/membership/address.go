package membership

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

// lookupEvery is between two questions for a name. A name server may answer for some seconds that there is none
// although there is by now.
const lookupEvery = time.Second

// Address returns where the others reach this node, as Run has found out; zero if it does not say.
func (f *Former) Address() netip.AddrPort { return f.address }

// awaitAddress looks up this node's own address until there is one or ctx ends. Names are often made after the nodes
// that bear them, and a name server may be away; others could not reach a node without an address. What is wrong
// with an address for ever is left to whoever tells it to the others.
func (f *Former) awaitAddress(ctx context.Context) (err error) {
	for {
		f.address, err = f.cfg.Lookup(ctx, f.cfg.Self.Peer)
		if _, missing := errors.AsType[*net.DNSError](err); !missing {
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
