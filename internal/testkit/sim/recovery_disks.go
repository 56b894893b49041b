package sim

import (
	"net/http"
	"regexp"
	"strconv"
	"time"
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

var reserveMetric = regexp.MustCompile(`(?m)^cartwheel_storage_floor_bytes (\S+)`)

// reserveBytes returns the free-space reserve of a running node.
func (c *Cluster) reserveBytes(i int) int64 {
	status, text := c.sendRequest(i, http.MethodGet, "/metrics", "")
	match := reserveMetric.FindStringSubmatch(text)
	if match == nil {
		c.t.Errorf("the metrics of %s lack the free-space reserve: status %d", c.machines[i].name, status)
		return 0
	}
	bytes, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		c.t.Error(err)
	}
	return int64(bytes)
}
