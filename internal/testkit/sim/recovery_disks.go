package sim

import (
	"time"

	"cartwheel/internal/nodeparts"
)

// fillDisks is the scenario in which some or all members run out of space and switch to read-only
// mode. The operator performs one random action and then enlarges the disks. The members must
// recover without a restart, and no data may be lost.
func (r *recovery) fillDisks() {
	victims := r.randomMembers([]int{1, 2, recoveryMachines}[r.rng.IntN(3)])
	for _, i := range victims {
		r.c.machines[i].disk.limitSpace(r.c.reserveBytes(i) - 4096)
		defer r.c.machines[i].disk.restoreSpace()
	}
	time.Sleep(2 * time.Second) // a node checks its free space once a second
	action := r.rng.IntN(5)
	r.log("the disks of machines %v are full, action %d", victims, action)
	switch free := r.freeMachines(); {
	case action == 0:
		r.dropSomeBucket()
	case action == 1 && len(free) > 0:
		r.runClientsDuring(func() { r.c.joinNode(free[0], ""); time.Sleep(15 * time.Second) })
	case action == 2:
		r.runClientsFor(2 * time.Second)
		r.crashMember(victims[0])
		r.c.startNode(victims[0])
	case action == 3:
		r.runClientsFor(2 * time.Second)
		r.mustBackUp()
	}
	// During this time, clients delete keys whose hints cannot be delivered, and the members reap
	// whatever they can.
	r.runClientsFor(8 * time.Second)
}

// reserveBytes returns the free-space reserve of a running node. It does not request /metrics,
// whose statistics of Go's runtime differ in each run.
func (c *Cluster) reserveBytes(i int) int64 {
	n, _ := c.runningNode(i)
	if n == nil {
		c.t.Errorf("cannot read the free-space reserve of %s, which is down", c.machines[i].name)
		return 0
	}
	return nodeparts.Of(n).Store.Stats().FloorBytes
}
