package status

import (
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// CheckQuorum returns an error if this node reaches so few members that a load balancer should
// prefer other nodes. It sends no messages, and never blocks.
//
// It relies on gossip and on the probes, which fail only if a member shows no sign of life. It
// ignores the circuit breakers, because an overload can open them on all nodes at once.
func (m *Monitor) CheckQuorum() error {
	view := m.cfg.View()
	if view == nil || view.Self < 0 {
		return quorum.ErrNotReady
	}

	isReachable := func(member int) bool {
		return view.Alive[member] && !m.prober.isUnresponsive(view.UUID(member))
	}
	return checkQuorum(view.Ring.Members(), view.Ring.Replication(), view.Self, isReachable)
}

// checkQuorum is the rule of [Monitor.CheckQuorum] for the member with the index self. It counts the
// members that can vote in that member's requests, as owners or as fallback nodes. During a
// membership change, it keeps to the members and zones from before the change.
func checkQuorum(members []ring.Member, replication ring.Replication, self int, isReachable func(member int) bool) error {
	zone := members[self].Zone

	voters, reached := 0, 0
	for i, member := range members {
		isInScope := !replication.PerZone || member.Zone == zone
		if !isInScope || !cluster.CountsForMajority(member) {
			continue
		}

		voters++
		if i == self || isReachable(i) {
			reached++
		}
	}

	needed := votersNeeded(replication.N, voters)
	if reached >= needed {
		return nil
	}

	scope := "the cluster"
	if replication.PerZone {
		scope = "zone " + zone
	}
	return fmt.Errorf("this node cannot reach a quorum: %d of the %d members of %s can vote in its requests, and it needs %d; "+
		`run "cartwheel status" on another node, and check the network`, reached, voters, scope, needed)
}

// votersNeeded returns how many of the voters a node must reach if each key has n replicas.
func votersNeeded(n, voters int) int {
	// With N=1, an isolated node is a quorum by itself, but cannot read the other members' keys.
	sloppyQuorum := max(n/2+1, 2)

	// Half of the voters always suffice, because the other side of a partition cannot have more.
	half := (voters + 1) / 2

	return min(sloppyQuorum, half)
}
