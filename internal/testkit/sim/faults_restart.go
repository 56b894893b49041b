package sim

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// restartFaults are the clean restarts after which a node may continue its actors. They lose no data,
// and therefore excuse nothing.
var restartFaults = []fault{
	{"quick restart", 2, (*nemesis).restartQuickly, scopeDisk},
	{"isolated clone", 1, (*nemesis).cloneDuringRestart, scopeDisk},
}

// hasRestartFaults is false for the regression seeds that predate restartFaults, and if no client uses dots.
func (p plan) hasRestartFaults() bool {
	return p.seed >= firstReapingSeed && p.workload != Linearizable
}

// restartQuickly stops a random node gracefully and starts it at once, as a rolling restart does.
func (x *nemesis) restartQuickly() bool {
	i := x.rng.IntN(len(x.c.machines))
	return x.claimRunning(i) && x.bounceClaimed(i, false, 0)
}

// cloneDuringRestart restarts a random node, and also runs a copy of its stopped data directory.
func (x *nemesis) cloneDuringRestart() bool {
	i := x.rng.IntN(len(x.c.machines))
	if !slices.Contains(x.c.stableMembers(), i) || !x.claimRunning(i) {
		return false
	}
	m := x.c.machines[i]
	rng := x.forkRNG()

	x.log("restart %s, and run a clone of it on another network", m.host)
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		x.c.stopNode(i)
		dir, err := x.c.copyDataDir(m)
		x.c.startNode(i)

		if err == nil {
			err = x.runIsolatedClone(i, dir, rng)
		}
		if err != nil {
			x.c.t.Errorf("run an isolated clone of %s: %v", m.name, err)
		}
	})
	return true
}

// copyDataDir copies the data directory of a stopped machine. The name of the copy is unique, because
// the node may already run on an earlier copy.
func (c *Cluster) copyDataDir(m *machine) (string, error) {
	dir, err := os.MkdirTemp(c.dataRoot, m.name+"-copy")
	if err != nil {
		return "", err
	}
	return dir, os.CopyFS(dir, os.DirFS(m.dir))
}

// runIsolatedClone starts node i from dir on a network of its own, where no member can reveal that it is
// a copy, and writes the clients' keys. Only the dotLog sees those writes.
func (x *nemesis) runIsolatedClone(i int, dir string, rng *rand.Rand) error {
	original := x.c.machines[i]
	cfg := x.c.nodeConfig(i, &machine{name: original.name, host: original.host, dir: dir, disk: disk{rng: rng}})
	cfg.Network = memnet.New(memnet.Config{}).Host(original.host)
	cfg.Logger = cfg.Logger.With("clone", true)
	clone, err := node.New(cfg)
	if err != nil {
		return err
	}

	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- clone.Run(ctx) }()
	time.Sleep(2500 * time.Millisecond) // The clone first waits for the members and for its keeper.

	options := quorum.Options{N: x.plan.nval, Lossy: x.plan.lastWriteWins, W: 1, DW: 1, Timeout: 100 * time.Millisecond}
	for k := range keyCount {
		request := quorum.PutRequest{Key: clientKey(k), RequestID: vclock.RequestID{2, byte(k)}, Value: []byte("clone"), Options: options}
		if _, err := clone.Coordinator().Put(ctx, request); err == nil { // The clone may not own the key.
			x.countFault("write at a clone")
		}
	}

	stop()
	return <-done
}
