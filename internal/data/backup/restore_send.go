package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
)

var errDown = errors.New("the node is down")

// A delivery holds the objects that one step of a restore sends. Its slices are indexed by member.
type delivery struct {
	items     [][]cluster.Item
	isSorted  bool   // the owners had none of the keys, so they can take sorted batches
	wasSorted []bool // the member has stored a sorted batch, for which its throttle was not charged
}

// storeItems prepares the items' buckets, and sends each member its items.
func (r *pageRestore) storeItems(ctx context.Context, v *cluster.View, p uint16, n int, d *delivery) error {
	if err := r.allowLifetimes(ctx, d.items); err != nil {
		return err
	}

	sendErr := r.sendToOwners(ctx, v, p, n, d)

	// A bucket may have got a ttl while it was still empty and the items were in flight.
	return errors.Join(sendErr, r.allowLifetimes(ctx, d.items))
}

// sendToOwners sends each member its items, and marks each member that misses them for repair by
// anti-entropy. It fails unless a majority of each of the quorumGroups has stored them. It also fails
// if the ring or an n_val has changed meanwhile.
func (r *pageRestore) sendToOwners(ctx context.Context, v *cluster.View, p uint16, n int, d *delivery) error {
	errs := make([]error, len(d.items))
	var sending sync.WaitGroup
	for m, list := range d.items {
		if !v.Usable(m) {
			errs[m] = errDown
		}
		if len(list) == 0 {
			continue
		}
		sending.Go(func() {
			if errs[m] == nil {
				errs[m] = r.sendToOwner(ctx, v, m, d)
			}
			if errs[m] != nil {
				r.cfg.Missed(v.UUID(m), p)
			}
		})
	}
	sending.Wait()
	for _, owners := range quorumGroups(v.Ring, p, n) {
		var failures []string
		for _, m := range owners {
			if errs[m] != nil {
				failures = append(failures, fmt.Sprintf("member %s: %v", v.Ring.Members()[m].Name, errs[m]))
			}
		}
		if 2*len(failures) >= len(owners) {
			return fmt.Errorf("too few owners of partition %d have stored the objects: %s", p, strings.Join(failures, "; "))
		}
	}
	// New owners may have copied the partition before the items arrived.
	if now := r.cfg.View(); now.Ring.Version() != v.Ring.Version() || now.Placement != v.Placement {
		return errors.New("the owners changed while objects were being restored")
	}
	return nil
}

// quorumGroups returns the owners of a partition in each placement. Where N counts per zone, it also returns the owners in
// each zone that is not force-removed, because a read there counts no other zone.
func quorumGroups(r *ring.Ring, partition uint16, n int) (groups [][]int) {
	add := func(owners []int, replication ring.Replication, isNext bool) {
		groups = append(groups, owners)
		for _, inZone := range coverage.ByZone(r, owners, isNext) {
			if replication.PerZone && slices.ContainsFunc(inZone, func(m int) bool { return !r.Members()[m].Dead }) {
				groups = append(groups, inZone)
			}
		}
	}
	add(r.ReadOwners(partition, n), r.Replication(), r.Stage() == ring.StageSwitching)
	if also := r.Also(); also != nil {
		add(also.Owners(partition, n), also.Replication(), r.Stage() == ring.StageCopying)
	}
	return groups
}

// sendToOwner sends a member its items, as one sorted batch if possible.
func (r *pageRestore) sendToOwner(ctx context.Context, v *cluster.View, m int, d *delivery) (err error) {
	if d.isSorted {
		d.wasSorted[m], err = r.cfg.SendSorted(ctx, v.UUID(m), v.Ring.Version(), d.items[m])
		if d.wasSorted[m] || err != nil {
			return err
		}
	}

	sender := r.cfg.Throttled
	if r.Fast {
		sender = r.cfg.Unthrottled
	}
	_, err = sender.Send(ctx, v.UUID(m), d.items[m])
	return err
}
