package antientropy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// repairAll repairs the trees that differ, up to Config.Parallel partitions at a time. It stops at
// the first error. A problem that concerns only one partition is not an error, and leaves that
// partition unverified.
func (s *session) repairAll(ctx context.Context, remaining []*comparison) error {
	// One worker repairs all trees of a partition in sequence, because they share one claim.
	slices.SortFunc(remaining, func(a, b *comparison) int { return int(a.partition) - int(b.partition) })
	var groups [][]*comparison
	for i, c := range remaining {
		if i == 0 || c.partition != remaining[i-1].partition {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], c)
	}
	// Start at a random partition. Concurrent sessions that repair the same partitions then rarely
	// compete for one, and the later session finds the partition already repaired.
	if len(groups) > 1 {
		start := rand.IntN(len(groups))
		groups = slices.Concat(groups[start:], groups[:start])
	}
	// An error stops the other repairs too, because the peer is unreachable or the store refuses all objects. If the peer
	// refuses objects, the first repairs still run, because a read-only peer relies on these sessions to fetch its objects.
	var refused atomic.Pointer[error]
	parallel := s.manager.cfg.Parallel
	err := concurrent.Each(ctx, len(groups), parallel, func(ctx context.Context, i int) error {
		if i >= parallel && refused.Load() != nil {
			return nil
		}
		err := s.repairPartition(ctx, groups[i])
		if isRefusal(err) {
			refused.Store(&err)
			return nil
		}
		return err
	})
	if cause := refused.Load(); err == nil && cause != nil {
		return *cause
	}
	return err
}

