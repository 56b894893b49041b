package sim

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"cartwheel/client"
)

// pairScenarios lists the scenarios of a pair history.
var pairScenarios = []scenario[pairs]{
	{"growth", 10, 1, 1, (*pairs).grow},
	{"bucket drop", 2, 1, pairMachines, func(p *pairs) { p.runClientsDuring(p.disturb, p.dropBuckets) }},
	{"restore", 2, 1, pairMachines, (*pairs).restore},
	{"restore into a new cluster", 1, 1, pairMachines, (*pairs).restoreElsewhere},
	{"full disks", 2, 1, pairMachines, func(p *pairs) { p.runClientsDuring(p.disturb, p.fillDisks) }},
	{"lost store", 3, 3, pairMachines, func(p *pairs) { p.loseStore(); p.runClientsDuring(p.disturb) }},
}

func (p *pairs) runRandomScenario() {
	members := len(p.operator.c.activeMachines())
	suitable := slices.DeleteFunc(slices.Clone(pairScenarios), func(s scenario[pairs]) bool { return members < s.minSize || members > s.maxSize })
	s := pickByWeight(p.rng, suitable, func(s scenario[pairs]) int { return s.weight })
	p.operator.log("== scenario %q, with %d members", s.name, members)
	p.operator.out.Faults[s.name]++
	s.run(p)
}

// under runs an operator's action, and gives the clients two more seconds to run into its effects. Their
// operations during that time count as having met the condition.
func (p *pairs) under(condition string, action func()) {
	p.record(func() { p.condition = condition })
	action()
	time.Sleep(2 * time.Second)
	p.record(func() { p.condition = "" })
}

// disturb isolates or crashes a member for a few seconds, so that the replicas differ when the next action starts.
func (p *pairs) disturb() {
	r := p.operator
	victim, crashes := p.rng.IntN(len(r.c.activeMachines())), p.rng.IntN(4) == 0
	time.Sleep(time.Second)
	if r.log("disturb %s (power cut: %v)", r.c.machines[victim].name, crashes); crashes {
		r.crashMember(victim)
		defer r.c.startNode(victim)
	} else {
		r.c.isolateMachines(victim)
		defer r.c.net.HealAll()
	}
	time.Sleep(time.Duration(2+p.rng.IntN(4)) * time.Second)
}

// grow adds two or three members to a single node, together or one after the other.
func (p *pairs) grow() {
	c := p.operator.c
	p.runClientsDuring(p.disturb)
	p.runClientsDuring(func() {
		p.under(withGrowth, func() {
			for _, i := range p.operator.freeMachines()[:2+p.rng.IntN(2)] {
				if c.joinNode(i, ""); p.rng.IntN(2) == 0 {
					c.finishMembershipChanges()
				}
			}
			c.finishMembershipChanges()
		})
	})
}

// dropBuckets drops all three buckets.
func (p *pairs) dropBuckets() {
	p.under(withDrop, func() {
		for _, bucket := range []client.Bucket{lockBucket, documentBucket, setBucket} {
			p.operator.c.retry("the drop of "+bucket.Name, func() error {
				start := time.Now()
				dropped, err := p.admin.DropBucket(p.t.Context(), bucket, client.DropOptions{})
				d := bucketDrop{span{start, time.Now()}, bucket.Name, cmp.Or(dropped.Before, time.Now())}
				p.operator.log("drop of %v from %v: %+v, error %v", bucket, d.span, dropped, err)
				p.record(func() { p.history.drops = append(p.history.drops, d) })
				if errors.Is(err, client.ErrDropPartial) {
					return nil // A fault may last until the drop has ended.
				}
				return err
			})
		}
	})
}

// restore restores a backup that is a few seconds old while the clients run, sometimes to undo a drop.
func (p *pairs) restore() {
	p.runClientsDuring(func() {
		time.Sleep(2 * time.Second)
		dir, revive := p.operator.mustBackUp(), p.rng.IntN(2) == 0
		if p.disturb(); p.rng.IntN(2) == 0 {
			p.dropBuckets()
		}
		p.under(withRestore, func() {
			start := time.Now()
			if p.operator.restoreBackup(dir, revive); revive {
				p.record(func() { p.history.revivals = append(p.history.revivals, span{start, time.Now()}) })
			}
		})
	})
}

// restoreElsewhere replaces the cluster with a new one that starts from a backup. Only the lock is used
// between the backup and the restore, so the new cluster must have every element.
func (p *pairs) restoreElsewhere() {
	r, dir := p.operator, p.operator.mustBackUp()
	if len(r.c.activeMachines()) > 1 {
		p.loseStore() // The fencing tokens then leap far beyond those in the backup.
	}
	p.runSteps(p.lockSteps(), p.fillDisks, p.disturb) // Each failed attempt to lock uses up a Paxos round.
	r.c.stopAllNodes()
	r.c = newCluster(p.t, r.c.plan, p.rng, r.c.log)
	r.restoreBackup(dir, false)
	p.connect()
	p.runClientsDuring(func() { p.under(withRestore, func() {}) })
}

// fillDisks puts some or all members into read-only mode for a few seconds.
func (p *pairs) fillDisks() {
	c := p.operator.c
	c.waitFor("all nodes to be up", c.allMembersUp)
	members := p.rng.Perm(len(c.activeMachines()))
	victims := members[:1+p.rng.IntN(len(members))]
	p.operator.log("the disks of machines %v are full", victims)
	for _, i := range victims {
		c.machines[i].disk.limitSpace(c.reserveBytes(i) - 4096)
		defer c.machines[i].disk.restoreSpace()
	}
	time.Sleep(time.Second) // a node checks its free space once a second
	p.under(withFullDisk, func() { time.Sleep(3 * time.Second) })
}

// loseStore deletes the store and the change log of the first member, which is the only member that can have
// been alone. The cluster has converged, so no write is lost.
func (p *pairs) loseStore() {
	c := p.operator.c
	c.stopNode(0)
	if err := wipeObjects(c.machines[0].dir); err != nil {
		p.t.Errorf("wipe %s: %v", c.machines[0].name, err)
	}
	p.hasLostLog = true
	c.startNode(0)
}
