package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/node"
)

// restoreOldSnapshot takes a snapshot of a random node's data directory, and restores it some
// seconds later without informing the node. It restores the whole directory, or only the metadata
// files, as docs/operate/disks.md advises. In a history with membership changes, it
// restores only the objects. In a reaping history, it sometimes runs the snapshot as a clone
// instead.
//
// The node loses everything that it stored after the snapshot. Like loseData, this fault therefore
// runs at most once per round, and the checker requires only a correct final state.
func (x *nemesis) restoreOldSnapshot() bool {
	changing := x.plan.spare > 0
	if !x.plan.allowDataLoss || x.dataLost || changing && !x.plan.reaps {
		return false
	}
	i := x.rng.IntN(len(x.c.machines))
	if changing && !slices.Contains(x.c.stableMembers(), i) || !x.claimRunning(i) {
		return false
	}
	x.dataLost = true
	m, rng, snapshotAge, downtime := x.c.machines[i], x.forkRNG(), time.Second+x.randomDuration(8), x.randomDuration(3)
	withObjects := rng.IntN(2) == 0
	if x.plan.reaps {
		withObjects, snapshotAge = true, snapshotAge+8*time.Second // allow for several rounds of reaping
	}
	// A node may notice too late that its whole directory is old, which exempts the linearizable keys. If
	// they are the only workload, most restores therefore replace only a part of the directory.
	onlyObjects := changing
	if x.plan.workload == Linearizable && !changing && withObjects && rng.IntN(8) > 0 {
		withObjects = rng.IntN(2) == 0
		onlyObjects = withObjects
	}
	x.log("take a snapshot of %s, to be restored in %v (with objects: %v)", m.host, snapshotAge, withObjects)
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		x.c.stopNode(i)
		backup, err := x.c.copyDataDir(m)
		if err != nil {
			x.c.t.Errorf("copy the directory of %s: %v", m.name, err)
		}
		x.c.startNode(i)
		time.Sleep(snapshotAge)
		if x.plan.reaps && withObjects && !onlyObjects && rng.IntN(3) == 0 {
			x.runClone(i, backup, rng)
			return
		}
		x.takeDown(i, rng.IntN(2) == 0, rng)
		x.h.recordLoss(loss{})
		// Keep the metadata files, because a member that forgets its Paxos votes may block
		// membership changes.
		if onlyObjects {
			err = replaceObjects(m.dir, backup)
		} else {
			if withObjects {
				x.c.registers.exempt(exemptOldDirectory)
			}
			err = x.c.replaceDir(m, backup, withObjects)
		}
		if err != nil {
			x.c.t.Errorf("restore the snapshot of %s: %v", m.name, err)
		}
		x.log("restored the snapshot of %s", m.host)
		time.Sleep(downtime)
		x.h.recordStaleStore()
		x.c.startNode(i)
	})
	return true
}

// runClone runs a second instance of node i on another host, from the snapshot in dir. It blocks
// until the clone detects that it is a duplicate, or for five seconds. Writes that other nodes send
// to the clone are lost, so it records an ongoing data loss.
func (x *nemesis) runClone(i int, dir string, rng *rand.Rand) {
	x.log("%s and a clone of it run at the same time", x.c.machines[i].host)
	x.countFault("clone")
	x.c.registers.exempt(exemptOldDirectory)
	x.h.recordLoss(loss{ongoing: true})
	x.h.recordStaleStore()
	ctx, stop := context.WithTimeout(context.Background(), 5*time.Second)
	defer stop()
	if x.c.machines[i].clock.leap.Load() != 0 { // The clock of the clone has not leapt.
		x.c.hasUnopposedClock.Store(true)
	}
	clone, err := node.New(x.c.nodeConfig(i, &machine{name: x.c.machines[i].name, host: "10.0.8.1", dir: dir, disk: disk{rng: rng}}))
	if err == nil {
		err = clone.Run(ctx)
	}
	if err != nil && !errors.Is(err, cluster.ErrDuplicate) {
		x.c.t.Errorf("run the clone: %v", err)
	}
}

// replaceObjects replaces the store in the data directory dir with the store of the data directory
// from, which it moves. The node must be stopped.
func replaceObjects(dir, from string) error {
	return errors.Join(wipeObjects(dir), os.Rename(filepath.Join(from, objectsDir), filepath.Join(dir, objectsDir)))
}

// replaceDir deletes the data directory of a stopped machine, and makes the machine use dir
// instead. Unless keepObjects is set, it first deletes the store in dir.
func (c *Cluster) replaceDir(m *machine, dir string, keepObjects bool) error {
	if !keepObjects {
		if err := wipeObjects(dir); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(m.dir); err != nil {
		return fmt.Errorf("remove the current data directory: %w", err)
	}
	m.dir = dir
	return nil
}
