package nodetest

import (
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// StorageKey returns the key under which the store keeps a key of bucket b.
func (m *Node) StorageKey(key string) storage.Key {
	return m.storageKeyOf(ring.Key{Bucket: "b", Key: key})
}

func (m *Node) storageKeyOf(k ring.Key) storage.Key {
	return storage.Key{Partition: m.View().Ring.Partition(k.Name()), Name: k.Name()}
}

// LocalObject returns the node's own replica of a key of bucket b.
func (m *Node) LocalObject(key string) vclock.Object {
	m.Env.T.Helper()
	o, err := m.Store.Get(m.StorageKey(key))
	if err != nil {
		m.Env.T.Fatalf("%s: read the local replica of %s: %v", m.Config.Name, key, err)
	}
	return o
}

// NewObject returns an object with a single write or tombstone, whose dot is from the given
// incarnation.
func NewObject(incarnation uint64, at vclock.Time, deleted bool) vclock.Object {
	w := vclock.Write{Time: at, Deleted: deleted, ContentType: "text/plain"}
	if !deleted {
		w.Value = []byte("v")
	}
	return vclock.Record{}.Put(w, vclock.NewActors(incarnation)).Object
}

// StoreObject merges an object directly into the stores of the nodes, bypassing the coordinator.
func (env *Env) StoreObject(k ring.Key, o vclock.Object, nodes ...*Node) {
	env.T.Helper()
	for _, m := range nodes {
		m.merge(m.storageKeyOf(k), "", o)
	}
}

// StoreHint stores an object on this node as a hint for an owner.
func (m *Node) StoreHint(owner *Node, k ring.Key, o vclock.Object) {
	m.Env.T.Helper()
	m.merge(m.storageKeyOf(k), owner.Self().UUID, o)
}

// MergeLocally stores an object as a delayed message would. It stores a hint if hint is the UUID of
// an owner, and a local replica if hint is empty.
func (m *Node) MergeLocally(key, hint string, o vclock.Object) {
	m.Env.T.Helper()
	m.merge(m.StorageKey(key), hint, o)
}

func (m *Node) merge(key storage.Key, hint string, o vclock.Object) {
	m.Env.T.Helper()
	key.Hint = hint
	done := make(chan error, 1)
	m.Store.Merge(storage.Merge{Key: key, Object: o, Done: func(err error) { done <- err }})
	Must(m.Env.T, <-done)
}

// MergedObjects returns the merged replicas of all keys on the nodes, by name.
func MergedObjects(nodes ...*Node) map[string]vclock.Object {
	all := map[string]vclock.Object{}
	for _, m := range nodes {
		for partition := range m.View().Ring.Partitions() {
			if err := m.ReplicaStore.Scan(uint16(partition), "", nil, func(name string, o vclock.Object, _ error) bool {
				all[name], _ = vclock.Merge(all[name], o)
				return true
			}); err != nil {
				m.Env.T.Fatal(err)
			}
		}
	}
	return all
}

// CountMissing returns how many of the keys of bucket b are not in the node's store.
func (env *Env) CountMissing(m *Node, keys []string) (n int) {
	if m.View() == nil {
		return len(keys)
	}
	for _, k := range keys {
		if o, err := m.Store.Get(m.StorageKey(k)); err != nil || o.Missing() {
			n++
		}
	}
	return n
}

// WantRecord fails the test if the key has been reaped. reason says why it must not have been.
func (m *Node) WantRecord(key, reason string) {
	m.Env.T.Helper()
	if m.LocalObject(key).Missing() {
		m.Env.T.Errorf("%s has dropped %s, although %s", m.Config.Name, key, reason)
	}
}
