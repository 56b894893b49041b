package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"cartwheel/internal/data/claims"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/recovery"
	"cartwheel/ring"
)

const (
	reapEpochsFile = "reaped.json"     // the reap epochs
	reapCountsFile = "tombstones.json" // the tombstone counts at the last clean shutdown
)

// defaultCandidateBytes limits the lists of records to reap on a node without a memory limit.
const defaultCandidateBytes = 256 << 20

// openReapState loads the reap epochs and creates the tombstone counts. It must run before the
// store opens, because the store reports commits and corruption from the start.
func (n *Node) openReapState() error {
	data, err := n.dir.LoadIfIntact(reapEpochsFile)
	if err != nil {
		return fmt.Errorf("read the tombstone reaping history: %w", err)
	}
	n.repair.reapEpochs = reap.NewEpochs(data, func(data []byte) error { return n.dir.Save(reapEpochsFile, data) })
	n.repair.reapCounts = reap.NewCounts(n.reapRules, int(cmp.Or(n.cfg.Memory/16, defaultCandidateBytes)))
	return nil
}

// reapRules returns the properties of a key's bucket that decide when its records are reaped.
func (n *Node) reapRules(name string) (b reap.Bucket) {
	if claims.IsClaim(name) {
		return reap.Bucket{MaxTTL: claims.Period, HoldsIDs: true}
	}
	if key, err := ring.ParseName(name); err == nil {
		bucket := n.props.Set().Bucket(key.Type, key.Bucket)
		if b.LastWriteWins = bucket.Lossy(); bucket.TTLEver {
			b.MaxTTL = bucket.TTL
		}
	}
	return b
}

// loadReapCounts loads the tombstone counts of the last clean shutdown. If they are missing or stale, or if the store is
// not known to be at the commit of that shutdown, it schedules a rebuild of the Merkle trees, whose scan recounts the tombstones.
func (n *Node) loadReapCounts(isAsSaved bool) error {
	data, err := n.dir.LoadIfIntact(reapCountsFile)
	if err != nil {
		return fmt.Errorf("read the tombstone counts: %w", err)
	}
	if !isAsSaved || !n.repair.reapCounts.Load(data, n.store.FormerRun()) {
		n.repair.antiEntropy.Rebuild()
	}
	return nil
}

func (n *Node) saveReapCounts() error {
	data, err := n.repair.reapCounts.Save(n.incarnation, n.store.LowOnSpace() == nil)
	if err == nil {
		err = n.dir.Save(reapCountsFile, data)
	}
	if err != nil {
		return fmt.Errorf("save the tombstone counts: %w", err)
	}
	return nil
}

func (n *Node) newReaper() *reap.Reaper {
	r := &n.repair
	return reap.New(wire(n, reap.Config{
		View: n.clusterView, Call: n.peers.Call, Store: n.store, Counts: r.reapCounts, Epochs: r.reapEpochs, Grace: &r.grace,
		Local: reapRepairState{n}, Wait: r.throttle.Wait, Quarantine: recovery.NewQuarantine(n.dir.AccessPath(), n.clusterView, n.log).Add,
		Settle: n.settleKey, After: n.cfg.ReapAfter, Now: n.clocks.Now, RemovalTime: n.clocks.RemovalTime, Logger: n.log,
		AwaitsRestore: n.losses.HasEmptiedPartitions,
	}))
}

// settleTimeout limits a Paxos round that the reaper has asked for.
const settleTimeout = 5 * time.Second

// settleKey implements [reap.Config].Settle.
func (n *Node) settleKey(ctx context.Context, name string) error {
	key, err := ring.ParseName(name)
	if err != nil {
		return err
	}
	return n.linearizable.Settle(ctx, key, settleTimeout)
}

// reapRepairState gives the reaper the node's state of repair, and lets the reaper start a
// recovery.
type reapRepairState struct{ n *Node }

// CheckMisplaced returns why this node may have misplaced records, or "" if it has none. drops is
// the number of deletions of hints and misplaced records that this process has started.
func (m reapRepairState) CheckMisplaced() (reason string, drops uint64) {
	switch partitions, counted := m.n.repair.antiEntropy.MisplacedRecords(); {
	case len(partitions) > 0:
		reason = "has misplaced records to transfer to their owners"
	case !counted:
		reason = "is still counting its records"
	}
	return reason, m.n.repair.drops.Load()
}

// CheckStore returns an error if any part of the store is stale.
func (m reapRepairState) CheckStore() error { return m.n.repair.recovery.CheckStore() }

// CheckPartition returns an error if the records of a partition are stale.
func (m reapRepairState) CheckPartition(partition uint16) error {
	return m.n.repair.recovery.CheckPartition(partition)
}

func (m reapRepairState) IsRecovering(partition uint16) bool {
	return m.n.repair.recovery.IsRecovering(partition)
}

func (m reapRepairState) MarkRecovering(partition uint16) {
	m.n.repair.recovery.MarkRecovering(partition)
}

// ReportRollback handles a store that has missed reap rounds. It marks all partitions as
// recovering, and reports data loss unless this node is a joining member. That exception is safe
// because the reaper calls ReportRollback only after other members have confirmed the ring. The
// other rollback checks cannot make it, because an old copy may date from the time when the node
// was joining.
func (m reapRepairState) ReportRollback() {
	if isJoining(m.n.ringState.Load().current, m.n.dir.Node()) {
		m.n.repair.recovery.MarkAllRecovering() // An empty store looks old, but a new member has lost nothing.
		return
	}
	m.n.onRollback()
}

// ReportLostHints reports data loss for the hints from before the given reap epoch, which are about to be
// quarantined.
func (m reapRepairState) ReportLostHints(epoch uint64) {
	m.n.losses.ReportCorruption(fmt.Sprint("hints before round ", epoch), dataloss.Scope{Hints: true})
}

// Reaping returns the status of this node's tombstones and expiring records.
func (n *Node) Reaping() reap.Status { return n.repair.reaper.Status() }
