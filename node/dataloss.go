package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/claims"
	"cartwheel/internal/data/props"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/ring"
	"cartwheel/storage"
)

const (
	lossFile     = "data-loss.json"
	lossDocument = "loss" // short, because it is sent in size-limited gossip metadata

	// lossPushTimeout limits the push of a new report to the live members. Gossip reaches the rest.
	lossPushTimeout = 3 * time.Second
)

// openDataLoss loads the data-loss reports. If their file is corrupt, it marks the file as lost and
// starts without reports. It must run before the store opens, because the store may report
// corruption while it opens.
func (n *Node) openDataLoss() error {
	saved, err := n.dir.Load(lossFile)
	isDamaged := errors.Is(err, datadir.ErrDamaged)
	if datadir.IsUnreadable(err) {
		return fmt.Errorf("read the data-loss reports: %w", err)
	}
	n.losses, err = dataloss.New(wire(n, dataloss.Config{
		Self: n.dir.Node(), Name: n.cfg.Name, Run: n.incarnation,
		Save:    func(data []byte) error { return n.inventory.Save(lossFile, data) },
		Buckets: func() []props.Properties { return n.props.Set().InUse() },
		Publish: n.publishLosses, InSync: n.isClusterInSync, RolledBack: n.onForgottenStart, CompareKeys: n.compareLinearizableKeys, Logger: n.log,
		RolledBackTo: func(run uint64) {
			if !n.isDocumentLost(lossDocument) {
				n.witness.RolledBackTo(run)
			}
		},
	}), saved)
	if err != nil || isDamaged {
		n.log.Warn("a metadata file is corrupt; fetching it from the other members", "file", lossFile)
		n.inventory.MarkLost(lossFile)
	}
	return nil
}

// publishLosses pushes the encoded data-loss reports to the members that are up. It does nothing
// before the node has joined.
func (n *Node) publishLosses(ctx context.Context, document []byte) {
	if g := n.gossip.Load(); g != nil {
		ctx, cancel := context.WithTimeout(ctx, lossPushTimeout)
		defer cancel()
		g.Broadcast(ctx, lossDocument, document)
	}
}

// DataLoss returns the data loss that no operator has acknowledged yet, oldest first.
func (n *Node) DataLoss() []dataloss.Incident { return n.losses.Unacknowledged() }

// describeOldestLoss describes the oldest unacknowledged data loss, or returns "" if there is none.
func (n *Node) describeOldestLoss() string {
	if losses := n.DataLoss(); len(losses) > 0 {
		return losses[0].String()
	}
	return ""
}

// isClusterInSync reports whether no member has anything left to repair. It returns false before
// the node has joined, and during a membership change. It queries the other members only if this
// node is in sync itself.
func (n *Node) isClusterInSync(ctx context.Context) bool {
	v := n.view.Load()
	if v == nil || !v.Ring.Settled() || !n.isLocallyInSync() {
		return false
	}
	var others []string
	for i, m := range v.Ring.Members() {
		if i != v.Self {
			others = append(others, m.UUID)
		}
	}
	return n.monitor.Collector().AreInSync(ctx, others) && n.view.Load().Ring == v.Ring
}

// recoverAllPartitions marks all partitions as recovering, and reports a data-loss incident with
// the given cause and name.
func (n *Node) recoverAllPartitions(cause dataloss.Cause, name string) {
	n.actors.RecordRollback() // The store reports a rollback of the memory as corruption.
	n.repair.recovery.MarkAllRecovering()
	n.losses.ReportStore(cause, name)
}

// storeIncidentName returns the name of the incident in which this process finds that its store has
// lost data. Several checks can detect the same loss, and the shared name makes it one incident.
func (n *Node) storeIncidentName() string { return fmt.Sprint("store of run ", n.incarnation) }

// onForgottenStart marks all partitions as recovering, because another member knows of a start of
// this node that the local data-loss reports lack. That proves a rollback, which onForgottenStart
// reports as data loss, unless the file with the reports was itself lost.
func (n *Node) onForgottenStart() {
	if n.isDocumentLost(lossDocument) {
		n.store.ResetDerived()
		n.repair.recovery.MarkAllRecovering()
		return
	}
	n.onRollback()
}

// onRollback is called when the store turns out to be an old copy. It marks all partitions as
// recovering, and reports the data loss.
func (n *Node) onRollback() {
	n.log.Warn("this node's store is missing recent changes because it is an old copy or has lost data; " +
		"the node serves no reads until anti-entropy has verified its partitions")
	n.store.RetireContinuedActors()
	n.store.ResetDerived()
	n.losses.AwaitRing(n.newestRingVersion.Load())                       // The rollback may be detected before the current ring arrives.
	if n.mayHaveConsistentTypes() || n.props.Set().HasAutomaticTypes() { // The very next ring may open the built-in type.
		n.repair.antiEntropy.AwaitRing(n.newestRingVersion.Load())
	}
	n.recoverAllPartitions(dataloss.RolledBack, n.storeIncidentName())
	n.witness.Resolve()
}

