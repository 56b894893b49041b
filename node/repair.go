package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"cartwheel/antientropy"
	"cartwheel/hintedhandoff"
	"cartwheel/httpapi"
	"cartwheel/internal/cluster"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/cleanup"
	"cartwheel/internal/repair/hintcheck"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/repair/transfer"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// repair holds the background components that keep the replicas in sync. No request waits for them.
// They use each other only through the interfaces that they declare.
type repair struct {
	throttle     *throttle.Throttle
	sender       *transfer.Sender
	receiver     *transfer.Receiver
	antiEntropy  *antientropy.Manager
	scrubber     *antientropy.ScrubService
	handoff      *hintedhandoff.Handoff
	cleanup      *cleanup.Cleaner
	cleanupPeers *cleanup.PeerService
	recovery     *recovery.Guard
	// floors is set by openRequestPath, because anti-entropy exists before the store opens.
	floors struct{ antientropy.Floors }

	reaper     *reap.Reaper
	reapCounts *reap.Counts
	reapEpochs *reap.Epochs
	// grace tracks all operations that hold objects in memory, so that reaping and revalidation can
	// wait for them.
	grace cluster.Grace
	// drops counts the deletions of hints and misplaced records that have started. The reaper
	// compares it over time to detect records that moved between nodes.
	drops atomic.Uint64
}

// openAntiEntropy creates anti-entropy, with the throttle and the sender that all repair shares,
// and resumes the recovery of the partitions that were recovering at the last shutdown. It must run
// before the store opens, because the Merkle trees have to observe every commit.
func (n *Node) openAntiEntropy() (err error) {
	r := &n.repair
	r.throttle = throttle.New(n.cfg.Pace)
	// Revalidation waits for all objects in flight, so a throttled transfer would block it.
	r.throttle.SetAbortCheck(r.recovery.CheckStore)
	r.sender = transfer.NewSender(wire(n, transfer.SenderConfig{Call: n.peers.Call, Version: n.ringVersion, Wait: r.throttle.Move}))
	n.replicaStore = &replicaStore{repair: r}
	c := n.cfg.AntiEntropy
	c.Grace, c.Floors = &r.grace, wire(n, &r.floors)
	c.View, c.N, c.Run, c.Store, c.Fenced = n.clusterView, n.props.NVal, n.incarnation, n.replicaStore, n.replicaStore.readOnlyErr
	c.LowOnSpace = n.replicaStore.isLowOnSpace
	c.Call, c.Sender, c.Throttle, c.UnsureChanged, c.Logger = n.peers.Call, r.sender, r.throttle, r.recovery.SaveRecovering, n.log
	if r.antiEntropy, err = antientropy.New(wire(n, c)); err != nil {
		return err
	}
	r.recovery.Attach(r.antiEntropy)
	return nil
}

// mayHaveLostPromises reports whether the store's highest promise for linearizable keys may be too
// low. See [recovery.Guard.MayHaveLostData] for the order of the checks.
func (r *repair) mayHaveLostPromises() bool {
	return r.recovery.CheckStore() != nil || r.antiEntropy.MayHaveLostPromises()
}

// storeObservers returns the observers that keep the Merkle trees and the reaper's state in step with the store.
func (r *repair) storeObservers() []storage.Observer {
	trees := storage.Observer{AcceptsStubs: true, Committed: func(c storage.Change, _, _ vclock.Object) {
		r.antiEntropy.Update(c.Key.Partition, c.Key.Name, c.Old, c.New, c.Lost)
	}}
	reaping := storage.Observer{
		Committed: func(c storage.Change, before, after vclock.Object) {
			r.reapCounts.ObserveCommit(c.Key.Partition, c.Key.Name, before, after)
		},
		Reverted: r.recovery.MarkReverted, AcceptsStubs: true,
	}
	return []storage.Observer{trees, reaping}
}

// openRepair creates the repair components that need an open store: the receiver of transfers,
// hinted handoff, the cleanup of misplaced records, the scrubber, and the progress reporter of
// rebalancing.
func (n *Node) openRepair() error {
	r := &n.repair
	r.receiver = transfer.NewReceiver(wire(n, transfer.ReceiverConfig{
		View: n.clusterView, Store: n.replicaStore, Pause: r.throttle.ChargeReceived, MaxBytes: n.cfg.memoryBudgets().Transfers,
	}))
	c := n.cfg.Handoff
	c.View, c.N, c.Store, c.Sender, c.Merge = n.clusterView, n.props.NVal, hintStore{n.store, &r.drops, n.mustLogDelivery}, hintSender{n}, r.recovery.WrapHintMerge(n.replicaStore.mergeHint)
	c.Missed, c.Grace, c.Logger = r.antiEntropy.MarkDirty, &r.grace, n.log
	c.Prepare = hintcheck.New(wire(n, hintcheck.Config{
		Store: n.store, CheckStore: r.recovery.CheckStore, Get: n.coordinator.Get, N: n.props.NVal, Logger: n.log,
	})).Prepare
	c.W, c.HasVersions = n.props.WriteQuorum, cleanup.NewHasVersions(n.peers.Call)
	r.handoff = hintedhandoff.New(wire(n, c))
	n.openCleanup()
	r.scrubber = antientropy.NewScrubService(r.antiEntropy, n.store, n.dir, func() int { return len(n.losses.Unacknowledged()) })
	n.rebalanceProgress = n.newProgressReporter()
	return nil
}

