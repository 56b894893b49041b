package sim

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// This file has the faults of machines and disks.

// crashRandomNode cuts the power of a random machine, and restarts its node later.
func (x *nemesis) crashRandomNode() bool { return x.bounceNode(x.rng.IntN(len(x.c.machines)), true) }

// restartRandomNode stops a random node gracefully, and restarts it later.
func (x *nemesis) restartRandomNode() bool { return x.bounceNode(x.rng.IntN(len(x.c.machines)), false) }

// crashAllNodes cuts the power of all machines, and restarts their nodes later.
func (x *nemesis) crashAllNodes() bool { return x.bounceAll(true) }

// restartAllNodes stops all nodes gracefully, and restarts them later.
func (x *nemesis) restartAllNodes() bool { return x.bounceAll(false) }

// bounceAll takes all nodes down and restarts them later, by calling bounceNode for every machine.
// It reports whether any node was taken down.
func (x *nemesis) bounceAll(powerLoss bool) (bounced bool) {
	for i := range x.c.machines {
		bounced = x.bounceNode(i, powerLoss) || bounced
	}
	return bounced
}

// bounceNode takes the node of machine i down in the background, by a power cut if powerLoss is set
// and otherwise gracefully, and restarts it within eight seconds. It returns false if the node is
// already down or claimed by another fault.
func (x *nemesis) bounceNode(i int, powerLoss bool) bool {
	return x.claimRunning(i) && x.bounceClaimed(i, powerLoss, x.randomDuration(8))
}

// bounceClaimed is like bounceNode, for a machine that the caller has claimed and with a given
// downtime. It releases the claim after the restart, and always returns true.
func (x *nemesis) bounceClaimed(i int, powerLoss bool, downtime time.Duration) bool {
	rng := x.forkRNG()
	x.log("%s goes down for %v (power cut: %v)", x.c.machines[i].host, downtime, powerLoss)
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		x.takeDown(i, powerLoss, rng)
		time.Sleep(downtime)
		x.c.startNode(i)
	})
	return true
}

// takeDown crashes the node of machine i if powerLoss is set, and otherwise stops it gracefully.
func (x *nemesis) takeDown(i int, powerLoss bool, rng *rand.Rand) {
	if powerLoss {
		x.c.crashNode(x.h, i, false, rng)
	} else {
		x.c.stopNode(i)
	}
}

// hangDisk delays one commit of a random node beyond commitTimeout, which switches its store to
// read-only mode. It restarts the node a few seconds later, although the store has usually resumed.
func (x *nemesis) hangDisk() bool {
	i := x.rng.IntN(len(x.c.machines))
	if !x.claimRunning(i) {
		return false
	}
	m, duration, rest := x.c.machines[i], commitTimeout+time.Second+x.randomDuration(3), x.randomDuration(6)
	x.log("the disk of %s hangs for %v", m.host, duration)
	m.disk.hangFor(duration)
	x.restartAfterDiskFault(i, duration+rest, func() { m.disk.hangFor(0) })
	return true
}

// failDisk makes one commit of a random node fail, before or after the data is stored, or fills the
// node's disk. The store then refuses writes. A few seconds later, failDisk repairs the disk and
// restarts the node.
func (x *nemesis) failDisk() bool {
	i := x.rng.IntN(len(x.c.machines))
	if !x.claimRunning(i) {
		return false
	}
	m, duration, how := x.c.machines[i], time.Second+x.randomDuration(7), commitFailure(x.rng.IntN(3))
	symptoms := [...]string{noFailure: "is full", writeFailure: "fails a write", syncFailure: "fails a sync"}
	x.log("the disk of %s %s; restart in %v", m.host, symptoms[how], duration)
	switch {
	case how != noFailure: // Here noFailure selects a full disk.
		m.disk.failNext(how)
	case storage.Patched():
		m.disk.limitSpace(0)
	default:
		// Keep the space to flush a memtable of 1 MiB, because the node may leave the cluster. Without that space, an
		// unpatched Badger stays open until the process exits, and all simulated nodes share one process.
		m.disk.limitSpace(2 << 20)
	}
	x.restartAfterDiskFault(i, duration, func() {
		m.disk.restoreSpace()
		m.disk.failNext(noFailure)
	})
	return true
}

// unplugRandomDisk unplugs the disk of a random running node. A few seconds later, it plugs the
// disk in again and restarts the node.
//
// It returns false except on Linux. Elsewhere, the node leaves its store open until the process exits,
// and all simulated nodes share one process.
func (x *nemesis) unplugRandomDisk() bool {
	i := x.rng.IntN(len(x.c.machines))
	if runtime.GOOS != "linux" || !x.claimRunning(i) {
		return false
	}
	m, duration := x.c.machines[i], time.Second+x.randomDuration(7)
	x.log("the disk of %s is unavailable for %v", m.host, duration)
	if err := unplugDisk(m.dir); err != nil {
		x.c.t.Errorf("unplug the disk of %s: %v", m.host, err)
	}
	x.restartAfterDiskFault(i, duration, func() {
		if err := replugDisk(m.dir); err != nil {
			x.c.t.Errorf("plug in the disk of %s: %v", m.host, err)
		}
	})
	return true
}

