package node

import (
	"context"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/internal/repair/transfer"
	"cartwheel/storage"
)

// backups makes and restores backups.
type backups struct {
	*backup.Service
	unpaced *transfer.Receiver // of cluster.KindBackupItems
}

func (n *Node) newBackups() *backups {
	return &backups{
		Service: backup.New(n.backupConfig()),
		unpaced: transfer.NewReceiver(transfer.ReceiverConfig{
			View: n.cluster, Store: n.copies, Pause: func(int) time.Duration { return 0 }, MaxBytes: n.cfg.budgets().Transfers,
		}),
	}
}

func (n *Node) backupConfig() backup.Config {
	k := n.repair.keeper
	return backup.Config{
		MaxBlockBytes: backup.BlockLimit(n.cfg.Memory),

		View: n.cluster, Call: n.peers.Call, Store: n.copies, Properties: propsync.BackupProperties{Service: n.propSync},
		Sum: k.Sum, Unsure: n.repair.recovery.IsUnavailable, Hinted: n.hintedIn, ScanHints: n.scanHints,
		Missed: k.MarkDirty, Wait: n.repair.throttle.Move,
		Paced: n.restoreSender(cluster.KindItems), Fast: n.restoreSender(cluster.KindBackupItems),
		DataLoss: n.describeLoss, ErrCorrupt: storage.ErrCorrupt,
		ReapNumber: n.repair.ledger.Number, HoldReaping: func() func() { return n.repair.grace.Hold().Release },
	}
}

// restoreSender returns a sender that does not wait for the throttle: a restore does that between its steps.
func (n *Node) restoreSender(kind cluster.Kind) *transfer.Sender {
	return transfer.NewSender(transfer.SenderConfig{
		Version: n.ringVersion,
		Wait:    func(ctx context.Context, _ int) error { return ctx.Err() },
		Call: func(ctx context.Context, member string, _ cluster.Kind, payload []byte) ([]byte, error) {
			return n.peers.Call(ctx, member, kind, payload)
		},
	})
}

// hintedIn returns the members for which this node keeps hints of a partition.
func (n *Node) hintedIn(partition uint16) (owners []string, err error) {
	for _, h := range n.store.Hints() {
		err := n.store.Scan(storage.Scan{Hint: h.Owner, Partition: partition, Visit: func(storage.Item) bool {
			owners = append(owners, h.Owner)
			return false
		}})
		if err != nil {
			return nil, err
		}
	}
	return owners, nil
}

// scanHints visits the hints of a partition for one owner. Like hintNames, it fails if the store is stale.
func (n *Node) scanHints(owner string, partition uint16, after string, visit backup.Visitor) error {
	scan := storage.Scan{Hint: owner, Partition: partition, Visit: func(i storage.Item) bool {
		return visit(i.Key.Name, i.Object, i.Err)
	}}
	if after != "" {
		scan.After = storage.Key{Hint: owner, Partition: partition, Name: after}
	}
	return n.repair.recovery.IfCurrent(func() error { return n.store.Scan(scan) })
}
