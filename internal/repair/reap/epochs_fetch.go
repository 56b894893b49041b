package reap

import (
	"cmp"
	"context"
	"fmt"

	"cartwheel/internal/cluster"
)

// fetchEpochs fetches and saves the reap epochs of the other members if this node has missed a
// round, or if its own epochs are invalid (see finishRewind). If all members respond but none knows
// the missed round, it assumes that the round has reaped every partition.
func (r *Reaper) fetchEpochs(ctx context.Context) error {
	epochs, v := r.cfg.Epochs, r.cfg.View()
	state, _ := epochs.snapshot()
	if state.Rewound > 0 {
		return r.finishRewind(ctx, v, state.Rewound)
	}
	announced := epochs.Announced()
	if state.lastReaped >= announced {
		return nil
	}
	fetched, callErr := r.collectEpochs(ctx, v, announced)
	if fetched.maxEpoch() < announced {
		if callErr != nil {
			return callErr
		}
		// No remaining member knows which partitions that round reaped, so assume all of them.
		for p := range v.Ring.Partitions() {
			fetched[uint16(p)] = announced
		}
	}
	return epochs.mergeEpochs(fetched)
}

// finishRewind completes [Epochs.Rewind]. It replaces this node's reap epochs, which come from an
// old copy of the data directory, with those of the current members. It also resets the store's
// epoch, so that the store counts as having missed every round. It fails until this node has the
// ring version currentRing and all members respond, because some of them may be old copies too.
func (r *Reaper) finishRewind(ctx context.Context, v *cluster.View, currentRing uint64) error {
	if v.Ring.Version() < currentRing {
		return fmt.Errorf("the data directory is an old copy, and this node does not have ring version %d yet", currentRing)
	}
	fetched, err := r.collectEpochs(ctx, v, 0)
	if err != nil {
		return err
	}
	r.epochSem <- struct{}{}
	defer func() { <-r.epochSem }()
	if err := r.cfg.Store.ResetReapNumber(); err != nil {
		return fmt.Errorf("reset the store's record of the last tombstone reaping: %w", err)
	}
	return r.cfg.Epochs.replaceEpochs(fetched)
}

// collectEpochs announces an epoch to all members, and returns the highest epoch of each partition
// among their responses. If a call fails, it returns that error together with the partial result.
func (r *Reaper) collectEpochs(ctx context.Context, v *cluster.View, announced uint64) (epochMap, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	responses := make([]epochMap, len(v.Ring.Members()))
	err := cmp.Or(forEachMember(v, func(i int) error {
		if v.Ring.Members()[i].Dead {
			return nil
		}
		return r.callJSON(ctx, v, i, cluster.KindReapEpochs, announced, &responses[i])
	})...)
	fetched := epochMap{}
	for _, response := range responses {
		for p, epoch := range response {
			fetched[p] = max(fetched[p], epoch)
		}
	}
	return fetched, err
}
