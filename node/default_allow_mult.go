package node

import (
	"cartwheel/gossip"
	"cartwheel/internal/monitor/status"
)

// chooseDefaultAllowMult records the cluster's default of allow_mult, if the settings that the members announce change it.
// After a failure, the next change of a member repeats the attempt, and gossip brings the record of any other member.
func (n *Node) chooseDefaultAllowMult(peers []gossip.Peer) {
	var settings []bool
	for _, p := range peers {
		if allowMult := status.DecodeAllowMult(p); p.Alive && allowMult != nil {
			settings = append(settings, *allowMult)
		}
	}

	before := n.props.Set()
	delta := before.ChooseDefaultAllowMult(settings, len(settings) == len(peers))
	if delta == nil {
		return
	}
	if err := n.props.Merge(delta); err != nil {
		n.log.Warn("could not save the cluster's default of allow_mult", "err", err)
		return
	}

	if after := n.props.Set().DefaultAllowMult(); after != before.DefaultAllowMult() {
		n.log.Warn("the cluster's default of allow_mult has changed, because of the members' --default-allow-mult", "allow_mult", after)
	}
}

// warnOfOtherDefaultAllowMult logs a warning if the cluster does not use this node's setting.
func (n *Node) warnOfOtherDefaultAllowMult() {
	given := !n.cfg.NoDefaultSiblings
	if inCluster := n.props.Set().DefaultAllowMult(); inCluster != given {
		n.log.Warn("ignoring --default-allow-mult until all members have the same value", "given", given, "cluster", inCluster)
	}
}
