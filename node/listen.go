package node

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"cartwheel/internal/base/hostaddr"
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

// warnOfLoopback logs a warning if the name in a flag has put a listener on a loopback address. Debian and Ubuntu map a
// machine's own name to 127.0.1.1.
func (n *Node) warnOfLoopback(flag, given string, bound net.Addr) {
	if hostaddr.IsName(given) && hostaddr.IsLoopback(bound.String()) {
		n.log.Warn("the host name in "+flag+" resolves to a loopback address, so other machines cannot connect; "+
			"use this machine's IP address in "+flag+", or correct /etc/hosts", "address", given, "listening", bound.String())
	}
}

// loopbackOnly returns the loopback address that the advertised peer address stands for, or "" if other machines may be able to
// reach the node. A node that listens on loopback but advertises a different host may be behind a proxy.
func (n *Node) loopbackOnly() string {
	switch bound := n.transport.Addr().String(); {
	case hostaddr.IsLoopback(n.self.Peer):
		return n.self.Peer
	case hostaddr.IsLoopback(bound) && n.cfg.Advertise == hostOf(n.cfg.Peer):
		return bound
	}
	return ""
}
