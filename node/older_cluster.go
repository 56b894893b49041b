package node

import (
	"errors"
	"fmt"
	"slices"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
)

// errOlderCluster stops a node that has been admitted by a cluster with which it cannot work. No
// request that is open to a new node reveals a member's release, so the node learns it only from
// gossip, after its admission.
var errOlderCluster = errors.New("this node cannot join the cluster")

// refuseOlderMembers logs each member whose release is too old. It stops this node if the node is
// joining a cluster with such a member, because its membership change could never finish.
func (n *Node) refuseOlderMembers(peers []gossip.Peer) {
	for _, p := range peers {
		if p.TooOld {
			n.log.Error("a member "+cluster.TooOldAdvice, "member", p.Name)
		}
	}

	if !isJoining(n.ringState.Load().current, n.self.UUID) {
		return
	}
	if err := checkClusterRelease(n.self, peers); err != nil {
		n.abort(err)
	}
}

// checkClusterRelease returns an error that wraps errOlderCluster if a member is too old.
func checkClusterRelease(self cluster.Node, peers []gossip.Peer) error {
	older := slices.IndexFunc(peers, func(p gossip.Peer) bool { return p.TooOld })
	if older < 0 {
		return nil
	}

	return fmt.Errorf("%w: member %s %s. The cluster has already admitted this node, so start it again after that upgrade. "+
		`To undo the join instead, run "cartwheel cluster remove %s" at a member; `+
		"the node then needs an empty data directory, and joins without --replace",
		errOlderCluster, peers[older].Name, cluster.TooOldAdvice, self.Name)
}

// hasPreviousRelease reports whether a member was last seen with cluster.PreviousRelease.
func (n *Node) hasPreviousRelease() bool {
	g := n.gossip.Load()
	return g != nil && slices.ContainsFunc(g.Peers(), func(p gossip.Peer) bool { return p.Release == cluster.PreviousRelease })
}
