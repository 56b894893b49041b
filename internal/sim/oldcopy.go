package sim

import (
	"fmt"
	"os"
	"time"
)

// restoreCopy puts an older copy of a machine's data directory in the place of the present one, as
// after a broken disk: all of it, or without the objects, as docs/operations.md advises. The node is
// told nothing. All that it stored since is gone, so this is a loss of data like others: once per
// round, and only the end counts.
func (x *nemesis) restoreCopy() bool {
	if !x.plan.losses || x.lost || x.plan.spare > 0 { // a member that forgets its votes may keep the ring from changing
		return false
	}
	i := x.rng.IntN(len(x.c.machines))
	if !x.claim(i) {
		return false
	}
	x.lost = true
	m, rng, between, down := x.c.machines[i], x.fork(), time.Second+x.seconds(8), x.seconds(3)
	whole := rng.IntN(2) == 0
	if x.plan.reaps {
		whole, between = true, between+8*time.Second // time for some rounds
	}
	x.log("%s gets a copy of its directory of now in %v, with its objects: %v", m.host, between, whole)
	x.wg.Go(func() {
		defer x.release(i)
		x.c.halt(i)
		backup, err := os.MkdirTemp(x.c.disks, m.name+"-copy") // it may run on an earlier one already
		if err == nil {
			err = os.CopyFS(backup, os.DirFS(m.dir))
		}
		if err != nil {
			x.c.t.Errorf("copy the directory of %s: %v", m.name, err)
		}
		x.c.start(i)
		time.Sleep(between)
		x.takeDown(i, rng.IntN(2) == 0, rng)
		x.h.lose(loss{})
		if err := x.c.replaceDir(m, backup, whole); err != nil {
			x.c.t.Errorf("put the copy of %s back: %v", m.name, err)
		}
		x.log("%s has its old directory", m.host)
		time.Sleep(down)
		x.c.start(i)
	})
	return true
}

// replaceDir gives a stopped machine another data directory.
func (c *Cluster) replaceDir(m *machine, dir string, objects bool) error {
	if !objects {
		if err := wipe(dir); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(m.dir); err != nil {
		return fmt.Errorf("remove the present one: %w", err)
	}
	m.dir = dir
	return nil
}
