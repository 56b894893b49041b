package reap

import (
	"cmp"
	"context"
	"fmt"

	"cartwheel/internal/cluster"
)

// fetchNumbers gets the numbers of the other members if this node has missed a round, or if its own
// numbers are invalid.
func (r *Reaper) fetchNumbers(ctx context.Context) error {
	l, v := r.cfg.Ledger, r.cfg.View()
	e, _ := l.read()
	if e.Rewound > 0 {
		return r.finishRewind(ctx, v, e.Rewound)
	}
	heard := l.Announced()
	if e.Reaped.latest() >= heard {
		return nil
	}
	all, unanswered := r.collectNumbers(ctx, v, heard)
	if all.latest() < heard {
		if unanswered != nil {
			return unanswered
		}
		// The member that knew where that round has reaped is gone. It may have been anywhere.
		for p := range v.Ring.Partitions() {
			all[uint16(p)] = heard
		}
	}
	return l.merge(all)
}

// finishRewind replaces the numbers of an old copy by those of the current members. Afterwards the
// store counts as one that has missed every round. All members have to respond, because some of them
// may be old copies too.
func (r *Reaper) finishRewind(ctx context.Context, v *cluster.View, currentRing uint64) error {
	if v.Ring.Version() < currentRing {
		return fmt.Errorf("the data directory is an old copy, and this node does not have ring version %d yet", currentRing)
	}
	all, err := r.collectNumbers(ctx, v, 0)
	if err != nil {
		return err
	}
	r.numbering <- struct{}{}
	defer func() { <-r.numbering }()
	if err := r.cfg.Store.ResetReapNumber(); err != nil {
		return fmt.Errorf("reset the store's record of the last tombstone reaping: %w", err)
	}
	return r.cfg.Ledger.replace(all)
}

// collectNumbers announces a number to all members, and returns the highest number of each partition
// among the responses. The error is that of a member that did not respond.
func (r *Reaper) collectNumbers(ctx context.Context, v *cluster.View, announced uint64) (numbers, error) {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	responses := make([]numbers, len(v.Ring.Members()))
	err := cmp.Or(eachMember(v, func(i int) error {
		if v.Ring.Members()[i].Dead {
			return nil
		}
		return r.askJSON(ctx, v, i, cluster.KindReapNumbers, announced, &responses[i])
	})...)
	all := numbers{}
	for _, response := range responses {
		for p, number := range response {
			all[p] = max(all[p], number)
		}
	}
	return all, err
}
