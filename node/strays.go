package node

import (
	"context"
	"sync/atomic"

	"cartwheel/internal/repair/cleanup"
	"cartwheel/storage"
)

// readsPerMove is the number of record reads that the throttle counts as one transferred object.
const readsPerMove = 16

// openCleanup creates the components that transfer misplaced records to their owners.
func (n *Node) openCleanup() {
	n.repair.cleanupPeers = &cleanup.PeerService{
		View: n.clusterView, Call: n.peers.Call, Replicas: n.replicaStore, NValsHash: n.nValsHash, Recovering: n.unavailablePartitions,
	}
	n.repair.cleanup = cleanup.New(cleanup.Config{
		View: n.clusterView, Found: n.misplacedPartitions, Store: cleanupStore{n.store, &n.repair.drops}, Grace: &n.repair.grace,
		Agree: n.repair.cleanupPeers.ConfirmOwners, Has: cleanup.Ask(n.peers.Call), Sender: n.repair.sender, Logger: n.log,
		Read: func(ctx context.Context, records int) error {
			return n.repair.throttle.Wait(ctx, (records+readsPerMove-1)/readsPerMove)
		},
	})
}

// misplacedPartitions returns the partitions that have misplaced records according to the Merkle
// trees.
func (n *Node) misplacedPartitions() (found []cleanup.Found) {
	list, _ := n.repair.antiEntropy.Strays()
	for _, s := range list {
		found = append(found, cleanup.Found{Partition: s.Partition, Records: s.Keys, Sum: s.Sum})
	}
	return found
}

// cleanupStore adapts the store for the cleanup of misplaced records.
type cleanupStore struct {
	store *storage.Store
	drops *atomic.Uint64 // see repair.drops
}

func (s cleanupStore) Scan(partition uint16, after string, visit func(cleanup.Record) bool) error {
	r := storage.Scan{Partition: partition, Visit: func(i storage.Item) bool {
		return visit(cleanup.Record{Name: i.Key.Name, Object: i.Object, Err: i.Err})
	}}
	if after != "" {
		r.After = storage.Key{Partition: partition, Name: after}
	}
	return s.store.Scan(r)
}

func (s cleanupStore) Drop(partition uint16, name string, digest uint64, done func(bool, error)) {
	s.drops.Add(1)
	s.store.Drop(storage.Drop{Key: storage.Key{Partition: partition, Name: name}, Digest: digest, Done: done})
}