// repairPartition repairs all trees of one partition, and sets the result of each comparison. It
// holds Config.Grace meanwhile, so that no tombstones are reaped. If another session is repairing
// the partition or must come first, or if the peer is busy, it sets resultSkipped and returns nil.
func (s *session) repairPartition(ctx context.Context, group []*comparison) error {
	defer releasePulls(group...)

	p := group[0].local
	if s.manager.scheduler.waitsForOwnZone(s.placement, replicaID{s.peer, group[0].partition}) || !p.claimRepair(s.peer) {
		// Another session transfers the objects, and this one leaves the partition unverified.
		for _, c := range group {
			c.result = resultSkipped
		}
		return nil
	}
	defer p.releaseRepair()
	defer s.manager.cfg.Grace.Hold().Release()
	for i, c := range group {
		var err error
		c.result, err = s.repairTree(ctx, c)
		// The peer is busy, or is repairing the partition with another member. The session
		// continues with the other partitions.
		if r, ok := errors.AsType[*refusal](err); ok && r.outcome != outcomeRefused {
			for _, skipped := range group[i:] {
				skipped.result = resultSkipped
			}
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// repairTree repairs the marked leaves of a tree on both nodes. It first calls recheckTree and
// repairFromHistories, and scans the partition only if they leave some leaves marked.
func (s *session) repairTree(ctx context.Context, c *comparison) (treeResult, error) {
	if done, err := s.recheckTree(ctx, c); done || err != nil {
		return c.result, err
	}
	repair := &treeRepair{session: s, c: c}
	if err := repair.repairFromHistories(ctx); err != nil {
		return resultPending, err
	}

	// What has arrived is stored even after an error, so that a link that keeps failing still makes progress.
	repair.startGathering()
	pagesErr := repair.repairFromPages(ctx)
	storeErr := repair.storeGathered()
	if err := cmp.Or(storeErr, pagesErr); err != nil {
		return resultPending, err
	}
	return repair.finishRepair(), nil
}

// repairFromPages compares the keys in the marked leaves page by page, and repairs both nodes.
//
// The peer's pages and the local pages end at different names, so they have to be aligned:
//
//	peer's page      a  b     d  f  h    covers all names up to h
//	local page       a  b  c             ended early, and covers all names up to c
//	compared now     a  b  c             the peer lacks c
//	next iteration            d  f  h    compared with the local keys after c
func (r *treeRepair) repairFromPages(ctx context.Context) error {
	s, c := r.session, r.c
	var remote page
	for after, done := "", c.leaves.isEmpty(); !done; {
		// The peer's page has been consumed.
		if !remote.done && remote.upto <= after {
			var err error
			if remote, err = s.requestKeys(ctx, c, after); err != nil {
				return err
			}
			r.gathered.notePage(remote)
		}
		// Read the local objects with the page, because most of them will be merged or sent to the
		// peer.
		local, err := s.manager.trees.readPage(ctx, pageQuery{
			id: c.treeID, leaves: &c.leaves, after: after, upto: remote.upto, withObjects: true, peerEntries: remote.entries,
		})
		if err != nil {
			return err
		}
		// Only names that both pages cover can be compared, and the others wait for the next local
		// page. The last local page covers all names.
		n := len(remote.entries)
		if !local.done {
			for n = 0; n < len(remote.entries) && remote.entries[n].name <= local.upto; n++ {
			}
		}
		if err := r.repairKeys(ctx, diffEntries(local.entries, remote.entries[:n])); err != nil {
			return err
		}
		remote.entries = remote.entries[n:]
		after, done = local.upto, local.done
	}
	return nil
}

// recheckTree compares a tree again just before its repair, and reports whether the repair can be
// omitted. The last comparison may be old, so slow writes may have arrived, or another session may
// have transferred the objects. An unnecessary repair could scan the whole partition. recheckTree
// updates the marked leaves of c, and sets c.result if the repair is omitted.
func (s *session) recheckTree(ctx context.Context, c *comparison) (bool, error) {
	remaining := []*comparison{c}
	if c.fullSync {
		// Only the roots have been compared so far. If another session has transferred most keys
		// since, it now pays to compare the leaves.
		var err error
		if remaining, err = s.compareRoots(ctx, remaining); err != nil || len(remaining) == 0 {
			return true, err
		}
		if remaining, _ = splitBySize(remaining); len(remaining) == 0 {
			return false, nil
		}
		c.leaves = leafSet{}
		if remaining, err = s.compareBranches(ctx, remaining); err != nil || len(remaining) == 0 {
			return true, err
		}
	}
	remaining, err := s.compareMarkedLeaves(ctx, remaining)
	return len(remaining) == 0, err
}

// requestKeys requests the peer's next page of keys, and checks that they belong to the partition
// and its marked leaves.
func (s *session) requestKeys(ctx context.Context, c *comparison, after string) (page, error) {
	req := keysRequest{id: c.treeID, withObjects: c.pull, leaves: c.leaves, after: after}
	response, err := s.callPeer(ctx, cluster.KindKeys, encodeKeys(s.ringVersion, req))
	if err != nil {
		return page{}, err
	}
	pg, err := decodePage(response, c.pull, after)
	if err != nil {
		return page{}, err
	}
	for _, e := range pg.entries {
		if err := s.checkPeerKey(c, e.name); err != nil {
			return page{}, err
		}
	}
	return pg, nil
}

// checkPeerKey returns an error unless a name from the peer belongs to the marked leaves of c. A key
// of another partition would be stored where no read can find it.
func (s *session) checkPeerKey(c *comparison, name string) error {
	if _, err := ring.ParseName(name); err != nil {
		return fmt.Errorf("%w: %w", errMalformed, err)
	}
	if s.placement.view.Ring.Partition(name) != c.partition || !c.leaves.has(leafOfName(name)) {
		return fmt.Errorf("%w: a key of %.64q does not belong to partition %d", errMalformed, ring.BucketOf(name), c.partition)
	}
	return nil
}

// A difference is a key whose objects differ on the two nodes. A node that lacks the key has the
// zero entry.
type difference struct {
	name          string
	local, remote entry
}

// diffEntries returns the keys that are in only one of two lists, or that have different digests.
// Both lists must be sorted by name.
func diffEntries(local, remote []entry) (list []difference) {
	if surplus := len(remote) - len(local); surplus > 0 {
		list = make([]difference, 0, surplus)
	}
	for len(local) > 0 || len(remote) > 0 {
		switch {
		case len(remote) == 0 || len(local) > 0 && local[0].name < remote[0].name:
			// Only this node has the key.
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

// isReadable reports whether the entry stands for an object that is neither missing nor corrupt.
func (e *entry) isReadable() bool { return e.digest != 0 && e.digest != corruptDigest }

// objectsToMerge returns the objects that this node and the peer must merge to resolve the
// difference. A missing object means that the node needs nothing. Both results derive from existing
// objects, so a session never creates a new version.
func (d *difference) objectsToMerge() (forLocal, forPeer vclock.Object) {
	switch {
	case d.local.isReadable() && d.remote.isReadable():
		merged, _ := vclock.MergeOrLater(d.local.object, d.remote.object)
		digest := digestOf(merged)
		// The peer has something new. The local store performs the merge itself, so it needs only
		// the peer's object.
		if digest != d.local.digest {
			forLocal = d.remote.object
		}
		// The peer receives the merged object, which includes its own version.
		if digest != d.remote.digest {
			forPeer = merged
		}
	case d.remote.isReadable():
		forLocal = d.remote.object
	case d.local.isReadable():
		forPeer = d.local.object
	}
	return forLocal, forPeer
}
