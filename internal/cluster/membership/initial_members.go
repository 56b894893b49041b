package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/cluster"
)

// chooseInitialMembers returns the members that the node self should propose for the initial ring,
// or nil and the reason why it should not propose now. A node proposes only if it has found the
// expected number of nodes and has the lowest UUID among them.
//
// Nodes that know the same candidates therefore agree on the proposer without an election. For
// example, of six nodes with --expect 3, the node with the lowest UUID proposes itself and the next
// two.
func chooseInitialMembers(self string, contacts map[string]nodeInfo) (members []cluster.Node, reason string) {
	expect, nPerZone := contacts[self].Expect, contacts[self].NPerZone
	if expect == 1 {
		contacts = map[string]nodeInfo{self: contacts[self]} // Any other node will join this ring later.
	}
	all := slices.SortedFunc(maps.Values(contacts), func(a, b nodeInfo) int { return cmp.Compare(a.Self.UUID, b.Self.UUID) })
	// These mistakes need an operator. Leaving the node out of the ring would hide them.
	named := map[string]string{} // peer address by name
	for _, g := range all {
		if g.Expect != expect {
			return nil, fmt.Sprintf("node %s at %s was started with --expect %d, but this node was started with --expect %d",
				g.Self.Name, g.Self.Peer, g.Expect, expect)
		}
		if g.NPerZone != nPerZone {
			return nil, fmt.Sprintf("node %s at %s was started %s, but this node was started %s; %s",
				g.Self.Name, g.Self.Peer, describeNPerZone(g.NPerZone), describeNPerZone(nPerZone), sameNPerZoneAdvice)
		}
		if nPerZone > 0 && g.Self.Zone == "" {
			return nil, fmt.Sprintf("node %s at %s has no zone, which --n-per-zone requires; start that node with --zone", g.Self.Name, g.Self.Peer)
		}
		if other, taken := named[g.Self.Name]; taken {
			return nil, fmt.Sprintf("two nodes are named %s, at %s and %s; give each node a unique --name", g.Self.Name, other, g.Self.Peer)
		}
		named[g.Self.Name] = g.Self.Peer
	}
	if len(all) < expect {
		return nil, fmt.Sprintf("found %d of %d expected nodes", len(all), expect)
	}
	if reason := checkZoneSizes(all[:expect], nPerZone); reason != "" {
		return nil, reason
	}
	if all[0].Self.UUID != self {
		return nil, fmt.Sprintf("waiting for node %s, which has the lowest uuid, to propose the initial ring", all[0].Self.Name)
	}
	for _, g := range all[:expect] {
		members = append(members, g.Self)
	}
	return members, ""
}

const sameNPerZoneAdvice = "give all nodes the same --n-per-zone, and upgrade any node whose release lacks that setting"

// describeNPerZone completes the words "was started".
func describeNPerZone(n int) string {
	if n == 0 {
		return "without --n-per-zone"
	}
	return fmt.Sprintf("with --n-per-zone %d", n)
}

// checkZoneSizes returns a wait reason if a zone has fewer than nPerZone founders, and otherwise "". The reason names the
// smallest zone, which is the most likely one to be misspelt.
func checkZoneSizes(founders []nodeInfo, nPerZone int) string {
	sizes := map[string]int{}
	for _, g := range founders {
		sizes[g.Self.Zone]++
	}
	node := slices.MinFunc(founders, func(a, b nodeInfo) int { return sizes[a.Self.Zone] - sizes[b.Self.Zone] }).Self
	if sizes[node.Zone] >= nPerZone {
		return ""
	}
	return fmt.Sprintf("the zone %q of node %s would have only %s for --n-per-zone %d; check each node's --zone, "+
		"and set --expect to the number of nodes in all zones", node.Zone, node.Name, humanize.Plural(sizes[node.Zone], "member"), nPerZone)
}
