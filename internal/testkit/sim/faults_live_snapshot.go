package sim

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/repair/dataloss"
)

// These seeds select neither a recovery, pair, zone nor replication history.
const (
	snapshotSeedStep   = 15
	snapshotSeedOffset = 7
)

func isSnapshotSeed(seed uint64) bool {
	return seed >= firstReapingSeed && seed%snapshotSeedStep == snapshotSeedOffset
}

// addLiveSnapshot adapts the plan to restoreLiveSnapshot, which needs a witness and a third owner.
func (p *plan) addLiveSnapshot() {
	p.liveSnapshot, p.noRestarts = true, false
	p.nodes, p.nval = max(p.nodes, 3), max(p.nval, 3)
	p.rounds, p.roundDuration, p.longPartition = 1, 30*time.Second, 0
}

// restoreLiveSnapshot takes a snapshot of a running node, lets another member miss the following writes, and restores the
// snapshot. The restored node reaches its witnesses only while it starts, and is then alone with that stale member. The keys
// must stay linearizable. This must be the first fault of the history, and is its only loss of synced data.
func (x *nemesis) restoreLiveSnapshot() {
	c, order := x.c, x.rng.Perm(x.plan.nodes)
	i, stale, witnesses := order[0], order[1], order[2:]
	m, snapshot := c.machines[i], filepath.Join(c.dataRoot, "live-snapshot")
	x.dataLost = true
	time.Sleep(time.Second + x.randomDuration(4))
	x.separate(stale)
	x.log("take a snapshot of %s while it runs", m.host)
	if err := copyAfterPowerCut(m.dir, snapshot, x.rng.Uint64()); err != nil {
		c.t.Errorf("take a snapshot of %s: %v", m.name, err)
		return
	}
	time.Sleep(2*time.Second + x.randomDuration(4))
	x.takeDown(i, x.rng.IntN(2) == 0, x.rng)
	x.h.recordLoss(loss{})
	if err := c.replaceDir(m, snapshot, true); err != nil {
		c.t.Errorf("restore the snapshot of %s: %v", m.name, err)
	}
	x.countFault("live snapshot")
	start := func(j int) {
		c.startNode(j)
		c.waitFor(c.machines[j].name+" to start", func() bool { return c.ringOf(j) != nil })
	}
	if x.rng.IntN(3) == 0 {
		x.log("restart the witnesses")
		for _, j := range witnesses {
			c.stopNode(j)
			start(j)
		}
	}
	x.log("start %s from its snapshot", m.host)
	x.h.recordStaleStore()
	start(i)
	x.separate(stale, i)
	if x.rng.IntN(3) == 0 {
		x.log("restart %s during its recovery", m.host)
		x.takeDown(i, true, x.rng)
		start(i)
	}
	time.Sleep(2*time.Second + x.randomDuration(2))
	c.registers.readAllVia(stale)
	x.healLinks()
}

// isStaleVotes reports whether an incident comes from dataloss.Tracker.ReportStaleVotes.
func isStaleVotes(i dataloss.Incident) bool { return i.Cause == dataloss.RolledBack && !i.Scope.All }

// checkRollbackAlarms fails the test if a witness has raised an alarm although no snapshot was restored, or if a node has
// detected its rollback late although its witnesses were reachable.
func (c *Cluster) checkRollbackAlarms(log string, faults map[string]int) {
	if faults["old snapshot"] > 0 {
		return
	}
	if !c.plan.liveSnapshot && strings.Contains(log, "has seen commits of this node") {
		c.t.Error("a node has mistaken a crash for a restored snapshot")
	}
	for i, m := range c.machines {
		if n, _ := c.runningNode(i); n != nil && slices.ContainsFunc(n.DataLoss(), isStaleVotes) {
			c.t.Errorf("%s reports votes from an old copy: %v", m.name, n.DataLoss())
		}
	}
}
