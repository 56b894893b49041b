package node

import (
	"errors"
	"fmt"
	"io/fs"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/repair/recovery"
	"cartwheel/ring"
	"cartwheel/storage"
)

// treesFile holds the Merkle trees that were saved at the last clean shutdown.
const treesFile = "trees"

// openRecovery creates the guard that decides whether local data may be served.
func (n *Node) openRecovery() (err error) {
	r := &n.repair
	r.recovery, err = recovery.NewGuard(recovery.Config{Files: n.inventory, Epochs: r.ledger, Grace: &r.grace, Logger: n.log})
	return err
}

// openObjects opens the store, and starts the recovery of all partitions if the store may lack
// acknowledged writes. It refuses the store of another node. It also refuses a store that has become
// empty if no other member has replicas, because the disk may just not be mounted.
func (n *Node) openObjects(cfg storage.Config) (err error) {
	before := n.inventory.Previous()
	cfg.Owner, cfg.MustExist = n.dir.Node(), before != nil
	cfg.BeforeRun = func(former uint64) error { return n.inventory.RecordSuccessor(former, cfg.Run) }
	n.store, err = storage.Open(cfg)
	emptied := errors.Is(err, storage.ErrEmptied)
	if emptied {
		if !n.cfg.AcceptEmptyStore && !n.hasPeers() {
			return fmt.Errorf("%w; mount or restore the store, or if it is lost, start with "+
				"--accept-empty-store (no other member has a replica of this data)", err)
		}
		cfg.MustExist = false
		n.store, err = storage.Open(cfg)
	}
	if err != nil {
		return err
	}
	clean, err := n.loadTrees()
	if err != nil {
		return err
	}
	cause, err := n.repair.recovery.CheckStartup(recovery.Startup{
		Expected: before, LastRun: n.store.FormerRun(), CleanShutdown: clean, Emptied: emptied,
		StateFileLost: n.inventory.WasLost(recovery.StateFile),
	})
	if err != nil {
		return err
	}
	if cause != "" {
		n.losses.ReportStore(cause, n.storeIncident())
	}
	if err := n.repair.ledger.Opened(n.store.ReapNumber()); err != nil {
		return fmt.Errorf("save the tombstone reaping history: %w", err)
	}
	n.losses.Started()
	// This is the last step: see [datadir.StoreInfo].
	return n.inventory.RecordStart(cfg.Run, cfg.Durability.String())
}

// hasPeers reports whether other members of the last known ring have copies of this node's objects.
func (n *Node) hasPeers() bool {
	data, err := n.dir.Load(membership.RingFile)
	if err != nil {
		return false
	}
	doc, err := ring.DecodeDocument(data)
	return err == nil && len(doc.Members) > 1 && doc.N > 1
}

// loadTrees reads the trees of the last orderly stop. clean says that there are some, and that no later run has used the
// store.
func (n *Node) loadTrees() (clean bool, err error) {
	data, err := n.dir.Load(treesFile)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, datadir.ErrDamaged): // they are made anew
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read the saved Merkle trees: %w", err)
	}
	return n.repair.keeper.Load(data, n.store.FormerRun()), nil
}

// closeStore closes the store, and saves the trees for the next start. It saves none if the store has failed: the last
// commit may be lost, and the trees would have it.
func (n *Node) closeStore() error {
	if err := n.store.Close(); err != nil || n.store.Failed() != nil || n.repair.keeper == nil {
		return err
	}
	if err := n.dir.Save(treesFile, n.repair.keeper.Save()); err != nil {
		return fmt.Errorf("save the Merkle trees: %w", err)
	}
	if n.repair.reaper == nil {
		return nil // the start has failed before the counts were read
	}
	return n.saveCensus()
}
