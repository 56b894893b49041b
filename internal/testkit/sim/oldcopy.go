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

// restoreCopy puts an older copy of a machine's data directory in the place of the present one, as
// after a broken disk: all of it, or without the objects, as docs/operate/disk-failures.md advises; while members
// change, the objects alone. The node is told nothing. All that it stored since is gone, so this is a
// loss of data like others: once per round, and only the end counts.
func (x *nemesis) restoreCopy() bool {
	changing := x.plan.spare > 0
	if !x.plan.losses || x.lost || changing && !x.plan.reaps {
		return false
	}
	i := x.rng.IntN(len(x.c.machines))
	if changing && !slices.Contains(x.c.settled(), i) || !x.claim(i) {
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
		if x.plan.reaps && !changing && rng.IntN(3) == 0 {
			x.runClone(i, backup, rng)
			return
		}
		x.takeDown(i, rng.IntN(2) == 0, rng)
		x.h.lose(loss{})
		if changing { // a member that forgets its votes may keep the ring from changing
			err = replaceObjects(m.dir, backup)
		} else {
			err = x.c.replaceDir(m, backup, whole)
		}
		if err != nil {
			x.c.t.Errorf("put the copy of %s back: %v", m.name, err)
		}
		x.log("%s has its old directory", m.host)
		time.Sleep(down)
		x.c.start(i)
	})
	return true
}

// runClone starts the copy on another host, beside the original, until it notices or an operator does. What the others store
// there meanwhile is lost.
func (x *nemesis) runClone(i int, dir string, rng *rand.Rand) {
	x.log("%s and a clone of it run at the same time", x.c.machines[i].host)
	x.count("clone")
	x.h.lose(loss{open: true})
	ctx, stop := context.WithTimeout(context.Background(), 5*time.Second)
	defer stop()
	clone, err := node.New(x.c.config(i, &machine{name: x.c.machines[i].name, host: "10.0.8.1", dir: dir, disk: disk{rng: rng}}))
	if err == nil {
		err = clone.Run(ctx)
	}
	if err != nil && !errors.Is(err, cluster.ErrDuplicate) {
		x.c.t.Errorf("the clone: %v", err)
	}
}

// replaceObjects gives the directory of a stopped node the objects of another one.
func replaceObjects(dir, from string) error {
	return errors.Join(wipe(dir), os.Rename(filepath.Join(from, objectsDir), filepath.Join(dir, objectsDir)))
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