// openCleanup creates the components that transfer misplaced records to their owners.
func (n *Node) openCleanup() {
	n.repair.cleanupPeers = wire(n, &cleanup.PeerService{
		View: n.clusterView, Call: n.peers.Call, Replicas: n.replicaStore, NValsHash: n.nValsHash, UnavailablePartitions: n.unavailablePartitions,
	})
	n.repair.cleanup = cleanup.New(wire(n, cleanup.Config{
		View: n.clusterView, Misplaced: n.misplacedPartitions, Store: cleanupStore{n.store, &n.repair.drops}, Grace: &n.repair.grace,
		ConfirmOwners: n.repair.cleanupPeers.ConfirmOwners, HasVersions: cleanup.NewHasVersions(n.peers.Call), Sender: n.repair.sender, Logger: n.log,
		WaitToRead: func(ctx context.Context, records, bytes int) error {
			return n.repair.throttle.Wait(ctx, throttle.ScanCost(records, bytes))
		},
	}))
}

// misplacedPartitions returns the partitions that have misplaced records according to the Merkle
// trees.
func (n *Node) misplacedPartitions() (found []cleanup.Misplaced) {
	list, _ := n.repair.antiEntropy.MisplacedRecords()
	for _, s := range list {
		found = append(found, cleanup.Misplaced{Partition: s.Partition, Records: s.Keys, Sum: s.Sum})
	}
	return found
}

// Repair returns the status of this node's anti-entropy, hinted handoff, recovery and misplaced
// records.
func (n *Node) Repair() httpapi.Repair {
	st := n.repair.antiEntropy.Status()
	r := httpapi.Repair{
		Rebuilding: st.Rebuilding, Exchanges: len(st.Active),
		Rate: n.repair.throttle.Rate(), ExpectedRate: n.repair.throttle.ExpectedRate(), Yielding: n.repair.throttle.IsBackingOff(),
	}
	r.Unsure = n.unavailablePartitions()
	stats := n.repair.antiEntropy.Stats()
	r.Mended = int64(stats.RepairedHere+stats.RepairedThere) + int64(n.repair.handoff.Stats().Delivered)
	misplaced := n.repair.cleanup.Status()
	r.Strays = httpapi.Strays{Records: misplaced.Records, Waiting: misplaced.Waiting}
	for _, h := range n.repair.handoff.Status() {
		r.Hints = append(r.Hints, httpapi.Hints{Owner: h.Owner, Count: h.Hints, Bytes: h.Bytes, Error: h.LastError, Since: h.Since})
	}
	if len(n.losses.Uncompared()) > 0 { // Equal Merkle trees prove nothing while a ballot may identify two values.
		for i := range st.Verified {
			st.Verified[i].At = time.Time{}
		}
	}
	r.Verified, r.Dirty = status.GroupVerified(st.Verified, time.Now()), status.GroupDirty(st.Dirty)
	return r
}

// unavailablePartitions returns the partitions that are recovering or stale, in ascending order.
func (n *Node) unavailablePartitions() []uint16 {
	v := n.view.Load()
	if v == nil {
		return nil
	}
	return n.repair.recovery.UnavailablePartitions(v.Ring.Partitions())
}

// Whole reports whether this node is in sync, which means that it knows of nothing left to repair:
//
//   - It stores no hints and no misplaced records.
//   - None of its partitions is recovering, needs repair, or is rebuilding its Merkle tree.
//   - Anti-entropy has verified each partition with each other owner since a member last went down
//     or came back. Until then, a replica may lack a write for which there is no hint.
//
// In addition, all members must have been in sync at some time since one of them last lost data.
func (n *Node) Whole() bool { return n.isLocallyInSync() && len(n.losses.Open()) == 0 }

// isLocallyInSync is like Whole, but ignores open data-loss incidents.
func (n *Node) isLocallyInSync() bool {
	r := n.Repair()
	if _, counted := n.repair.antiEntropy.MisplacedRecords(); !counted {
		return false
	}
	isUnverified := slices.ContainsFunc(r.Verified, func(v httpapi.Verified) bool { return v.Never > 0 })
	return len(r.Hints)+len(r.Dirty)+len(r.Unsure)+r.Rebuilding == 0 && r.Strays.Records == 0 && !isUnverified
}
