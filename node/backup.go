package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/internal/repair/transfer"
	"cartwheel/ring"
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

		View: n.cluster, Call: n.peers.Call, Store: n.copies, Properties: savedProps{n.propSync},
		Sum: k.Sum, Unsure: n.repair.doubtful, Hinted: n.hintedIn, ScanHints: n.scanHints,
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
	_, err := n.repair.giveAway(func() ([]byte, error) { return nil, n.store.Scan(scan) })
	return err
}

// A restore applies bucket properties in batches, because applying takes time in proportion to the number of all buckets, on
// every member. The limit in time keeps the check that a bucket is empty close to the change that relies on it.
const (
	propsBatch       = 1000
	propsBatchWithin = 100 * time.Millisecond
)

// savedProps implements backup.Properties.
type savedProps struct{ *propsync.Service }

func (p savedProps) Encode() ([]byte, error) { return p.Props.Encode() }

func (p savedProps) Lossy(name string) bool {
	key, err := ring.ParseName(name)
	return err == nil && p.Set().Bucket(key.Type, key.Bucket).Lossy()
}

func (p savedProps) Restore(ctx context.Context, document []byte, o backup.Options) (told []string, err error) {
	var only ring.Key
	if o.Bucket != "" {
		if only, err = ring.ParseName(o.Bucket); err != nil {
			return nil, fmt.Errorf("%w: %w", backup.ErrRequest, err)
		}
	}
	changes, told, err := p.Set().Lacking(document, only.Type, only.Bucket, o.Revive)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", backup.ErrRequest, err)
	}
	var (
		batch []props.Change
		began time.Time
	)
	for i, c := range changes {
		if len(batch) == 0 {
			began = time.Now()
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		typ, bucket, text := c.Target()
		text += ": properties restored from the backup"
		if harmless, left := c.Harmless(p.Set()); len(left) > 0 {
			empty, err := p.BucketEmpty(ctx, typ, bucket)
			if err != nil {
				return nil, err
			}
			if !empty {
				c, text = harmless, fmt.Sprintf("%s, except %s, because it is not empty", text, strings.Join(left, ", "))
			}
		}
		if told = append(told, text); o.DryRun {
			continue
		}
		// A type is applied at once, because the changes of its buckets are compared with its properties.
		if batch = append(batch, c); bucket != "" && i < len(changes)-1 && len(batch) < propsBatch && time.Since(began) < propsBatchWithin {
			continue
		}
		if err := p.ApplyAll(ctx, batch); err != nil {
			return nil, err
		}
		batch = nil
	}
	return told, nil
}
