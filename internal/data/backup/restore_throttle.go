package backup

import (
	"context"
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// lookupsPerUnit is the number of keys that an owner looks up for one unit of its throttle.
const lookupsPerUnit = 4

// stepCost is the work of one step of a restore, in units of the repair throttle. Each node pays for
// its own part. An owner that receives ordinary batches charges itself for those.
type stepCost struct {
	relayed   int            // the replicas that this node has sent, or the keys that it has compared
	registers int            // the rounds that this node has run for linearizable keys
	members   map[string]int // by UUID: the lookups and the sorted batches of the owners
}

// costOf returns the cost of a step that has compared count keys with replicas, and made a delivery.
func costOf(v *cluster.View, count int, replicas [][]vclock.Object, d *delivery) stepCost {
	cost := stepCost{members: map[string]int{}}

	for m, items := range d.items {
		units := 0
		for _, item := range items {
			units += max(1, item.Object.Size()>>12)
		}
		cost.relayed += units

		switch {
		case d.wasSorted[m]:
			cost.members[v.UUID(m)] = units
		case replicas[m] != nil && !d.isSorted:
			cost.members[v.UUID(m)] = count / lookupsPerUnit
		}
	}

	cost.relayed = max(cost.relayed, count)
	return cost
}

// pay waits until the throttles allow more work after a step. A restore waits between its steps,
// where waiting does not delay reaping.
func (r *pageRestore) pay(ctx context.Context, cost stepCost) error {
	if r.Fast || r.DryRun {
		return nil
	}

	err := r.cfg.Relay(ctx, cost.relayed)
	if err == nil {
		err = r.cfg.Wait(ctx, cost.registers)
	}
	if err == nil {
		err = r.cfg.Charge(ctx, cost.members)
	}
	if err != nil {
		return fmt.Errorf("wait for the repair throttle (repair may be paused or rate-limited): %w", err)
	}
	return nil
}
