package status

import "cartwheel/gossip"

// A node gossips one of these values to announce its --default-allow-mult, from which the members
// choose the cluster's default.
const (
	settingsKeepSiblings  = "s"
	settingsLastWriteWins = "l"
)

// GossipSettings returns the encoded settings that this node announces to the other members.
func (m *Monitor) GossipSettings() string {
	if m.cfg.DefaultAllowMult {
		return settingsKeepSiblings
	}
	return settingsLastWriteWins
}

// DecodeAllowMult returns the --default-allow-mult that a member has announced, or nil if the member's
// version does not announce it.
func DecodeAllowMult(p gossip.Peer) *bool {
	if p.Settings != settingsKeepSiblings && p.Settings != settingsLastWriteWins {
		return nil
	}
	return new(p.Settings == settingsKeepSiblings)
}
