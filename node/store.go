package node

import (
	"errors"
	"fmt"
	"io/fs"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/ring"
	"cartwheel/storage"
)

// openObjects opens the store, and doubts all partitions if the store may lack acknowledged writes. It refuses the store
// of another node. It also refuses an empty store where there were objects, if no other member has copies: the disk may
// just not be mounted.
//
//	what the small documents say                  what is in objects/        the node
//	there never was a store                       nothing                    begins, and is sure
//	run 7 used it last                            run 7's objects            is sure
//	run 7 used it last, under os, and was killed  run 7's objects            doubts all partitions
//	run 7 used it last                            run 5's: a restored copy   doubts all partitions
//	run 7 used it last                            nothing                    doubts all, or refuses to start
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
	why, cause := storeDoubt(before, n.store.FormerRun(), clean), dataloss.StoreLost
	switch {
	case emptied:
		why = "the store is missing or empty"
	case why != "" && before.IsCurrentStore(n.store.FormerRun()):
		cause = dataloss.UncleanStop
	case why == "" && n.inventory.WasLost(unsureFile):
		// The store is intact, and the incidents that made partitions recover are still recorded.
		why, cause = unsureFile+" is missing or outdated, so the node cannot tell which partitions were still recovering when it last stopped", ""
	}
	if why != "" {
		n.log.Warn("recovering all partitions; the node serves no reads for a partition until anti-entropy has verified it", "why", why)
		if err := n.repair.doubts.all(); err != nil {
			return err
		}
		n.repair.keeper.MarkAllUnsure()
		if cause != "" {
			n.losses.ReportStore(cause, n.storeIncident())
		}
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
