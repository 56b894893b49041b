package recovery

import (
	"fmt"

	"cartwheel/storage"
	"cartwheel/vclock"
)

// Store is the store as the local replica uses it. Its Get and Put fail for stale records. Reads
// from the store's memory pass through unchecked, because the replica calls [Guard.IsUnavailable]
// before and after them.
type Store struct {
	*storage.Store
	guard *Guard
}

// WrapStore returns s with the guard's checks applied.
func (g *Guard) WrapStore(s *storage.Store) Store { return Store{s, g} }

// checkKey returns an error if the record or hint with key k is stale. Corruption anywhere in the
// store makes all hints stale.
func (g *Guard) checkKey(k storage.Key) error {
	if k.Hint != "" {
		return g.CheckStore()
	}
	return g.CheckPartition(k.Partition)
}

// Get reads an object unless it is stale. It checks again after the read, because the read may
// uncover corruption.
func (s Store) Get(k storage.Key) (vclock.Object, error) {
	if err := s.guard.checkKey(k); err != nil {
		return vclock.Object{}, err
	}
	o, err := s.Store.Get(k)
	if err == nil {
		err = s.guard.checkKey(k)
	}
	return o, err
}

// Put writes a new value unless the key's record is stale. The stale siblings would be replicated
// together with the new value, so Put then fails like a read-only store, and another owner assigns
// the version.
func (s Store) Put(p storage.Put) {
	if err := s.guard.checkKey(p.Key); err != nil {
		p.Done(vclock.Object{}, fmt.Errorf("%w: %w", storage.ErrFenced, err))
		return
	}
	s.Store.Put(p)
}

// MergeFunc merges an object into a local record, and calls done with the result.
type MergeFunc = func(partition uint16, name string, o vclock.Object, done func(error))

// WrapHintMerge wraps the function that delivers this node's hints to its own records, so that the
// function fails while any part of the store is stale. Corruption makes all hints stale, but only
// some partitions. A stale hint that was merged into one of the other partitions would be served
// and never revalidated.
func (g *Guard) WrapHintMerge(merge MergeFunc) MergeFunc {
	return func(partition uint16, name string, o vclock.Object, done func(error)) {
		if err := g.CheckStore(); err != nil {
			done(err)
			return
		}
		merge(partition, name, o, done)
	}
}
