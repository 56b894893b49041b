package antientropy

import (
	"context"
	"slices"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// compareRoots compares root hashes with the peer, and returns the comparisons whose roots differ.
// Most sessions need only this step, which costs about 10 bytes per tree, or 3 KB for 256 shared
// partitions. compareRoots sets the result of every other comparison: equal, or skipped if either
// node has no valid tree.
func (s *session) compareRoots(ctx context.Context, remaining []*comparison) (differ []*comparison, err error) {
	for chunk := range slices.Chunk(remaining, maxTreesPerRequest) {
		// The peer refuses the request if it knows different n_vals, because its trees would then
		// hold different keys.
		req := rootsRequest{nVals: s.placement.view.Levels}
		var requested []*comparison
		for _, c := range chunk {
			// The request omits trees that are not available locally, so the replies correspond to
			// requested and not to chunk.
			if c.readTree(func(t *tree) {
				req.ids = append(req.ids, c.treeID)
				req.hashes = append(req.hashes, t.root.hash())
				c.localCount = uint64(t.root.count)
			}) {
				requested = append(requested, c)
			}
		}
		// The trees are not locked during the call. A concurrent write can cause a difference,
		// which the second comparison dismisses.
		response, err := s.callPeer(ctx, cluster.KindRoots, encodeRoots(s.ringVersion, req))
		if err != nil {
			return nil, err
		}
		replies, err := decodeRootReplies(response, len(requested))
		if err != nil {
			return nil, err
		}
		for i, c := range requested {
			// Equal roots prove that the replicas were equal at this moment.
			switch r := replies[i]; r.state {
			case stateOK:
				c.result = resultEqual
			case stateRebuilding:
				// The peer is scanning the partition, for example after a crash. A later session
				// tries again.
				c.result = resultSkipped
			case stateDiffers:
				c.peerCount = r.count
				differ = append(differ, c)
			}
		}
	}
	return differ, nil
}

// readTree calls f with the local tree. If there is no valid tree, it marks the comparison as
// skipped and returns false.
func (c *comparison) readTree(f func(*tree)) bool {
	if c.local.readTree(c.n, f) {
		return true
	}
	c.result = resultSkipped
	return false
}

// compareLeaves compares the branches and then the leaves with the peer, sleeps for Config.Pause,
// and compares the differing leaves again. It returns the comparisons that still have differing
// leaves, and sets the result of the others to equal or skipped. A leaf that was equal at one of
// the two moments needs no repair.
func (s *session) compareLeaves(ctx context.Context, remaining []*comparison) ([]*comparison, error) {
	remaining, err := s.compareBranches(ctx, remaining)
	if err != nil || len(remaining) == 0 {
		return nil, err
	}
	if remaining, err = s.compareMarkedLeaves(ctx, remaining); err != nil || len(remaining) == 0 {
		return nil, err
	}
	// A write reaches the two nodes a few milliseconds apart. A busy partition therefore always has
	// some leaves that differ, but they are different leaves after the pause.
	_ = timeutil.Sleep(ctx, s.manager.cfg.Pause)
	return s.compareMarkedLeaves(ctx, remaining)
}

// compareBranches returns the comparisons whose branch hashes differ from the peer's, and marks all
// leaves of those branches as possibly different. It drops every other comparison and sets its
// result: equal, or skipped if either node has no valid tree.
func (s *session) compareBranches(ctx context.Context, remaining []*comparison) (differ []*comparison, err error) {
	for chunk := range slices.Chunk(remaining, maxHashGroups) {
		// The response has one group of 32 hashes per tree.
		ids := make([]treeID, len(chunk))
		groups := make([]int, len(chunk))
		for i, c := range chunk {
			ids[i], groups[i] = c.treeID, 1
		}
		response, err := s.callPeer(ctx, cluster.KindBranches, encodeBranches(s.ringVersion, ids))
		if err != nil {
			return nil, err
		}
		peerHashes, err := decodeHashes(response, groups)
		if err != nil {
			return nil, err
		}
		for i, c := range chunk {
			if peerHashes[i] == nil {
				// The peer has discarded its tree since the roots were compared.
				c.result = resultSkipped
				continue
			}
			if c.readTree(func(t *tree) {
				for b, localHash := range t.branchHashes() {
					if localHash != peerHashes[i][0][b] {
						// Any of the branch's 32 leaves may differ. compareMarkedLeaves narrows
						// them down.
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

// appendIfDifferent appends c to differ if c still has marked leaves. Otherwise it records that the
// trees are equal.
func (c *comparison) appendIfDifferent(differ []*comparison) []*comparison {
	if c.leaves.isEmpty() {
		c.result = resultEqual
		return differ
	}
	return append(differ, c)
}

// compareMarkedLeaves fetches the peer's hashes of the marked leaves, and unmarks the leaves that
// are now equal. It returns the comparisons that still have marked leaves. compareMarkedLeaves sets
// the result of the others: equal, or skipped if either node has no valid tree.
//
// It runs three times for a tree that differs: after the branches are compared, after a pause, and
// when the repair starts. A leaf that was equal once is not marked again.
func (s *session) compareMarkedLeaves(ctx context.Context, remaining []*comparison) (differ []*comparison, err error) {
	for len(remaining) > 0 {
		var list []leavesRequest
		var groups []int
		total := 0
		for _, c := range remaining {
			// Leaves are requested by whole branches.
			set := c.leaves.branchSet()
			n := len(setBits(set))
			if total += n; total > maxHashGroups {
				// The response would be too long, so the remaining trees go into the next request.
				// A single tree always fits, because it has only 32 branches.
				break
			}
			list = append(list, leavesRequest{c.treeID, set})
			groups = append(groups, n)
		}
		response, err := s.callPeer(ctx, cluster.KindLeaves, encodeLeaves(s.ringVersion, list))
		if err != nil {
			return nil, err
		}
		peerHashes, err := decodeHashes(response, groups)
		if err != nil {
			return nil, err
		}
		for i, c := range remaining[:len(list)] {
			if peerHashes[i] == nil {
				c.result = resultSkipped
			} else if c.readTree(func(t *tree) { c.unmarkEqualLeaves(t, setBits(list[i].branches), peerHashes[i]) }) {
				differ = c.appendIfDifferent(differ)
			}
		}
		remaining = remaining[len(list):]
	}
	return differ, nil
}

// unmarkEqualLeaves unmarks the leaves whose hashes are the same in t and on the peer.
// peerHashes[i] holds the peer's leaf hashes for branches[i].
func (c *comparison) unmarkEqualLeaves(t *tree, branches []int, peerHashes [][fanout]uint64) {
	for i, branch := range branches {
		for leaf, localHash := range t.leafHashes(branch) {
			if localHash == peerHashes[i][leaf] {
				c.leaves[branch] &^= 1 << leaf
			}
		}
	}
}
