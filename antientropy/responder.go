package antientropy

import (
	"context"
	"errors"
	"slices"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/repair/throttle"
	"cartwheel/ring"
)

// responder handles one request of a peer's session. It refuses a request that names a tree which
// the two nodes do not both own, because the peer could take the response as proof that the
// replicas are equal.
//
// The trees on both nodes keep changing during a session. That is harmless, because each response
// was true at some moment, and the peer proves nothing from a difference.
type responder struct {
	manager   *Manager
	placement *placement
	from      string
	member    int
}

// checkShared returns a refusal unless both this node and the peer own the keys of the tree.
func (rs *responder) checkShared(id treeID) error {
	if !rs.placement.sharesTree(rs.member, id) {
		return newRefusal("the two members do not share partition %d with n=%d in ring version %d",
			id.partition, id.n, rs.placement.view.Ring.Version())
	}
	return nil
}

// readTree calls f with a local tree. It returns false if the partition has no valid trees.
func (rs *responder) readTree(id treeID, f func(*tree)) bool {
	p := rs.manager.trees.localPartition(id.partition)
	return p != nil && p.readTree(id.n, f)
}

// serveRoots compares the root hashes in the request with the local ones, and responds with the
// result for each tree. It refuses the request if the two nodes know different n_vals.
func (rs *responder) serveRoots(r *reader) ([]byte, error) {
	req, err := r.readRootsRequest()
	if err != nil {
		return nil, err
	}
	// Suppose that a bucket's n_val has just changed to 5, and only the peer knows. The bucket's
	// keys are then in different trees on the two nodes, so the hashes would differ although both
	// replicas are complete.
	if !slices.Equal(req.nVals, rs.placement.view.Levels) {
		return nil, newRefusal("the n_val values in use differ: %v on the requesting node and %v on the responding node", req.nVals, rs.placement.view.Levels)
	}
	if len(req.ids) > maxTreesPerRequest {
		return nil, newRefusal("the request names too many Merkle trees (%d)", len(req.ids))
	}
	b := []byte{byte(outcomeOK)}
	for i, id := range req.ids {
		if err := rs.checkShared(id); err != nil {
			return nil, err
		}
		// This reply remains if the partition has no valid trees.
		reply := rootReply{state: stateRebuilding}
		rs.readTree(id, func(t *tree) {
			reply = rootReply{}
			if hash := t.root.hash(); hash != req.hashes[i] {
				reply = rootReply{stateDiffers, hash, uint64(t.root.count)}
			}
		})
		b = appendRootReply(b, reply)
	}
	return b, nil
}

// serveBranches responds with the branch hashes of the requested trees.
func (rs *responder) serveBranches(r *reader) ([]byte, error) {
	ids, err := r.readBranchesRequest()
	if err != nil {
		return nil, err
	}
	if len(ids) > maxHashGroups {
		return nil, newRefusal("the request names too many Merkle trees (%d)", len(ids))
	}
	b := []byte{byte(outcomeOK)}
	for _, id := range ids {
		if err := rs.checkShared(id); err != nil {
			return nil, err
		}
		// The response omits the tree IDs, because it follows the order of the request.
		if !rs.readTree(id, func(t *tree) { b = appendHashGroup(append(b, byte(stateOK)), t.branchHashes()) }) {
			b = append(b, byte(stateRebuilding))
		}
	}
	return b, nil
}

// serveLeaves responds with the leaf hashes of the requested branches.
func (rs *responder) serveLeaves(r *reader) ([]byte, error) {
	list, err := r.readLeavesRequest()
	if err != nil {
		return nil, err
	}
	groups := 0
	b := []byte{byte(outcomeOK)}
	for _, req := range list {
		if err := rs.checkShared(req.id); err != nil {
			return nil, err
		}
		wanted := setBits(req.branches)
		// Limit the size of the response, because a short request costs 256 bytes per branch.
		if groups += len(wanted); groups > maxHashGroups {
			return nil, newRefusal("the request names more than %d branches", maxHashGroups)
		}
		if !rs.readTree(req.id, func(t *tree) {
			b = append(b, byte(stateOK))
			for _, i := range wanted {
				b = appendHashGroup(b, t.leafHashes(i))
			}
		}) {
			b = append(b, byte(stateRebuilding))
		}
	}
	return b, nil
}

// setBits returns the indices of the bits that are set, in ascending order.
func setBits(set uint32) []int {
	var list []int
	for i := range fanout {
		if set>>i&1 == 1 {
			list = append(list, i)
		}
	}
	return list
}

// shouldRefuseRepair reports whether this node must refuse the peer's repair of a partition,
// because this node is repairing the partition in a session of its own.
//
// If two nodes both repaired a partition with each other, every object would be sent twice. The
// node with the lower UUID therefore refuses, and the other node serves it.
//
// During a membership change, a new owner pulls the partition from the current owners. It refuses
// their repairs, which would push the same objects. A replica that is being rebuilt from its own
// zone refuses the other zones for the same reason, and so does any replica that is about to pull the
// partition, unless the peer is pulling too.
func (rs *responder) shouldRefuseRepair(partition uint16, isPull bool) bool {
	if rs.manager.scheduler.waitsForOwnZone(rs.placement, replicaID{rs.from, partition}) {
		return true
	}
	if rs.manager.IsRecovering(partition) && rs.placement.isNewOwner(rs.placement.view.Self, partition) &&
		!rs.placement.isNewOwner(rs.member, partition) {
		return true
	}
	p := rs.manager.trees.localPartition(partition)
	if p == nil {
		return false
	}
	if !isPull && p.plannedPulls.Load() > 0 {
		return true
	}
	claimedBy := p.repairPeer()
	// Every other member is refused until the repair has finished, and finds any remaining
	// differences later.
	return claimedBy != "" && (claimedBy != rs.from || rs.placement.self < rs.from)
}

