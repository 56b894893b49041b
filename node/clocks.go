package node

import (
	"cmp"
	"context"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/clocks"
	"cartwheel/internal/cluster/rpc"
)

// openClocks creates the source of time for all timestamps and for expiry.
func (n *Node) openClocks() error {
	n.clocks = clocks.New(wire(n, clocks.Config{
		Members: n.clockMembers, Call: n.callClockMember, WithTimeout: n.catchUpGate.WithTimeout, Wall: n.cfg.Storage.Now, Logger: n.log,
		ReapEpoch: func() uint64 { return n.repair.reapEpochs.Latest() }, // The epochs are opened later.
	}, "Wall"))
	return nil
}

func (n *Node) clock() cluster.Clock { return cluster.Clock{Source: n.clocks} }

// clockMembers implements clocks.Config.Members. Each node starts after its own index, which spreads
// the samples over a large cluster.
func (n *Node) clockMembers() (all, reachable []string) {
	v, r := n.clusterView(), n.ringState.Load().current
	if v != nil {
		r = v.Ring
	}

	members := r.Members()
	self, _ := r.Index(n.self.UUID)
	for step := range members {
		i := (max(self, 0) + step) % len(members)
		if members[i].Dead || members[i].UUID == n.self.UUID {
			continue
		}

		all = append(all, members[i].UUID)
		if v == nil || v.Alive[i] || v.MayBeReachable(i) {
			reachable = append(reachable, members[i].UUID)
		}
	}
	return all, reachable
}

// callClockMember is like n.peers.Call, but also works before gossip has started.
func (n *Node) callClockMember(ctx context.Context, uuid string, kind cluster.Kind, payload []byte) ([]byte, error) {
	if n.gossip.Load() != nil {
		return n.peers.Call(ctx, uuid, kind, payload)
	}

	r := n.ringState.Load().current
	i, isMember := r.Index(uuid)
	if !isMember {
		return nil, rpc.ErrNoRing
	}
	addr := cmp.Or(gossip.LastAddresses(n.dir)[uuid], r.Members()[i].Peer)
	return n.peers.CallNodeAt(ctx, uuid, addr, kind, payload)
}
