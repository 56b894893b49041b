package scan

import (
	"fmt"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// LocalStore implements [Store]. All fields are required.
type LocalStore struct {
	Store *storage.Store
	Props func() *props.Set
	// IfCurrent calls read unless the store is stale. The hints of a stale store could contain values
	// whose tombstones have been reaped.
	IfCurrent func(read func() error) error
}

// Walk implements [Store].
func (s *LocalStore) Walk(hintsFor string, read func(Walker) error) error {
	set := s.Props()
	isLossy := func(name []byte) bool {
		key, err := ring.ParseName(string(name))
		return err == nil && set.Bucket(key.Type, key.Bucket).Lossy()
	}
	walk := func(names *storage.Cursor) error { return read(storeWalker{names, isLossy}) }

	if hintsFor == "" {
		return s.Store.Range("", walk)
	}
	return s.IfCurrent(func() error { return s.Store.Range(hintsFor, walk) })
}

// HintOwners implements [Store].
func (s *LocalStore) HintOwners() (owners []string) {
	for _, h := range s.Store.Hints() {
		owners = append(owners, h.Owner)
	}
	return owners
}

// Get implements [Store].
func (s *LocalStore) Get(partitions []uint16, names []string, maxBytes int, onDiskWait func()) (objects []vclock.Object, err error) {
	keys := make([]storage.Key, len(names))
	for i, name := range names {
		keys[i] = storage.Key{Partition: partitions[i], Name: name}
	}

	bytes, deadline, preloader := 0, time.Now().Add(slowPageTime), s.Store.NewPreloader()
	for i, key := range keys {
		if preloader.NextStep() {
			onDiskWait()
			preloader.LoadRecords(func(limit int) []storage.Key { return keys[i:min(i+limit, len(keys))] })
		}

		o, err := s.Store.Get(key)
		if err != nil {
			return nil, fmt.Errorf("read its replica of %s: %w", PathOf(key.Name), err)
		}
		objects = append(objects, o)

		bytes += o.Size()
		if bytes >= maxBytes || preloader.IsPast(deadline) {
			break
		}
	}
	return objects, nil
}

// storeWalker adapts the store's iterator to Walker.
type storeWalker struct {
	*storage.Cursor
	isLossy func(name []byte) bool
}

func (w storeWalker) Live() (bool, error) { return w.Cursor.Live(w.isLossy) }

func (w storeWalker) Preload(upcoming []uint16, try func(Walker, uint16)) {
	if w.ShouldPreload() {
		w.Cursor.Preload(upcoming, func(ahead *storage.Cursor, partition uint16) { try(storeWalker{ahead, w.isLossy}, partition) })
	}
}
