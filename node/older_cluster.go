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
// joining a cluster of such members, because its membership change could never finish.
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

// checkClusterRelease returns an error that wraps errOlderCluster if a member is too old, and no
// other member with a supported release is up.
func checkClusterRelease(self cluster.Node, peers []gossip.Peer) error {
	isTooOld := func(p gossip.Peer) bool { return p.TooOld }
	isUsable := func(p gossip.Peer) bool { return p.Alive && p.UUID != self.UUID }

	older := slices.IndexFunc(peers, isTooOld)
	if older < 0 || slices.ContainsFunc(peers, isUsable) {
		return nil
	}

	return fmt.Errorf("%w: member %s %s; the cluster has already admitted this node, so keep the node stopped, "+
		`run "cartwheel cluster remove %s" at a member, and give the node an empty data directory before it joins again`,
		errOlderCluster, peers[older].Name, cluster.TooOldAdvice, self.Name)
}