// onMissedRings handles a ring document that is so far ahead that the data directory must be an old
// copy from before a membership change. Unless that ring has removed this node, it invalidates the
// reap epochs, which makes the store stale, and calls onRollback. It runs before the document is
// saved, because otherwise a crash could erase the evidence of the rollback.
func (n *Node) onMissedRings(current ring.Document) error {
	if membership.IsRemoved(&current, n.dir.Node()) {
		return nil // The node is about to exit.
	}
	if err := n.repair.reapEpochs.Rewind(current.Version); err != nil {
		return fmt.Errorf("record that the data directory is an old copy: %w", err)
	}
	n.losses.AwaitRing(current.Version)
	if len(current.ConsistentTypes) > 0 {
		n.repair.antiEntropy.AwaitRing(current.Version)
	}
	n.onRollback()
	return nil
}

// corruptionObserver returns a store observer that starts the recovery of corrupt data and reports
// it as data loss.
func (n *Node) corruptionObserver() (o storage.Observer) {
	var count atomic.Int64
	var droppingIDs sync.Map
	o.StoreCorrupt = func(name string) {
		switch {
		case name != "":
			n.repair.recovery.MarkAllRecovering()
			n.losses.ReportCorruption(name, dataloss.Scope{All: true})
		case n.ringState.Load() == nil: // All corruption that is found while the store opens is one incident.
			n.recoverAllPartitions(dataloss.Corruption, n.storeIncidentName())
		default:
			n.recoverAllPartitions(dataloss.Corruption, fmt.Sprint("corruption ", n.incarnation, count.Add(1)))
		}
		if n.ringState.Load() == nil {
			n.witness.Resolve() // The corruption may have destroyed the last commits, which is not a rollback.
		}
	}
	o.RecordCorrupt = func(k storage.Key) {
		n.repair.recovery.MarkCorrupt(k.Partition, k.Name)
		n.losses.ReportCorruption(k.Name, dataloss.Scope{Partitions: []uint16{k.Partition}, NVal: n.nValOf(k.Name)})
		if claims.IsClaim(k.Name) && n.view.Load() != nil { // Without a view, the store may still be opening.
			n.dropCorruptID(k, &droppingIDs)
		}
	}
	o.MetadataCorrupt = func() {
		// No record is lost. The recovery raises the floor, which replaces the store's promises.
		if n.mayHaveConsistentTypes() {
			n.repair.recovery.MarkAllRecovering()
		}
	}
	o.HintCorrupt = func(name string) {
		n.losses.ReportCorruption("hint "+name, dataloss.Scope{Hints: true, NVal: n.nValOf(name)})
	}
	return o
}

// dropCorruptID quarantines the corrupt record of a stored request id. No operator can overwrite or delete that record, so
// without another replica it would fail every backup. It does not block.
//
// dropping holds the keys of the drops in flight. A drop reads the record and reports it again, so a drop that fails would
// otherwise start the next one.
func (n *Node) dropCorruptID(k storage.Key, dropping *sync.Map) {
	if _, isInFlight := dropping.LoadOrStore(k, true); isInFlight {
		return
	}

	n.store.Drop(storage.Drop{Key: k, Done: func(_ bool, err error) {
		dropping.Delete(k)
		if err != nil {
			n.log.Warn("could not remove a corrupt stored request id; the next scrub tries again", "partition", k.Partition, "err", err)
		}
	}})
}

// mayHaveConsistentTypes reports whether the ring lists a consistent bucket type. Before a ring is
// installed, it reads the saved ring, and returns true if that is unreadable.
func (n *Node) mayHaveConsistentTypes() bool {
	if r := n.ringState.Load(); r != nil {
		return len(r.current.ConsistentTypes()) > 0
	}
	data, err := n.dir.Load(membership.RingFile)
	if err != nil {
		return true
	}
	doc, err := ring.DecodeDocument(data)
	return err != nil || len(doc.ConsistentTypes) > 0
}

// nValOf returns the n_val of a key's bucket. It returns 0 if name identifies a corrupt block
// instead of a key, or if the cluster's default is not known yet.
func (n *Node) nValOf(name string) int {
	if _, err := ring.ParseName(name); err != nil || n.view.Load() == nil {
		return 0
	}
	return n.props.NVal(name)
}
