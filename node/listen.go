package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/server/httpserver"
)

// openPorts listens on the peer port and the HTTP port, and sets n.self from the bound addresses.
func (n *Node) openPorts() (err error) {
	c := transport.Config{
		Network: n.peerNetwork(),
		Listen:  n.cfg.Peer, Advertise: advertisedAddr(n.cfg.Advertise, n.cfg.Peer), Node: n.dir.Node(),
		Position: n.handshakePosition, OnPosition: n.onHandshake, Trust: n.newPeerTrust(), Logger: n.log,
		MaxResponseBytes: n.cfg.memoryBudgets().PeerResponses, Members: n.memberCount,
		AfterLongPause: n.catchUpGate.Wake, WallClock: n.cfg.Storage.Now, OnReturn: n.stability.RecordReturn,
	}
	n.endpoints.Configure(&c)
	if n.transport, err = transport.New(wire(n, c, "Trust", "WallClock")); err != nil {
		if _, isOfSocket := errors.AsType[*net.OpError](err); isOfSocket {
			return fmt.Errorf("%w; check --peer, and that no other process uses the port", err)
		}
		return err
	}
	n.peers.Transport = n.transport
	if err := n.listenHTTP(); err != nil {
		return err
	}
	wire(n, n.peers)
	wire(n, n.listener, "TLS", "HandshakeFailed")
	n.warnIfLoopback("--peer", n.cfg.Peer, n.transport.Addr())
	n.warnIfLoopback("--http", n.cfg.HTTP, n.listener.Addr())
	n.self = cluster.Node{
		UUID: n.dir.Node(), Name: n.cfg.Name, Zone: n.cfg.Zone, Weight: n.cfg.Weight,
		HTTP: advertisedAddr(n.cfg.httpHost(), n.listener.Addr().String()),
		Peer: advertisedAddr(n.cfg.Advertise, n.transport.Addr().String()),
	}
	return nil
}

// listenHTTP listens on the HTTP port and creates its server, unless a slow start has already done so.
func (n *Node) listenHTTP() error {
	if n.listener != nil {
		return nil
	}
	ln, err := n.cfg.Network.Listen(n.cfg.HTTP)
	if err != nil {
		return fmt.Errorf("cannot listen on the HTTP address: %w; check --http, and that no other process uses the port", err)
	}
	n.listener = httpserver.NewListener(ln, n.cfg.maxConns())
	n.listener.SocketBuffer = n.cfg.memoryBudgets().SocketBuffer
	// During a slow start, the node has neither a view nor a transport.
	n.listener.MayHaveDelayed = func(at time.Time) bool { return n.view.Load() != nil && n.transport.MayHaveDelayed(at) }
	n.tls.Attach(n.listener)
	n.http = httpserver.New(&n.startup, httpserver.Config{DisableFastPath: n.cfg.NoLeanHTTP, HeaderMemory: n.cfg.memoryBudgets().Headers, Logger: n.log})
	return nil
}

// advertisedAddr joins host with the port of the listen address addr. It returns "" if addr is
// malformed or its port is still 0.
func advertisedAddr(host, addr string) string {
	_, port, err := net.SplitHostPort(addr)
	if err != nil || port == "0" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// hostOf returns the host of a "host:port" address, or "" if addr is malformed.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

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
		if err := timeutil.Sleep(ctx, time.Second); err != nil {
			return err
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
