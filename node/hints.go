package node

import (
	"sync/atomic"

	"cartwheel/hintedhandoff"
	"cartwheel/storage"
)

// hintStore adapts the store for hinted handoff.
type hintStore struct {
	store *storage.Store
	drops *atomic.Uint64 // see repair.drops
}

func (h hintStore) Hints() []hintedhandoff.Count {
	var counts []hintedhandoff.Count
	for _, c := range h.store.Hints() {
		counts = append(counts, hintedhandoff.Count{Owner: c.Owner, Hints: c.Count, Bytes: c.Bytes})
	}
	return counts
}

func (h hintStore) Scan(owner string, partition uint16, name string, visit func(hintedhandoff.Hint) bool) error {
	s := storage.Scan{Hint: owner, AllPartitions: true, Visit: func(i storage.Item) bool {
		return visit(hintedhandoff.Hint{Partition: i.Key.Partition, Name: i.Key.Name, Object: i.Object, Err: i.Err})
	}}
	if name != "" {
		s.After = storage.Key{Hint: owner, Partition: partition, Name: name}
	}
	return h.store.Scan(s)
}

func (h hintStore) Drop(owner string, partition uint16, name string, digest uint64, done func(bool, error)) {
	h.drops.Add(1)
	h.store.Drop(storage.Drop{Key: storage.Key{Hint: owner, Partition: partition, Name: name}, Digest: digest, Done: done})
}
