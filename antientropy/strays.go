package antientropy

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/ring"
)

// Stray says that this node has records of a partition that other nodes own, by the ring and the
// n_vals of their buckets.
type Stray struct {
	Partition uint16
	Keys      int64
	Sum       uint64 // of their names and digests; it changes when one of them does
}

// Strays returns the partitions with strays, ascending. It reads the trees, not the store, and
// takes a lock per partition. all is false while a partition is scanned or waits for its scan: then
// it may have further strays.
func (k *Keeper) Strays() (list []Stray, all bool) {
	parts, p := k.parts.Load(), k.currentPlan()
	if parts == nil || p == nil || len(*parts) != p.view.Ring.Partitions() {
		return nil, false
	}
	all = true
	for i := range *parts {
		partition := uint16(i)
		var sum cell
		counted := (*parts)[i].eachTree(func(t *tree) {
			// Example: a bucket had n=5 and has n=3 now. The fourth and fifth owner still have its
			// keys.
			if t.root.count > 0 && p.isStray(pair{partition, t.n}) {
				sum.xor ^= t.root.hash() // keys of another n count as others
				sum.count += t.root.count
			}
		})
		all = all && counted
		if sum.count > 0 {
			list = append(list, Stray{partition, sum.count, sum.hash()})
		}
	}
	return list, all
}

// isStray reports whether this node is to hand over what it has of a pair. What only members own that were given up stays
// here until others own it: the next change begins when no strays are left. A member that has left cannot wait for that.
func (p *plan) isStray(q pair) bool {
	r, self := p.view.Ring, p.view.Self
	return !r.Owns(self, q.partition, q.n) && (len(r.Holders(q.partition, q.n)) > 0 || r.Members()[self].Status == ring.StatusLeft)
}

// busyTries is how often an owner that serves too many exchanges is asked. To send it everything would cost far more.
const busyTries = 5

func isBusy(err error) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.outcome == busy
}

// CompareStrays compares the keys that this node has of a partition and does not own with those of an owner. same
// reports whether the owner has the same object under a name. That holds for what the trees here had before the call
// and has not changed since.
//
// It costs a few hashes. When owners have changed, the former ones have nearly everything that the present ones have,
// and need not send it to learn that.
func (k *Keeper) CompareStrays(ctx context.Context, owner string, partition uint16, n int) (same func(name string) bool, err error) {
	p, part := k.currentPlan(), k.part(partition)
	if p == nil || part == nil {
		return nil, errors.New("antientropy: there is no ring yet")
	}
	x := &exchange{k: k, plan: p, peer: owner, version: p.view.Ring.Version()}
	c := &comparison{pair: pair{partition, n}, part: part}
	gen, _ := part.state()
	// After a change of an n_val, keys are in the tree of the former one until they are scanned.
	if counted := part.eachTree(func(*tree) {}); !counted {
		return nil, fmt.Errorf("antientropy: partition %d waits for its scan", partition)
	}
	open, err := x.compareRoots(ctx, []*comparison{c})
	for try := 1; try < busyTries && isBusy(err); try++ {
		sleep(ctx, k.cfg.Pause)
		open, err = x.compareRoots(ctx, []*comparison{c})
	}
	if err != nil {
		return nil, err
	}
	defer x.sendEnd(ctx)
	if open, err = x.compareBranches(ctx, open); err == nil {
		_, err = x.compareMarkedLeaves(ctx, open)
	}
	if now, ready := part.state(); err == nil && (c.result == skipped || !ready || now != gen) {
		err = fmt.Errorf("antientropy: partition %d is being scanned", partition)
	}
	if err != nil {
		return nil, err
	}
	return func(name string) bool { return !c.leaves.has(leafOfName(name)) }, nil
}
