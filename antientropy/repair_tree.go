package antientropy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/throttle"
)

// A treeRepair repairs the keys of one tree, in both directions:
//
//	peer    this node    repair
//	v1      v1, v2       the merged object is sent to the peer
//	v1      -            v1 is merged locally
//	-       v1           v1 is sent to the peer
//	v1      v2           v1 is merged locally, and the merged object is sent to the peer
//	v1      unreadable   v1 is merged locally, and replaces the corrupt record
type treeRepair struct {
	session         *session
	c               *comparison // the tree that is being repaired
	differingLeaves leafSet     // the leaves in which a differing key was found
	failed          bool        // a difference could not be repaired locally
	peerRefused     bool        // the peer did not store some object
	gathered        gathered
}

// repairKeys repairs the differing keys of one page. It returns an error if a call fails, the local
// store refuses a whole batch, or ctx is done. A key whose bucket has a different n_val on this
// node is skipped, and sets r.failed.
func (r *treeRepair) repairKeys(ctx context.Context, list []difference) error {
	if len(list) == 0 {
		return nil
	}
	m := r.session.manager
	for i := range list {
		// finishRepair treats the other marked leaves as false mismatches.
		r.differingLeaves.add(leafOfName(list[i].name))
	}
	list = slices.DeleteFunc(list, func(d difference) bool {
		// The two nodes know different n_vals for the bucket, so this node may not own the key.
		foreign := m.cfg.N(d.name) != r.c.n
		r.failed = r.failed || foreign
		return foreign
	})
	for len(list) > 0 {
		n := len(list)
		// A pulled page already contains the objects.
		if !r.c.pull {
			var err error
			if n, err = r.fetchObjects(ctx, list); err != nil {
				return err
			}
		}
		if err := r.mergeBothWays(ctx, list[:n]); err != nil {
			return err
		}
		clear(list[:n]) // Release the memory of the objects.
		list = list[n:]
	}
	return nil
}

// mergeBothWays merges the peer's objects into the local store, and then sends the peer the objects
// that it lacks.
func (r *treeRepair) mergeBothWays(ctx context.Context, list []difference) error {
	var missing, merges, sends []cluster.Item
	for i := range list {
		forLocal, forPeer := list[i].objectsToMerge()
		item := cluster.Item{Partition: r.c.partition, N: r.c.n, Name: list[i].name, Object: forLocal}
		switch {
		case forLocal.Missing():
		case r.gathered.wants(&list[i]):
			missing = append(missing, item)
		default:
			merges = append(merges, item)
		}
		if !forPeer.Missing() {
			sends = append(sends, cluster.Item{Partition: r.c.partition, N: r.c.n, Name: list[i].name, Object: forPeer})
		}
	}
	// Repair this node first. If it is the one that lost data, it serves no reads until it has all
	// objects.
	if err := r.gather(ctx, missing); err != nil {
		return err
	}
	if err := r.mergeLocally(ctx, merges, r.session.manager.cfg.Throttle.Move); err != nil {
		return err
	}
	return r.sendToPeer(ctx, sends)
}

// fetchObjects requests from the peer the objects of the leading differences in list, and stores
// each object and its current digest in the difference's remote entry. It skips keys that the peer
// lacks or cannot read. To limit memory, it makes at most one request, whose response holds at
// least one object.
//
// It returns n such that list[:n] is ready to be merged. It sets r.failed if the peer has lost an
// object since it listed the key.
func (r *treeRepair) fetchObjects(ctx context.Context, list []difference) (n int, err error) {
	var names []string
	var wanted []int
	for ; n < len(list) && len(names) < maxFetchKeys; n++ {
		if !list[n].remote.isReadable() {
			// The peer does not have this key, or cannot read it.
			continue
		}
		names, wanted = append(names, list[n].name), append(wanted, n)
	}
	if len(names) == 0 {
		return n, nil
	}
	got, err := r.requestObjects(ctx, names)
	if err != nil {
		return 0, err
	}
	for j, f := range got {
		// Recompute the digest, because the object may have changed since the peer listed the key.
		remote := &list[wanted[j]].remote
		remote.object, remote.digest = f.object, digestOf(f.object)
		if f.state != stateOK {
			r.failed = true // The peer has lost the object since it listed the key.
		}
	}
	if len(got) < len(wanted) {
		// A message was full. The next call continues with the first key that has no object yet.
		n = wanted[len(got)]
	}
	return n, nil
}

// requestObjects fetches the peer's objects for the first name, and for as many more as fit into one request and its response.
func (r *treeRepair) requestObjects(ctx context.Context, names []string) ([]fetchResult, error) {
	n := 1
	for bytes := len(names[0]); n < min(len(names), maxFetchKeys) && bytes+len(names[n]) <= maxFetchBytes; n++ {
		bytes += len(names[n])
	}
	response, err := r.session.callPeer(ctx, cluster.KindFetch, encodeFetch(r.session.ringVersion, r.c.treeID, names[:n]))
	if err != nil {
		return nil, err
	}
	r.gathered.responseBytes = len(response)
	return decodeFetchResults(response, n)
}

// maxQueuedMerges limits the merges of one partition that wait in the store's queue.
const maxQueuedMerges = 512

// countFitting returns how many of the leading items may wait in the store's queue together. The
// clients' writes share that queue, and are refused when it is full.
func countFitting(items []cluster.Item) int {
	n, size := 1, items[0].Object.Size()
	for ; n < min(len(items), maxQueuedMerges); n++ {
		if size += items[n].Object.Size(); size > maxPageBytes {
			break
		}
	}
	return n
}

