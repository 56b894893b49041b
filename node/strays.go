package node

import (
	"context"
	"sync/atomic"

	"cartwheel/internal/repair/cleanup"
	"cartwheel/storage"
)

// readsPerMove is how many records may be read at the price of moving one.
const readsPerMove = 16

// openCleanup creates the components that transfer misplaced records to their owners.
func (n *Node) openCleanup() {
	n.repair.cleanupPeers = &cleanup.PeerService{
		View: n.cluster, Call: n.peers.Call, Replicas: n.copies, NValsHash: n.nValsHash, Recovering: n.unavailablePartitions,
	}
	n.repair.strays = cleanup.New(cleanup.Config{
		View: n.cluster, Found: n.straysFound, Store: strayRecords{n.store, &n.repair.passed}, Grace: &n.repair.grace,
		Agree: n.repair.cleanupPeers.ConfirmOwners, Has: cleanup.Ask(n.peers.Call), Sender: n.repair.sender, Logger: n.log,
		Read: func(ctx context.Context, records int) error {
			return n.repair.throttle.Wait(ctx, (records+readsPerMove-1)/readsPerMove)
		},
	})
}

// straysFound says which partitions have strays, as the trees count them.
func (n *Node) straysFound() (found []cleanup.Found) {
	list, _ := n.repair.keeper.Strays()
	for _, s := range list {
		found = append(found, cleanup.Found{Partition: s.Partition, Records: s.Keys, Sum: s.Sum})
	}
	return found
}

// strayRecords is the node's own records.
type strayRecords struct {
	store  *storage.Store
	passed *atomic.Uint64 // counts drops
}

func (s strayRecords) Scan(partition uint16, after string, visit func(cleanup.Record) bool) error {
	r := storage.Scan{Partition: partition, Visit: func(i storage.Item) bool {
		return visit(cleanup.Record{Name: i.Key.Name, Object: i.Object, Err: i.Err})
	}}
	if after != "" {
		r.After = storage.Key{Partition: partition, Name: after}
	}
	return s.store.Scan(r)
}

func (s strayRecords) Drop(partition uint16, name string, digest uint64, done func(bool, error)) {
	s.passed.Add(1)
	s.store.Drop(storage.Drop{Key: storage.Key{Partition: partition, Name: name}, Digest: digest, Done: done})
}
