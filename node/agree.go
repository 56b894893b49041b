package node

import (
	"strings"

	"cartwheel/gossip"
)

// What a node tells the others of its --default-allow-mult. The flag decides whether buckets that do not set allow_mult
// keep siblings. If two nodes differ, one of them drops siblings that the other has promised to keep.
const (
	keepsSiblings = "s"
	keepsLast     = "l"
)

// said returns what this node tells the others of its flag.
func (c Config) said() string {
	if c.NoDefaultSiblings {
		return keepsLast
	}
	return keepsSiblings
}

// defaultAllowMult returns the flag of a member. It is nil if the member has an earlier version, which does not tell it.
func defaultAllowMult(p gossip.Peer) *bool {
	if p.Settings != keepsSiblings && p.Settings != keepsLast {
		return nil
	}
	keeps := p.Settings == keepsSiblings
	return &keeps
}

// compareSettings warns of members whose flag differs from this node's. It warns again when other members differ. Only
// the goroutine that calls membersChanged may call it.
func (n *Node) compareSettings(peers []gossip.Peer) {
	var others []string
	for _, p := range peers {
		if keeps := defaultAllowMult(p); p.Alive && keeps != nil && *keeps == n.cfg.NoDefaultSiblings {
			others = append(others, p.Name)
		}
	}
	names := strings.Join(others, ", ")
	if names != "" && names != n.disagreeing {
		n.log.Warn("other members use a different --default-allow-mult, so the members where it is false discard siblings that the others keep; "+
			"use the same value on all members",
			"here", !n.cfg.NoDefaultSiblings, "others", names)
	}
	n.disagreeing = names
}
