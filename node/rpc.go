package node

import (
	"fmt"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
)

// openRPC creates the server and the client for requests between nodes. openPorts gives the client
// its transport.
func (n *Node) openRPC() error {
	n.endpoints = rpc.NewServer(wire(n, rpc.ServerConfig{View: n.clusterView, FetchRing: n.fetchRing, Guard: n.repair.recovery, Grace: &n.repair.grace}))
	n.peers = rpc.Client{Self: n.dir.Node(), Local: n.endpoints, Resolve: n.peerAddress, RingVersion: n.ringVersion}
	return nil
}

// registerEndpoints registers the core endpoints, whose handlers need several components. All other
// components register their endpoints in registerServices.
func (n *Node) registerEndpoints() error {
	n.registerServices()
	s, r := n.endpoints, &n.repair
	membership.RegisterReconfigurer(s, n.reconfigurer.Load)
	gossip.Register(s, n.gossip.Load, n.documentBeforeGossip)
	n.replicaServer.Register(s, n.tracer, r.throttle.RecordLatency, r.throttle.RecordReplicaWrite)
	r.receiver.Register(s, cluster.KindTransfer)
	r.receiver.RegisterWith(s, cluster.KindHintTransfer, n.replicaStore.mergeHint)
	n.backups.unthrottledReceiver.Register(s, cluster.KindRestoreTransfer)
	n.backups.unthrottledReceiver.RegisterSorted(s, n.replicaStore.Ingest)
	n.newCharger().Register(s)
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