// serveHistory responds with the histories of the requested leaves, as many as fit into one response. It
// returns errClaimed if shouldRefuseRepair is true.
func (rs *responder) serveHistory(r *reader) ([]byte, error) {
	id, leaves, err := r.readHistoryRequest()
	if err != nil {
		return nil, err
	}
	if err := rs.checkShared(id); err != nil {
		return nil, err
	}
	if rs.shouldRefuseRepair(id.partition, false) {
		return nil, errClaimed
	}
	list := rs.manager.trees.readHistories(id, &leaves)
	if list == nil {
		return nil, errNoTrees
	}
	return appendHistories([]byte{byte(outcomeOK)}, list), nil
}

// serveKeys responds with a page of keys, each with its digest or its object. It returns errClaimed
// if shouldRefuseRepair is true, unless a pull has already begun. It returns errBusy if the throttle
// allows no read within serveTimeout.
func (rs *responder) serveKeys(r *reader) ([]byte, error) {
	req, err := r.readKeysRequest()
	if err != nil {
		return nil, err
	}
	if err := rs.checkShared(req.id); err != nil {
		return nil, err
	}

	// The rest of an interrupted pull would cost both nodes another scan, and a lookup for each key.
	isRunningPull := req.withObjects && req.after != ""
	if !isRunningPull && rs.shouldRefuseRepair(req.id.partition, req.withObjects) {
		return nil, errClaimed
	}
	ctx, cancel := context.WithTimeout(context.Background(), serveTimeout)
	defer cancel()
	pg, err := rs.manager.trees.readPage(ctx, pageQuery{
		id: req.id, leaves: &req.leaves, after: req.after, withObjects: req.withObjects, forPeer: req.withObjects,
	})
	if errors.Is(err, context.DeadlineExceeded) {
		// The throttle allowed no read in time because the node is busy with clients, which is not
		// a failure.
		return nil, errBusy
	}
	if err != nil {
		return nil, err
	}
	b := appendPage([]byte{byte(outcomeOK)}, pg, req.withObjects)
	if req.withObjects {
		rs.manager.stats.served.Add(uint64(len(b)))
	}
	return b, nil
}

// serveFetch responds with the objects of the requested keys, as many as fit into one response.
// Missing and unreadable objects are flagged in the response. It returns errBusy if the throttle
// does not allow a read within serveTimeout.
func (rs *responder) serveFetch(r *reader) ([]byte, error) {
	id, names, err := r.readFetchRequest()
	if err != nil {
		return nil, err
	}
	if err := rs.checkShared(id); err != nil {
		return nil, err
	}
	if len(names) == 0 || len(names) > maxFetchKeys {
		return nil, newRefusal("the request names an invalid number of keys (%d)", len(names))
	}
	ctx, cancel := context.WithTimeout(context.Background(), serveTimeout)
	defer cancel()
	if err := rs.manager.cfg.Throttle.Wait(ctx, 1); err != nil {
		return nil, errBusy
	}
	served := 0
	b := []byte{byte(outcomeOK)}
	for i, name := range names {
		// A key of another partition would be looked up in the wrong place, and reported as
		// missing.
		if rs.placement.view.Ring.Partition(name) != id.partition {
			return nil, newRefusal("a key of %.64q does not belong to partition %d", ring.BucketOf(name), id.partition)
		}
		// The object may have been removed or become unreadable since the peer saw its digest. The
		// peer then does not count the tree as repaired.
		f := fetchResult{}
		switch o, err := rs.manager.cfg.Store.Get(id.partition, name); {
		case err != nil:
			f.state = stateUnreadable
		case o.Missing():
			f.state = stateMissing
		default:
			f.object = o
		}
		// The response is full. The peer requests the remaining keys again.
		if i > 0 && len(b)+f.object.Size()+entryOverhead > maxPageBytes {
			break
		}
		b = appendFetchResult(b, f)
		served++
	}
	// These objects go to a peer, so they count in full (see pageReader.waitForThrottle). They are sent
	// even if the wait times out, because a large object could otherwise never be repaired at a low rate.
	if rest := throttle.Cost(served, len(b)) - 1; rest > 0 {
		_ = rs.manager.cfg.Throttle.Wait(ctx, rest)
	}
	rs.manager.stats.served.Add(uint64(len(b)))
	return b, nil
}

// serveRescan schedules a scan of the requested partitions. The peer sends this request when the
// trees differ although all keys match, which means that one of the trees is wrong.
func (rs *responder) serveRescan(r *reader) ([]byte, error) {
	partitions, err := r.readRescanRequest()
	if err != nil {
		return nil, err
	}
	for _, partition := range partitions {
		if p := rs.manager.trees.localPartition(partition); p != nil {
			// The current trees stay in use during the scan. If they are correct, the scan changes
			// nothing.
			p.requestScan()
		}
	}
	concurrent.Wake(rs.manager.trees.scanSignal)
	return []byte{byte(outcomeOK)}, nil
}

// serveDirtyMarks takes over dirty marks from a peer that does not own their partitions. It refuses
// all marks unless this node owns all their partitions.
func (rs *responder) serveDirtyMarks(r *reader) ([]byte, error) {
	list, err := r.readDirtyRequest()
	if err != nil {
		return nil, err
	}
	for _, mark := range list {
		// Check all marks before accepting any, because the peer keeps all of them after a refusal.
		if !rs.placement.ownsPartition(mark.partition) {
			return nil, newRefusal("this node does not own partition %d", mark.partition)
		}
	}
	for _, mark := range list {
		rs.manager.MarkDirty(mark.member, mark.partition)
	}
	return []byte{byte(outcomeOK)}, nil
}
