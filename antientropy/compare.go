package antientropy

import (
	"context"
	"slices"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// compareRoots returns the pairs whose roots differ. Most exchanges end here, at about 10 bytes per
// pair: with 256 shared partitions that is 3 KB every 10 s.
func (x *exchange) compareRoots(ctx context.Context, open []*comparison) (differ []*comparison, err error) {
	for chunk := range slices.Chunk(open, maxPairs) {
		// The peer refuses if it knows other n_vals: a tree of n=3 would have other keys there.
		q := rootsRequest{levels: x.plan.view.Levels}
		var asked []*comparison
		for _, c := range chunk {
			// A pair without a tree here is not asked for. So the replies belong to asked, not to
			// chunk.
			if c.readTree(func(t *tree) {
				q.pairs = append(q.pairs, c.pair)
				q.hashes = append(q.hashes, t.root.hash())
				c.count = uint64(t.root.count)
			}) {
				asked = append(asked, c)
			}
		}
		// The trees are not locked while the message travels. A write in between makes a
		// difference, which the second comparison a second later takes back.
		answer, err := x.call(ctx, cluster.KindRoots, encodeRoots(x.version, q))
		if err != nil {
			return nil, err
		}
		replies, err := decodeRootReplies(answer, len(asked))
		if err != nil {
			return nil, err
		}
		for i, c := range asked {
			// A pair with equal roots is done: it was equal at this moment.
			switch r := replies[i]; r.state {
			case stateOK:
				c.result = same
			case stateRebuilding:
				// The peer scans the partition, as after a crash. A later exchange tries again.
				c.result = skipped
			case stateDiffers:
				c.peerCount = r.count
				differ = append(differ, c)
			}
		}
	}
	return differ, nil
}

// readTree calls f with this side's tree. Without a tree the pair is skipped.
func (c *comparison) readTree(f func(*tree)) bool {
	if c.part.readTree(c.n, f) {
		return true
	}
	c.result = skipped
	return false
}

// compareLeaves returns the pairs with leaves that differ twice, a pause apart. Every other leaf
// was equal at one of the two moments, which is what the exchange has to prove.
func (x *exchange) compareLeaves(ctx context.Context, open []*comparison) ([]*comparison, error) {
	open, err := x.compareBranches(ctx, open)
	if err != nil || len(open) == 0 {
		return nil, err
	}
	if open, err = x.compareMarkedLeaves(ctx, open); err != nil || len(open) == 0 {
		return nil, err
	}
	// Example: client writes reach this node some milliseconds before the peer. At any moment a
	// busy partition has leaves that differ, but other ones a second later.
	_ = timeutil.Sleep(ctx, x.k.cfg.Pause)
	return x.compareMarkedLeaves(ctx, open)
}

// compareBranches returns the pairs with branches that differ, and marks all leaves of these
// branches.
func (x *exchange) compareBranches(ctx context.Context, open []*comparison) (differ []*comparison, err error) {
	for chunk := range slices.Chunk(open, maxHashes) {
		// Each pair has one group of 32 hashes in the answer.
		pairs := make([]pair, len(chunk))
		groups := make([]int, len(chunk))
		for i, c := range chunk {
			pairs[i], groups[i] = c.pair, 1
		}
		answer, err := x.call(ctx, cluster.KindBranches, encodeBranches(x.version, pairs))
		if err != nil {
			return nil, err
		}
		theirs, err := decodeHashes(answer, groups)
		if err != nil {
			return nil, err
		}
		for i, c := range chunk {
			if theirs[i] == nil {
				// The peer's tree was dropped since it compared the root.
				c.result = skipped
				continue
			}
			if c.readTree(func(t *tree) {
				for b, ours := range t.branches() {
					if ours != theirs[i][0][b] {
						// All 32 leaves of the branch may differ. The next step finds out which do.
						c.leaves[b] = ^uint32(0)
					}
				}
			}) {
				differ = c.appendIfDifferent(differ)
			}
		}
	}
	return differ, nil
}

// appendIfDifferent appends c to list if it has leaves that differ. Otherwise the pair is equal.
func (c *comparison) appendIfDifferent(differ []*comparison) []*comparison {
	if c.leaves.empty() {
		c.result = same
		return differ
	}
	return append(differ, c)
}

// compareMarkedLeaves removes the leaves that are equal now, and returns the pairs that have others
// left.
//
// It is called three times for a pair that differs: after the branches, after a pause, and when the
// repair begins. A leaf that is equal once is out for good.
func (x *exchange) compareMarkedLeaves(ctx context.Context, open []*comparison) (differ []*comparison, err error) {
	for len(open) > 0 {
		var list []leavesRequest
		var groups []int
		total := 0
		for _, c := range open {
			// The peer is asked for whole branches, of 32 leaves each.
			set := c.leaves.branches()
			n := len(bitsOf(set))
			if total += n; total > maxHashes {
				// The answer would be too long. The other pairs go into the next message. One pair
				// always fits, as it has 32 branches.
				break
			}
			list = append(list, leavesRequest{c.pair, set})
			groups = append(groups, n)
		}
		answer, err := x.call(ctx, cluster.KindLeaves, encodeLeaves(x.version, list))
		if err != nil {
			return nil, err
		}
		theirs, err := decodeHashes(answer, groups)
		if err != nil {
			return nil, err
		}
		for i, c := range open[:len(list)] {
			if theirs[i] == nil {
				c.result = skipped
			} else if c.readTree(func(t *tree) { c.removeEqual(t, bitsOf(list[i].branches), theirs[i]) }) {
				differ = c.appendIfDifferent(differ)
			}
		}
		open = open[len(list):]
	}
	return differ, nil
}

// removeEqual removes the leaves that are equal in both trees. theirs are the peer's hashes, by
// branch.
func (c *comparison) removeEqual(t *tree, branches []int, theirs [][fanout]uint64) {
	for i, branch := range branches {
		for leaf, ours := range t.leaves(branch) {
			// Also a leaf that was not marked: to remove it again changes nothing.
			if ours == theirs[i][leaf] {
				c.leaves[branch] &^= 1 << leaf
			}
		}
	}
}
