package node

import (
	"context"
	"fmt"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/repair/cleanup"
)

// openRPC creates the server and the client for requests between nodes. openPorts gives the client
// its transport.
func (n *Node) openRPC() error {
	n.endpoints = rpc.NewServer(rpc.ServerConfig{View: n.cluster, FetchRing: n.catchUp, Guard: &n.repair, Grace: &n.repair.grace})
	n.peers = rpc.Client{Self: n.dir.Node(), Local: n.endpoints, Resolve: n.peerAddress, RingVersion: n.ringVersion}
	return nil
}

// registerEndpoints lets each component register the handlers for its requests between nodes.
func (n *Node) registerEndpoints() error {
	s, r := n.endpoints, &n.repair
	n.former.Register(s)
	membership.RegisterChanger(s, n.changer.Load)
	gossip.Register(s, n.gossip.Load, n.documentBeforeGossip)
	n.server.Register(s, n.tracer, &r.grace, r.throttle.Foreground)
	r.keeper.Register(s)
	r.reaper.Register(s)
	r.receiver.Register(s, cluster.KindItems)
	cleanup.Register(s, n.cluster, n.copies)
	n.lists.Register(s)
	n.backups.Register(s)
	n.backups.unpaced.Register(s, cluster.KindBackupItems)
	n.monitor.Collector().Register(s)

	handle := func(kind cluster.Kind, data rpc.DataUse, serve func(payload []byte) ([]byte, error)) {
		rpc.Raw(kind, data).Handle(s, func(_ context.Context, _ string, payload []byte) ([]byte, error) { return serve(payload) })
	}

	handle(cluster.KindBucketEmpty, rpc.ServesPartitions, func(p []byte) ([]byte, error) { return n.buckets.serve(string(p)) })
	handle(cluster.KindBehind, rpc.ServesPartitions, n.serveBehind)
	handle(cluster.KindScrub, rpc.NoObjects, func([]byte) ([]byte, error) { return n.serveScrub(cluster.KindScrub) })
	handle(cluster.KindScrubNow, rpc.NoObjects, func([]byte) ([]byte, error) { return n.serveScrub(cluster.KindScrubNow) })
	handle(cluster.KindOwners, rpc.NoObjects, func([]byte) ([]byte, error) { return n.serveOwners() })

	handle(cluster.KindTell, rpc.NoObjects, n.api.Tell)

	return nil
}

// peerAddress returns the address at which gossip has last seen a member.
func (n *Node) peerAddress(member string) (string, error) {
	g := n.gossip.Load()
	if g == nil {
		return "", rpc.ErrNoRing
	}
	for _, p := range g.Peers() {
		if p.UUID == member {
			return p.Peer, nil
		}
	}
	return "", fmt.Errorf("there is no member %s", member)
}

// ringVersion returns the version of this node's ring, or 0 if it has none yet.
func (n *Node) ringVersion() uint64 {
	if r := n.rings.Load(); r != nil {
		return r.now.Version()
	}
	return 0
}
