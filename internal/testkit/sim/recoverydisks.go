package sim

import (
	"net/http"
	"regexp"
	"strconv"
	"time"
)

// fullDisks puts some or all members into read-only mode. The operator does one thing while the disks are
// full, and then enlarges them. No member is restarted for that, and nothing may be lost.
func (r *recovery) fullDisks() {
	victims := r.someMembers([]int{1, 2, recoveryMachines}[r.rng.IntN(3)])
	for _, i := range victims {
		r.c.machines[i].disk.fill(r.c.reserveBytes(i) - 4096)
	}
	defer func() {
		for _, i := range victims {
			r.c.machines[i].disk.enlarge()
		}
	}()
	time.Sleep(2 * time.Second) // a node checks its free space once a second
	action := r.rng.IntN(5)
	r.log("the disks of machines %v are full, action %d", victims, action)
	switch free := r.freeMachines(); {
	case action == 0:
		r.dropSomeBucket()
	case action == 1 && len(free) > 0:
		r.during(func() { r.c.join(free[0], ""); time.Sleep(15 * time.Second) })
	case action == 2:
		r.work(2 * time.Second)
		r.kill(victims[0])
		r.c.start(victims[0])
	case action == 3:
		r.work(2 * time.Second)
		r.mustBackUp()
	}
	// Clients delete keys whose hints cannot be delivered, and the members reap what they can.
	r.work(8 * time.Second)
}

var reserveMetric = regexp.MustCompile(`(?m)^cartwheel_storage_floor_bytes (\S+)`)

// reserveBytes returns the free-space reserve of a running node.
func (c *Cluster) reserveBytes(i int) int64 {
	status, text := c.request(i, http.MethodGet, "/metrics", "")
	match := reserveMetric.FindStringSubmatch(text)
	if match == nil {
		c.t.Errorf("the metrics of %s have no reserve: status %d", c.machines[i].name, status)
		return 0
	}
	bytes, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		c.t.Error(err)
	}
	return int64(bytes)
}
