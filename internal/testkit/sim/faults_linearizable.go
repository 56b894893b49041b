package sim

import (
	"time"

	"cartwheel/ring"
)

// registerFaults is the table of additional faults for the workload Linearizable. Each fault leaves
// two groups of nodes that could both take themselves for a majority, which random faults rarely do.
var registerFaults = []fault{
	{"data loss with a stale owner", 1, (*nemesis).loseDataWithStaleOwner, scopeDisk},
	{"partition between two rings", 1, (*nemesis).partitionBetweenRings, scopeNetwork},
}

// separate heals all links, and then cuts the given machines off from the others.
func (x *nemesis) separate(machines ...int) {
	x.healLinks()
	x.log("cut %v off from the other machines", x.hostsOf(machines))
	x.c.isolateMachines(machines...)
}

// loseDataWithStaleOwner lets one member miss writes, and deletes the store of another member. It
// then leaves these two alone together for a few seconds.
func (x *nemesis) loseDataWithStaleOwner() bool {
	if x.hasLongPartition() {
		return false
	}
	i, ok := x.claimVictim()
	if !ok {
		return false
	}
	defer x.releaseMachine(i)
	others := x.otherMachines(i)
	stale := others[x.rng.IntN(len(others))]
	x.separate(stale)
	time.Sleep(2*time.Second + x.randomDuration(2))
	x.c.stopNode(i)
	x.destroyData(i, true, false, x.rng)
	x.separate(stale, i)
	x.c.startNode(i)
	time.Sleep(2*time.Second + x.randomDuration(3))
	x.c.registers.readAllVia(stale) // The clients may have stopped by now.
	x.healLinks()
	return true
}

// partitionBetweenRings starts a membership change, and partitions the network as soon as one node
// has switched to the new placement. The nodes on the other side usually keep the previous ring.
func (x *nemesis) partitionBetweenRings() bool {
	if x.plan.spare == 0 || x.hasLongPartition() {
		return false
	}
	if x.healLinks(); !x.joinTwo() && !x.joinOne() && !x.requestLeave() {
		return false
	}
	for limit := time.Now().Add(8 * time.Second); time.Now().Before(limit); time.Sleep(200 * time.Microsecond) {
		for i := range x.c.machines {
			if r := x.c.ringOf(i); r == nil || r.Stage() != ring.StageSwitching {
				continue
			}
			others := x.otherMachines(i)
			x.rng.Shuffle(len(others), func(a, b int) { others[a], others[b] = others[b], others[a] })
			x.separate(append(others[:len(others)/2], i)...)
			time.Sleep(2*time.Second + x.randomDuration(3))
			x.healLinks()
			return true
		}
	}
	return false
}
