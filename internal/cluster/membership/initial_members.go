package membership

import (
	"cmp"
	"fmt"
	"slices"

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
	expect := contacts[self].Expect
	if expect == 1 {
		return []cluster.Node{contacts[self].Self}, "" // Any other node will join this ring later.
	}
	all := make([]nodeInfo, 0, len(contacts))
	for _, g := range contacts {
		all = append(all, g)
	}
	slices.SortFunc(all, func(a, b nodeInfo) int { return cmp.Compare(a.Self.UUID, b.Self.UUID) })
	// These mistakes need an operator. Leaving the node out of the ring would hide them.
	named := map[string]string{} // peer address by name
	for _, g := range all {
		if g.Expect != expect {
			return nil, fmt.Sprintf("node %s at %s was started with --expect %d, but this node was started with --expect %d",
				g.Self.Name, g.Self.Peer, g.Expect, expect)
		}
		if other, taken := named[g.Self.Name]; taken {
			return nil, fmt.Sprintf("two nodes are named %s, at %s and %s; give each node a unique --name", g.Self.Name, other, g.Self.Peer)
		}
		named[g.Self.Name] = g.Self.Peer
	}
	switch {
	case len(all) < expect:
		return nil, fmt.Sprintf("found %d of %d expected nodes", len(all), expect)
	case all[0].Self.UUID != self:
		return nil, fmt.Sprintf("waiting for node %s, which has the lowest uuid, to propose the initial ring", all[0].Self.Name)
	}
	for _, g := range all[:expect] {
		members = append(members, g.Self)
	}
	return members, ""
}
