package membership

import (
	"cmp"
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
)

// lineup decides whom the node self may propose a first ring with: the expected number of
// candidates, itself the lowest uuid of all that it hears. nil: not now, and why.
//
// All nodes that hear the same others agree who proposes, without a word about it. Of six nodes with
// --expect 3 the one with the lowest uuid proposes itself and the next two.
func lineup(self string, heard map[string]greeting) (members []cluster.Node, why string) {
	expect := heard[self].Expect
	if expect == 1 {
		return []cluster.Node{heard[self].Self}, "" // whoever else is there wants to join this ring
	}
	all := make([]greeting, 0, len(heard))
	for _, g := range heard {
		all = append(all, g)
	}
	slices.SortFunc(all, func(a, b greeting) int { return cmp.Compare(a.Self.UUID, b.Self.UUID) })
	// Each of these faults needs the operator. A ring that leaves a node out because of one would
	// hide it.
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
