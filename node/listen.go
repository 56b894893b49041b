package node

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

// AwaitAddresses waits until the addresses to listen on belong to this machine, or until ctx ends. A machine that boots
// may start its nodes before its network, and a name may enter the DNS after its node has started. The log says once what
// is missing. [New] reports all other faults of an address, such as a port that is taken.
func (c Config) AwaitAddresses(ctx context.Context) error {
	c = c.WithDefaults()
	for said := false; ; said = true {
		err := errors.Join(c.noAddressYet(c.HTTP), c.noAddressYet(c.Peer))
		if err == nil {
			return nil
		}
		if !said {
			c.Logger.Warn("waiting for the listen address to become available on this machine", "node", c.Name, "err", err)
		}
		wait := time.NewTimer(time.Second)
		select {
		case <-ctx.Done():
			wait.Stop()
			return ctx.Err()
		case <-wait.C:
		}
	}
}

// noAddressYet returns why nobody can listen on addr, if waiting may help. Otherwise it returns nil.
func (c Config) noAddressYet(addr string) error {
	l, err := c.Network.Listen(addr)
	if err == nil {
		return l.Close()
	}
	if _, missing := errors.AsType[*net.DNSError](err); missing || errors.Is(err, syscall.EADDRNOTAVAIL) {
		return err
	}
	return nil
}
