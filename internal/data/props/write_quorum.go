package props

// SmallestWriteQuorum returns the fewest nodes that can acknowledge a put or a delete without quorums
// of its own, and how many of these nodes must be owners. replicas is the number of owners that
// count, in the cluster or in one zone.
func (p Properties) SmallestWriteQuorum(replicas int) (nodes, owners int) {
	resolve := func(q Quorum) int {
		switch q {
		case Majority, EachMajority, LocalMajority:
			return replicas/2 + 1
		case All:
			return replicas
		}
		return min(int(q), replicas)
	}
	copies := func(w Quorum) int { return max(resolve(w), resolve(p.EffectiveDW(w))) }

	owners = resolve(p.PW)
	nodes = max(1, min(copies(p.W), copies(p.EffectiveRW())), resolve(p.NodeConfirms), owners)
	if !p.SloppyQuorum {
		owners = nodes
	}
	return nodes, owners
}
