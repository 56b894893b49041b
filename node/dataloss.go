package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/props"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/ring"
	"cartwheel/storage"
)

const (
	lossFile     = "data-loss.json"
	lossDocument = "loss" // its name in gossip, where every byte counts

	// lossPushTimeout limits the push of a new report to the live members. Gossip reaches the rest.
	lossPushTimeout = 3 * time.Second
)

// openLosses loads the record of data loss. It comes before the store, which may find corruption
// while it opens.
func (n *Node) openLosses() error {
	saved, err := n.dir.LoadIfIntact(lossFile)
	if err != nil {
		return fmt.Errorf("read the data-loss reports: %w", err)
	}
	n.losses, err = dataloss.New(dataloss.Config{
		Self: n.dir.Node(), Name: n.cfg.Name, Run: n.run,
		Save:    func(data []byte) error { return n.inventory.Save(lossFile, data) },
		Buckets: func() []props.Properties { return n.props.Set().InUse() },
		Publish: n.publishLosses, InSync: n.allInSync, RolledBack: n.forgotStart, Logger: n.log,
	}, saved)
	if _, damaged := n.dir.Load(lossFile); err != nil || errors.Is(damaged, datadir.ErrDamaged) {
		n.log.Warn("a metadata file is corrupt; fetching it from the other members", "file", lossFile)
		n.inventory.MarkLost(lossFile)
	}
	return nil
}

func (n *Node) publishLosses(ctx context.Context, document []byte) {
	if g := n.gossip.Load(); g != nil {
		ctx, cancel := context.WithTimeout(ctx, lossPushTimeout)
		defer cancel()
		g.Broadcast(ctx, lossDocument, document)
	}
}

// DataLoss returns the data loss that no operator has acknowledged yet, oldest first.
func (n *Node) DataLoss() []dataloss.Incident { return n.losses.Unacknowledged() }

// describeLoss describes the oldest data loss that is not acknowledged, or returns "".
func (n *Node) describeLoss() string {
	if losses := n.DataLoss(); len(losses) > 0 {
		return losses[0].String()
	}
	return ""
}

// allInSync reports whether every member has nothing left to repair. It asks the other members only
// if this node is in sync itself.
func (n *Node) allInSync(ctx context.Context) bool {
	v := n.view.Load()
	if v == nil || !v.Ring.Settled() || !n.inSync() {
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

// recoverAll marks all partitions as recovering, and records why.
func (n *Node) recoverAll(cause dataloss.Cause, name string) {
	n.repair.recovery.MarkAllRecovering()
	n.losses.ReportStore(cause, name)
}

// storeIncident names the incident in which this process finds that its store is not the latest one.
// There are several ways to find that out, and they all describe one event.
func (n *Node) storeIncident() string { return fmt.Sprint("store of run ", n.run) }

// forgotStart handles the discovery that another member knows a start of this node that this node does
// not remember. That proves no rollback if the file with the starts was lost by itself, so the node
// then only compares its data with the other members.
func (n *Node) forgotStart() {
	if n.lostDocument(lossDocument) {
		n.repair.recovery.MarkAllRecovering()
		return
	}
	n.rolledBack()
}

// rolledBack handles the discovery that the store is an old copy.
func (n *Node) rolledBack() {
	n.log.Warn("this node's store is missing recent changes because it is an old copy or has lost data; " +
		"the node serves no reads until anti-entropy has verified its partitions")
	n.losses.AwaitRing(n.newestRing.Load()) // the proof may have arrived before the current ring
	n.recoverAll(dataloss.RolledBack, n.storeIncident())
}

func isJoining(r *ring.Ring, uuid string) bool {
	i, member := r.Index(uuid)
	return member && r.Members()[i].Status == ring.StatusJoining
}

// missedRings handles a ring document that proves the data directory to be from before a membership
// change. It runs before that document is saved, so a crash cannot make the node forget the proof.
func (n *Node) missedRings(current ring.Document) error {
	if membership.Removed(&current, n.dir.Node()) {
		return nil // the node is about to exit
	}
	if err := n.repair.ledger.Rewind(current.Version); err != nil {
		return fmt.Errorf("record that the data directory is an old copy: %w", err)
	}
	n.losses.AwaitRing(current.Version)
	n.rolledBack()
	return nil
}

// corruptionObserver connects the store's reports of corruption to repair and to the record of data loss.
func (n *Node) corruptionObserver() (o storage.Observer) {
	var count atomic.Int64
	o.StoreCorrupt = func(name string) {
		switch {
		case name != "":
			n.repair.recovery.MarkAllRecovering()
			n.losses.ReportCorruption(name, dataloss.Scope{All: true})
		case n.rings.Load() == nil: // while the store opens, all corrupt files are one incident
			n.recoverAll(dataloss.Corruption, n.storeIncident())
		default:
			n.recoverAll(dataloss.Corruption, fmt.Sprint("corruption ", n.run, count.Add(1)))
		}
	}
	o.RecordCorrupt = func(k storage.Key) {
		n.repair.recovery.MarkCorrupt(k.Partition, k.Name)
		n.losses.ReportCorruption(k.Name, dataloss.Scope{Partitions: []uint16{k.Partition}, NVal: n.nValOf(k.Name)})
	}
	o.HintCorrupt = func(name string) {
		n.losses.ReportCorruption("hint "+name, dataloss.Scope{Hints: true, NVal: n.nValOf(name)})
	}
	return o
}

// nValOf returns the n_val of a key's bucket. It returns 0 if the name is that of a block, or if the
// cluster's default is not known yet.
func (n *Node) nValOf(name string) int {
	if _, err := ring.ParseName(name); err != nil || n.view.Load() == nil {
		return 0
	}
	return n.props.NVal(name)
}

// removalRisk implements membership.ChangerConfig.RemovalRisk.
func (n *Node) removalRisk(doc ring.Document, uuids []string) (string, error) {
	r := n.rings.Load().now
	if r.Version() != doc.Version {
		var err error
		if r, err = ring.New(doc); err != nil {
			return "", err
		}
	}
	return n.losses.RemovalRisk(r, uuids).Text, nil
}
