package status

import (
	"strings"

	"cartwheel/gossip"
)

// A node gossips one of these values to announce its --default-allow-mult, which decides whether
// buckets that do not set allow_mult keep siblings. If two nodes differ, one of them discards siblings
// that the other has promised to keep.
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

// decodeAllowMult returns the --default-allow-mult that a member has announced, or nil if the member's
// version does not announce it.
func decodeAllowMult(p gossip.Peer) *bool {
	if p.Settings != settingsKeepSiblings && p.Settings != settingsLastWriteWins {
		return nil
	}
	return new(p.Settings == settingsKeepSiblings)
}

// CheckSettings logs a warning if members that are up use a different --default-allow-mult than this
// node. It warns again only when the list of those members changes. Calls must not overlap.
func (m *Monitor) CheckSettings(peers []gossip.Peer) {
	var mismatched []string
	for _, p := range peers {
		if allowMult := decodeAllowMult(p); p.Alive && allowMult != nil && *allowMult != m.cfg.DefaultAllowMult {
			mismatched = append(mismatched, p.Name)
		}
	}
	names := strings.Join(mismatched, ", ")
	if names != "" && names != m.mismatched {
		m.cfg.Logger.Warn("other members use a different --default-allow-mult, so the members where it is false discard siblings that the others keep; "+
			"use the same value on all members",
			"here", m.cfg.DefaultAllowMult, "others", names)
	}
	m.mismatched = names
}