// restartAfterDiskFault calls repair in the background after the given time, and then restarts the node,
// whose store may be in read-only mode. It chooses at random between a power cut and a graceful stop.
// Finally, it releases the caller's claim on the machine.
func (x *nemesis) restartAfterDiskFault(i int, after time.Duration, repair func()) {
	rng := x.forkRNG()
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		time.Sleep(after)
		repair()
		x.takeDown(i, rng.IntN(2) == 0, rng)
		x.c.startNode(i)
	})
}

// loseData destroys durable data on a random node, either the whole store or one record, and
// restarts the node. It returns false if the plan allows no data loss or the chosen node is not
// available. It is attempted at most once per round, because two losses before convergence could
// destroy all replicas of a write.
//
// Sometimes all other nodes stay up until the node has recovered, and then quorum reads must remain
// correct throughout. Otherwise, the checker excuses stale reads and requires only a correct final
// state.
func (x *nemesis) loseData() bool {
	if !x.plan.allowDataLoss || x.dataLost {
		return false
	}
	x.dataLost = true
	// Exclude the long network partition, because loseDataWithOthersUp would wait for its end.
	if x.plan.spare == 0 && (x.plan.osDurabilityMask != 0 || x.rng.IntN(2) == 0) && !x.hasLongPartition() {
		return x.loseDataWithOthersUp()
	}
	i, all, rng, after := x.rng.IntN(len(x.c.machines)), x.rng.IntN(2) == 0, x.forkRNG(), x.randomDuration(5)
	// Exclude joining nodes, which would have to restart their join after losing their objects.
	if !slices.Contains(x.c.stableMembers(), i) || !x.claimRunning(i) {
		return false
	}
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		time.Sleep(after)
		// Stop gracefully, so that the records are flushed to tables, where flipBit can find them.
		x.c.stopNode(i)
		x.destroyData(i, all, false, rng)
		x.c.startNode(i)
	})
	return true
}

// loseDataWithOthersUp tests that a recovering node does not serve reads. It heals all faults,
// isolates one node so that it misses writes, makes a second node lose data, and then brings both
// back at once. A quorum of these two nodes would miss acknowledged writes, so it reads through
// both until no node is recovering. It returns false if it could not inject the fault, or if a wait
// timed out and failed the test.
func (x *nemesis) loseDataWithOthersUp() bool {
	p := x.rng.Perm(len(x.c.machines))
	i, stale := p[0], p[1]
	x.healEverything()
	if !x.c.waitFor("all nodes to be up and recovered", func() bool { return x.c.allMembersUp() && x.c.allRecovered() }) || !x.claimRunning(i) {
		return false
	}
	defer x.releaseMachine(i)
	hosts := x.hostsOf(p[1:])
	x.log("isolate %s, so that it misses writes", hosts[0])
	x.c.net.Partition(hosts[:1], append(hosts[1:], x.c.machines[i].host))
	time.Sleep(time.Second + x.randomDuration(4))
	if x.plan.durabilityOf(i) == storage.OS {
		x.log("cut the power of %s", x.c.machines[i].host)
		x.c.crashNode(x.h, i, true, x.forkRNG())
	} else {
		x.c.stopNode(i)
		x.destroyData(i, x.rng.IntN(2) == 0, true, x.forkRNG())
	}
	x.healLinks()
	x.c.startNode(i)
	return x.c.waitFor("all nodes to recover", func() bool {
		x.readAllKeysVia(i, stale)
		return x.c.allMembersUp() && x.c.allRecovered()
	})
}

// readAllKeysVia reads every client key with a majority of its owners, once through each of the
// given machines, and records the reads in the history.
func (x *nemesis) readAllKeysVia(machineIndices ...int) {
	if x.c.registers.readAllVia(machineIndices...); x.plan.workload == Linearizable {
		return
	}
	reader := &kvClient{c: x.c, h: x.h, name: "the nemesis", lastReads: map[ring.Key]readResult{}}
	o := quorum.Options{N: x.plan.nval, R: quorum.LevelQuorum, PR: quorum.LevelQuorum, NotFoundOK: true,
		Timeout: 2 * time.Second, Lossy: x.plan.lastWriteWins}
	if x.plan.isZoneHistory() {
		o.R = quorum.LevelLocalQuorum
	}
	for k := range keyCount {
		for _, i := range machineIndices {
			reader.readVia(i, clientKey(k), o)
		}
	}
}

// destroyData deletes the whole store of the stopped node i if all is set, and otherwise corrupts
// one record. It records the loss in the history, where othersUp says that all other nodes stay up
// until this node has recovered.
func (x *nemesis) destroyData(i int, all, othersUp bool, rng *rand.Rand) {
	m := x.c.machines[i]
	x.h.recordLoss(loss{othersUp: othersUp, noticed: true})
	x.log("%s loses data (whole store: %v, other nodes stay up: %v)", m.host, all, othersUp)
	if all {
		x.countFault("wiped store")
		if err := wipeObjects(m.dir); err != nil {
			x.c.t.Errorf("wipe %s: %v", m.host, err)
		}
		return
	}
	done, err := flipBit(m.dir, rng)
	if err != nil {
		x.c.t.Errorf("flip a bit of %s: %v", m.host, err)
	}
	if done {
		x.countFault("flipped bit")
	}
}
