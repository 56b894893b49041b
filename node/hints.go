package node

import (
	"sync/atomic"

	"cartwheel/hintedhandoff"
	"cartwheel/storage"
)

// hints gives hintedhandoff the hints in the node's store.
type hints struct {
	store  *storage.Store
	passed *atomic.Uint64 // counts drops
}

func (h hints) Hints() []hintedhandoff.Count {
	var counts []hintedhandoff.Count
	for _, c := range h.store.Hints() {
		counts = append(counts, hintedhandoff.Count{Owner: c.Owner, Hints: c.Count, Bytes: c.Bytes})
	}
	return counts
}

func (h hints) Scan(owner string, partition uint16, name string, visit func(hintedhandoff.Hint) bool) error {
	s := storage.Scan{Hint: owner, AllPartitions: true, Visit: func(i storage.Item) bool {
		return visit(hintedhandoff.Hint{Partition: i.Key.Partition, Name: i.Key.Name, Object: i.Object, Err: i.Err})
	}}
	if name != "" {
		s.After = storage.Key{Hint: owner, Partition: partition, Name: name}
	}
	return h.store.Scan(s)
}

func (h hints) Drop(owner string, partition uint16, name string, digest uint64, done func(bool, error)) {
	h.passed.Add(1)
	h.store.Drop(storage.Drop{Key: storage.Key{Hint: owner, Partition: partition, Name: name}, Digest: digest, Done: done})
}