// mergeLocally merges objects into the local store, and waits until they are durable. It returns an
// error if the store refuses a whole batch, because the store would refuse the next objects too. A
// store that is low on space is exempt from that rule. Any other refusal only sets r.failed. It
// calls wait with the cost of each batch.
func (r *treeRepair) mergeLocally(ctx context.Context, items []cluster.Item, wait func(context.Context, int) error) error {
	m := r.session.manager
	for len(items) > 0 {
		chunk := items[:countFitting(items)]
		items = items[len(chunk):]

		if err := wait(ctx, throttle.Cost(len(chunk), objectBytes(chunk))); err != nil {
			return err
		}
		// The channel is buffered because the callbacks run on the store's committer, which must
		// not block.
		errs := make(chan error, len(chunk))
		for _, it := range chunk {
			m.cfg.Store.Merge(it.Partition, it.Name, it.Object, func(err error) { errs <- err })
		}
		var lastErr error
		stored := 0
		for range chunk {
			if err := <-errs; err != nil {
				lastErr = err
				continue
			}
			stored++
		}
		m.stats.repairedLocal.Add(uint64(stored))
		if !m.cfg.LowOnSpace() { // The store logs a lack of space itself.
			m.logMergeFailure(lastErr)
		}
		// The store refuses some objects when its queue fills up, and all objects when it has
		// failed. If it is low on space, it may still accept tombstones among the next objects.
		if stored == 0 && !m.cfg.LowOnSpace() {
			return fmt.Errorf("store the objects received from %s: %w", r.session.peer, lastErr)
		}
		r.failed = r.failed || lastErr != nil
	}
	return nil
}

// logMergeFailure logs err, unless the previous batch failed too. A nil err resets that state. A
// session has thousands of batches and is retried for as long as they fail, so logging each one
// would flood the log.
func (m *Manager) logMergeFailure(err error) {
	if failing := err != nil; m.mergesFailing.Swap(failing) != failing && failing {
		m.log.Warn("could not store objects received through anti-entropy; will retry", "err", err)
	}
}

// sendToPeer sends objects to the peer in batches of up to maxPageBytes. It sets peerRefused if the
// peer does not store all of them. A refusal is also returned as an error, unless this node needs
// the peer's objects or is low on space. In that case the session sends no further objects.
func (r *treeRepair) sendToPeer(ctx context.Context, items []cluster.Item) error {
	m := r.session.manager
	for len(items) > 0 {
		n, size := 0, 0
		for ; n < len(items); n++ {
			cost := len(items[n].Name) + items[n].Object.Size() + entryOverhead
			// An object that is larger than the limit is sent by itself.
			if n > 0 && size+cost > maxPageBytes {
				break
			}
			size += cost
		}
		if r.session.peerRefusesObjects.Load() {
			// An earlier batch of this session was refused. The tree can then reach only
			// resultReceived.
			r.peerRefused = true
			return nil
		}
		acked, err := m.cfg.Sender.Send(ctx, r.session.peer, items[:n])
		m.stats.bytesOut.Add(uint64(size))
		for i := range n {
			if i < len(acked) && acked[i] {
				m.stats.repairedRemote.Add(1)
			} else {
				r.peerRefused = true
			}
		}
		switch {
		case isRefusal(err) && (m.scheduler.needsObjectsFrom(replicaID{r.session.peer, r.c.partition}) || m.cfg.LowOnSpace()):
			// The peer may stay read-only for a long time. This node still needs the peer's objects
			// or tombstones, so the session continues in one direction.
			r.session.peerRefusesObjects.Store(true)
		case err != nil:
			return fmt.Errorf("send %d objects: %w", n, err)
		}
		items = items[n:]
	}
	return nil
}

// isRefusal reports whether err means that the peer responded but did not store all objects.
func isRefusal(err error) bool {
	_, ok := errors.AsType[*cluster.RefusedError](err)
	return ok
}

// A falseMismatch identifies a tree that differed from a peer's tree although all keys matched.
type falseMismatch struct {
	replicaID
	n int
}

// finishRepair returns the result for the tree after all of its pages have been repaired. The
// result is resultFailed if r.failed is set.
//
// A leaf that differs although all its keys match is a false mismatch, which is usually caused by a
// write in flight. If that happens to the same leaf in two consecutive sessions, a tree may be
// wrong, so finishRepair schedules a rescan of the partition on both nodes.
//
//	false mismatch   peer refused an object   result
//	no               no                       resultEqual
//	no               yes                      resultReceived
//	first time       -                        resultFalseMismatch
//	repeated         -                        resultFalseMismatch, and a rescan
func (r *treeRepair) finishRepair() treeResult {
	m, c := r.session.manager, r.c
	if r.failed {
		return resultFailed
	}
	unexplained := c.leaves.subtract(r.differingLeaves)
	// A full sync marks all leaves without comparing them, so a leaf without a differing key is not
	// a false mismatch.
	if c.fullSync && !r.differingLeaves.isEmpty() {
		unexplained = leafSet{}
	}
	key := falseMismatch{replicaID{r.session.peer, c.partition}, c.n}
	isRepeated := m.ledger.recordFalseMismatch(key, unexplained)
	if isRepeated {
		r.session.rescanMu.Lock()
		r.session.toRescan = append(r.session.toRescan, c.partition)
		r.session.rescanMu.Unlock()
	}
	switch {
	case unexplained.isEmpty() && r.peerRefused:
		return resultReceived
	case unexplained.isEmpty():
		return resultEqual
	}
	if isRepeated {
		m.stats.drift.Add(1)
		// This is not a warning, because it happens while a node that lost its store is being
		// refilled, and needs no action.
		m.log.Info("the Merkle trees differ although all keys match; both nodes will rescan the partition",
			"peer", r.session.peer, "partition", c.partition, "n", c.n)
		c.local.requestScan()
		concurrent.Wake(m.trees.scanSignal)
	}
	return resultFalseMismatch
}
