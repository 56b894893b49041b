package node

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"cartwheel/internal/base/hostaddr"
)

// AwaitAddresses blocks until this machine has the configured listen addresses, or until ctx is
// canceled. A booting machine may start the node before its network, and a host name may appear in
// the DNS after the node has started. AwaitAddresses logs once that it is waiting. It ignores other
// problems, such as a port that is in use, because [New] reports them.
func (c Config) AwaitAddresses(ctx context.Context) error {
	c = c.WithDefaults()
	for logged := false; ; logged = true {
		err := errors.Join(c.checkAddressExists(c.HTTP), c.checkAddressExists(c.Peer))
		if err == nil {
			return nil
		}
		if !logged {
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

// checkAddressExists tries to listen on addr. It returns an error if the host does not resolve or
// is not an address of this machine, because waiting may fix that. It ignores other reasons why
// listening fails.
func (c Config) checkAddressExists(addr string) error {
	l, err := c.Network.Listen(addr)
	if err == nil {
		return l.Close()
	}
	if _, missing := errors.AsType[*net.DNSError](err); missing || errors.Is(err, syscall.EADDRNOTAVAIL) {
		return err
	}
	return nil
}

// warnIfLoopback logs a warning if the host name in a flag has resolved to a loopback address. This
// is common, because Debian and Ubuntu map a machine's own name to 127.0.1.1.
func (n *Node) warnIfLoopback(flag, configured string, bound net.Addr) {
	if hostaddr.IsName(configured) && hostaddr.IsLoopback(bound.String()) {
		n.log.Warn("the host name in "+flag+" resolves to a loopback address, so other machines cannot connect; "+
			"use this machine's IP address in "+flag+", or correct /etc/hosts", "address", configured, "listening", bound.String())
	}
}

// loopbackPeerAddr returns the node's peer address if it is a loopback address, or "" if other
// machines may be able to reach the node. A node that listens on loopback but advertises a
// different host may be behind a proxy.
func (n *Node) loopbackPeerAddr() string {
	switch bound := n.transport.Addr().String(); {
	case hostaddr.IsLoopback(n.self.Peer):
		return n.self.Peer
	case hostaddr.IsLoopback(bound) && n.cfg.Advertise == hostOf(n.cfg.Peer):
		return bound
	}
	return ""
}
