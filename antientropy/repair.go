package antientropy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// repair repairs the partitions, cfg.Parallel at once. An error of the peer ends the exchange. A
// problem with one partition only leaves that one unverified.
func (x *exchange) repair(ctx context.Context, open []*comparison) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The pairs of a partition are repaired by one worker, one after the other: there is one claim
	// for all.
	slices.SortFunc(open, func(a, b *comparison) int { return int(a.partition) - int(b.partition) })
	groups := slices.Collect(byPartition(open))
	// Each exchange starts at a random partition. Several exchanges that repair the same partitions
	// then seldom meet in one, and the later one finds the partition repaired.
	if len(groups) > 1 {
		at := rand.IntN(len(groups))
		groups = slices.Concat(groups[at:], groups[:at])
	}
	// Each worker takes the next partition that nobody has taken.
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(x.k.cfg.Parallel, len(groups)) {
		wg.Go(func() {
			for ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= len(groups) {
					return
				}
				if err := x.repairPartition(ctx, groups[i]); err != nil {
					// The first error ends the other workers, too: the peer is gone, or the store
					// refuses everything.
					cancel(err)
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// byPartition groups comparisons by their partition.
func byPartition(list []*comparison) func(func([]*comparison) bool) {
	return func(yield func([]*comparison) bool) {
		for len(list) > 0 {
			n := 1
			for n < len(list) && list[n].partition == list[0].partition {
				n++
			}
			if !yield(list[:n]) {
				return
			}
			list = list[n:]
		}
	}
}

// repairPartition repairs all pairs of one partition, unless another exchange is doing so.
func (x *exchange) repairPartition(ctx context.Context, group []*comparison) error {
	p := group[0].part
	if !p.claimRepair(x.peer) {
		// The other exchange brings the objects. This one leaves the partition unverified.
		for _, c := range group {
			c.result = skipped
		}
		return nil
	}
	defer p.release()
	defer x.k.cfg.Grace.Hold().Release()
	for _, c := range group {
		var err error
		c.result, err = x.repairPair(ctx, c)
		// The peer is busy, or repairs the partition with another member. The other partitions go
		// on.
		if r, ok := errors.AsType[*refusal](err); ok && r.outcome != refused {
			c.result = skipped
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// repairPair compares the keys of the leaves that differ, page by page, and repairs both sides.
//
// The peer's pages and those of this node end at different names, so they are lined up:
//
//	peer's page    a b d f h     covers all names up to h
//	own page       a b c         ended early, and covers all names up to c
//	compared now   a b c         c is missing at the peer
//	next round     d f h         with own keys from c on
func (x *exchange) repairPair(ctx context.Context, c *comparison) (result, error) {
	if done, err := x.recheck(ctx, c); done || err != nil {
		return c.result, err
	}
	m := &pairRepair{x: x, c: c}
	var remote page
	for after, done := "", false; !done; {
		// All of the peer's page is used up.
		if !remote.done && remote.upto <= after {
			var err error
			if remote, err = x.requestKeys(ctx, c, after); err != nil {
				return pending, err
			}
		}
		// Own objects come with the page, as most of them are needed: they go to the peer, or are
		// compared.
		local, err := x.k.page(ctx, span{
			pair: c.pair, leaves: &c.leaves, after: after, upto: remote.upto, objects: true,
		})
		if err != nil {
			return pending, err
		}
		// Only names that both pages cover can be compared. The others wait for the next page.
		// If the own page is the last one, it covers every name.
		n := len(remote.entries)
		if !local.done {
			for n = 0; n < len(remote.entries) && remote.entries[n].name <= local.upto; n++ {
			}
		}
		if err := m.repairKeys(ctx, differences(local.entries, remote.entries[:n])); err != nil {
			return pending, err
		}
		remote.entries = remote.entries[n:]
		after, done = local.upto, local.done
	}
	return m.verdict(), nil
}

// recheck compares a pair once more when its repair begins, and reports whether nothing is left to
// repair. That may be long after the last comparison: slow writes have arrived meanwhile, or
// another exchange has brought the objects. Reading the keys for nothing would cost as much as the
// partition is large.
func (x *exchange) recheck(ctx context.Context, c *comparison) (bool, error) {
	open := []*comparison{c}
	if c.whole {
		// Only the roots were compared. If the other exchange has brought most keys, it is worth finding out which are left.
		var err error
		if open, err = x.compareRoots(ctx, open); err != nil || len(open) == 0 {
			return true, err
		}
		if open, _ = splitBySize(open); len(open) == 0 {
			return false, nil
		}
		c.leaves = leafSet{}
		if open, err = x.compareBranches(ctx, open); err != nil || len(open) == 0 {
			return true, err
		}
	}
	open, err := x.compareMarkedLeaves(ctx, open)
	return len(open) == 0, err
}

// requestKeys asks the peer for a page and checks that its keys are of this pair.
func (x *exchange) requestKeys(ctx context.Context, c *comparison, after string) (page, error) {
	q := keysRequest{pair: c.pair, objects: c.pull, leaves: c.leaves, after: after}
	answer, err := x.call(ctx, cluster.KindKeys, encodeKeys(x.version, q))
	if err != nil {
		return page{}, err
	}
	pg, err := decodePage(answer, c.pull, after)
	if err != nil {
		return page{}, err
	}
	// A key that is not of this pair would be stored where no reader looks for it.
	for _, e := range pg.entries {
		if _, err := ring.ParseName(e.name); err != nil {
			return page{}, fmt.Errorf("%w: %w", errMalformed, err)
		}
		if x.plan.view.Ring.Partition(e.name) != c.partition || !c.leaves.has(leafOfName(e.name)) {
			return page{}, fmt.Errorf("%w: key %.64q does not belong to partition %d", errMalformed, e.name, c.partition)
		}
	}
	return pg, nil
}

// A difference is a key whose objects differ. A side without the key has the zero entry.
type difference struct {
	name          string
	local, remote entry
}

// differences compares two lists that are ascending by name.
func differences(local, remote []entry) (list []difference) {
	for len(local) > 0 || len(remote) > 0 {
		switch {
		case len(remote) == 0 || len(local) > 0 && local[0].name < remote[0].name:
			// Only this node has the name.
			list = append(list, difference{name: local[0].name, local: local[0]})
			local = local[1:]
		case len(local) == 0 || remote[0].name < local[0].name:
			list = append(list, difference{name: remote[0].name, remote: remote[0]})
			remote = remote[1:]
		default:
			if local[0].digest != remote[0].digest {
				list = append(list, difference{local[0].name, local[0], remote[0]})
			}
			local, remote = local[1:], remote[1:]
		}
	}
	return list
}

// readable reports whether the side has a readable object.
func (e *entry) readable() bool { return e.digest != 0 && e.digest != corruptDigest }

// repaired decides how to repair a difference, given both sides' objects: this node must merge
// here, the peer must merge there. A missing object means nothing to do. Both are joins of existing
// objects: an exchange makes no new write.
func (d *difference) repaired() (here, there vclock.Object) {
	switch {
	case d.local.readable() && d.remote.readable():
		merged, _ := vclock.MergeOrLater(d.local.object, d.remote.object)
		digest := digestOf(merged)
		// The merge brings something new here. The store merges by itself, so it gets what the peer
		// has.
		if digest != d.local.digest {
			here = d.remote.object
		}
		// The peer gets the merge, as it also has what was there before.
		if digest != d.remote.digest {
			there = merged
		}
	case d.remote.readable():
		here = d.remote.object
	case d.local.readable():
		there = d.local.object
	}
	return here, there
}
