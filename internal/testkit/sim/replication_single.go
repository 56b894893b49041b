package sim

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"cartwheel/ring"
)

// This file has the replication histories with n_val=1.

const (
	// singleType has n_val=1. Its keys are never rewritten, so a new owner can get them only from other members.
	singleType     = "single"
	singleKeyCount = 16
)

func singleKeyPath(i int) string { return fmt.Sprint("/types/", singleType, "/buckets/b/keys/", i) }

// useSingleReplicas gives some replication plans n_val=1. Only the operator may destroy a disk in such a history, and only
// while N per zone gives the keys further replicas.
func (p *plan) useSingleReplicas(rng *rand.Rand) {
	switch roll := rng.IntN(5); {
	case roll == 0:
		p.scenario, p.nodes, p.spare, p.newBuckets = scenarioReturn, 4+rng.IntN(2), 1, false
		p.zones, p.zoneDelay = 2, time.Duration(2+rng.IntN(19))*time.Millisecond
		p.nval, p.allowDataLoss = 1, false
	case roll < 3 && !p.allowDataLoss && p.scenario != scenarioSix:
		p.nval = 1
	}
}

// returnSteps switches to N per zone and back. With five nodes, a member also leaves in the second step.
func (p plan) returnSteps(rng *rand.Rand) []replicationStep {
	back := replicationStep{to: ring.Replication{N: ring.DefaultN}, killIn: []ring.Stage{ring.StageCopying, ring.StageSwitching}[rng.IntN(2)]}
	if p.nodes == 5 {
		back.leave = []int{4}
	}
	return []replicationStep{{to: ring.Replication{N: 2, PerZone: true}}, back}
}

// writeSingleKeys creates the keys of singleKeyPath, and returns false if it has failed the test.
func (c *Cluster) writeSingleKeys() bool {
	ok := c.createBucketType(singleType, `{"props":{"n_val":1,"allow_mult":false}}`)
	for i := 0; ok && i < singleKeyCount; i++ {
		ok = c.waitFor("a write to "+singleKeyPath(i), func() bool {
			status, _ := c.sendRequest(0, http.MethodPut, singleKeyPath(i)+"?pw=all", "1")
			return status == http.StatusNoContent
		})
	}
	return ok
}

// killDuringChange kills a member for good, and checks the keys with n_val=1 until a new node has replaced that member.
func (x replicationOperator) killDuringChange() {
	x.plan.allowDataLoss = true
	hasKilled := x.killPermanently()
	x.plan.allowDataLoss = false
	x.stats.countIf(hasKilled, eventSingleDeath)
	for limit := time.Now().Add(waitTimeout); hasKilled && time.Now().Before(limit); {
		if time.Sleep(500 * time.Millisecond); !x.checkSingleKeys() || x.c.checkRingSettled() == "" {
			return
		}
	}
}

// checkSingleKeys reports whether all keys of singleKeyPath have survived. No removal was forced, so each key must have a live
// owner. Otherwise its next owner would serve reads without it, for a time that is too short to observe with so little data.
func (x replicationOperator) checkSingleKeys() bool {
	r, members := x.c.observeRings(), x.c.stableMembers()
	for i := range singleKeyCount {
		if key := (ring.Key{Type: singleType, Bucket: "b", Key: fmt.Sprint(i)}); len(r.Holders(r.Partition(key.Name()), 1)) == 0 {
			x.c.t.Errorf("ring %d (members %s) leaves %s without a live owner", r.Version(), describeMembers(r), singleKeyPath(i))
			return false
		}
		via := members[x.rng.IntN(len(members))]
		status, _ := x.c.sendRequest(via, http.MethodGet, singleKeyPath(i)+"?consistency=quorum&timeout=100", "")
		if x.stats.countIf(status == http.StatusOK, eventSingleRead); status == http.StatusNotFound {
			x.c.t.Errorf("a strict read through %s has missed %s", x.c.machines[via].name, singleKeyPath(i))
			return false
		}
	}
	return true
}
