package node

import (
	"context"
	"sync/atomic"

	"cartwheel/antientropy"
	"cartwheel/hintedhandoff"
	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/cleanup"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// replicaStore adapts the store for anti-entropy, transfers and backups. Its store field is set
// late, by openStore: anti-entropy observes every commit, so it must exist before the store opens.
// No component uses the store until the node runs.
type replicaStore struct {
	store  *storage.Store
	repair *repair
	// isCopy reports whether a merge only fills a new replica, and so stays out of the change log. It is set by openServices.
	isCopy func(partition uint16, name string) bool
}

// readOnlyErr returns why the store is in read-only mode, or nil if it accepts writes.
func (c *replicaStore) readOnlyErr() error { return c.store.Fenced() }

func (c *replicaStore) isLowOnSpace() bool { return c.store.LowOnSpace() != nil }

func (c *replicaStore) Get(partition uint16, name string) (vclock.Object, error) {
	return c.store.Get(storage.Key{Partition: partition, Name: name})
}

// Merge merges o into the local replica, and calls done once the result is synced to disk, even
// with durability=os. The sender of a hint or a misplaced record deletes its record after the
// response, so a power failure must not lose this one. If o has expired so long ago that the reaper
// would drop it, Merge only syncs.
func (c *replicaStore) Merge(partition uint16, name string, o vclock.Object, done func(error)) {
	c.merge(partition, name, o, c.isCopy(partition, name), done)
}

// mergeHint is like Merge for a hint, which the change log must always have.
func (c *replicaStore) mergeHint(partition uint16, name string, o vclock.Object, done func(error)) {
	c.merge(partition, name, o, false, done)
}

func (c *replicaStore) merge(partition uint16, name string, o vclock.Object, unlogged bool, done func(error)) {
	if c.repair.reaper.CanDropByTTL(name, o) {
		o = vclock.Object{} // The reaper would drop this object again, so only sync.
	}
	c.store.Merge(storage.Merge{
		Key: storage.Key{Partition: partition, Name: name}, Object: o, Sync: true, Cold: true, Unlogged: unlogged, Done: done,
		Recovery: c.isLowOnSpace() && c.repair.antiEntropy.Awaits(partition),
	})
}

var _ antientropy.IngestStore = (*replicaStore)(nil)

func (c *replicaStore) CanIngest() bool { return c.store.CanIngest() }

// Ingest is like Merge for many items of one partition, in ascending order of name. It returns the
// items that it has not stored.
func (c *replicaStore) Ingest(ctx context.Context, items []cluster.Item) (rest []cluster.Item, err error) {
	partition := items[0].Partition
	copies := make([]storage.Copy, 0, len(items))
	for _, it := range items {
		if !c.repair.reaper.CanDropByTTL(it.Name, it.Object) {
			copies = append(copies, storage.Copy{Name: it.Name, Object: it.Object, Unlogged: c.isCopy(partition, it.Name)})
		}
	}

	copies, err = c.store.Ingest(ctx, partition, copies)
	for _, left := range copies {
		rest = append(rest, cluster.Item{Partition: partition, Name: left.Name, Object: left.Object})
	}
	return rest, err
}

// Scan visits the records of a partition, starting after the given name. A scan from the start with
// a non-nil onStart is a rebuild of the Merkle tree. Scan uses such a scan to recount the
// partition's tombstones as well.
func (c *replicaStore) Scan(partition uint16, after string, onStart func(), visit func(string, vclock.Object, error) bool) error {
	return c.ScanOutlines(partition, after, onStart, nil, visit)
}

var _ antientropy.OutlineStore = (*replicaStore)(nil)

// ScanOutlines is like Scan, but opens only the blob files that needsValues selects, or all if it is nil.
func (c *replicaStore) ScanOutlines(partition uint16, after string, onStart func(), needsValues func(string, vclock.Object) bool,
	visit func(string, vclock.Object, error) bool) error {
	s := storage.Scan{Partition: partition, Began: onStart, NeedsValues: needsValues, Visit: func(i storage.Item) bool {
		return visit(i.Key.Name, i.Object, i.Err)
	}}
	if after != "" {
		s.After = storage.Key{Partition: partition, Name: after}
	}
	if onStart == nil || after != "" {
		return c.store.Scan(s)
	}
	// An outline gives the same counts as its object. It lacks the request ids that can postpone reaping, which is
	// harmless because the earliest reap times are only lower bounds.
	counts, complete := c.repair.reapCounts, true
	s.Began = func() { onStart(); counts.StartScan(partition) }
	s.Visit = func(i storage.Item) bool {
		counts.AddScanned(partition, i.Key.Name, i.Object)
		complete = visit(i.Key.Name, i.Object, i.Err)
		return complete
	}
	err := c.store.Scan(s)
	if err == nil && complete {
		counts.FinishScan(partition)
	}
	return err
}

// hintStore adapts the store for hinted handoff.
type hintStore struct {
	store *storage.Store
	drops *atomic.Uint64 // see repair.drops
	// mustLog reports whether the change feed needs an event after the delivery of a hint.
	mustLog func(owner string, partition uint16, name string) bool
}

// Hints returns the number and size of the stored hints for each owner.
func (h hintStore) Hints() []hintedhandoff.Count {
	var counts []hintedhandoff.Count
	for _, c := range h.store.Hints() {
		counts = append(counts, hintedhandoff.Count{Owner: c.Owner, Hints: c.Count, Bytes: c.Bytes})
	}
	return counts
}

// Scan visits an owner's hints in all partitions, until visit returns false. It starts after the
// given partition and name, or at the first hint if name is empty.
func (h hintStore) Scan(owner string, partition uint16, name string, visit func(hintedhandoff.Hint) bool) error {
	s := storage.Scan{Hint: owner, AllPartitions: true, Visit: func(i storage.Item) bool {
		return visit(hintedhandoff.Hint{Partition: i.Key.Partition, Name: i.Key.Name, Object: i.Object, Err: i.Err})
	}}
	if name != "" {
		s.After = storage.Key{Hint: owner, Partition: partition, Name: name}
	}
	return h.store.Scan(s)
}

// Drop queues the deletion of a hint, and counts the attempt for the reaper. The store deletes the
// hint only if it still has the given digest, and tells done whether it did.
func (h hintStore) Drop(owner string, partition uint16, name string, digest uint64, done func(bool, error)) {
	h.drops.Add(1)
	key := storage.Key{Hint: owner, Partition: partition, Name: name}
	h.store.Drop(storage.Drop{Key: key, Digest: digest, LogsHint: h.mustLog(owner, partition, name), Done: done})
}

// cleanupStore adapts the store for the cleanup of misplaced records.
type cleanupStore struct {
	store *storage.Store
	drops *atomic.Uint64 // see repair.drops
}

// Scan visits the records of a partition that follow the name after, until visit returns false.
func (s cleanupStore) Scan(partition uint16, after string, visit func(cleanup.Record) bool) error {
	r := storage.Scan{Partition: partition, Visit: func(i storage.Item) bool {
		return visit(cleanup.Record{Name: i.Key.Name, Object: i.Object, Err: i.Err})
	}}
	if after != "" {
		r.After = storage.Key{Partition: partition, Name: after}
	}
	return s.store.Scan(r)
}

// Drop queues the deletion of a misplaced record, and counts the attempt for the reaper. The store
// deletes the record only if it still has the given digest, and tells done whether it did.
func (s cleanupStore) Drop(partition uint16, name string, digest uint64, done func(bool, error)) {
	s.drops.Add(1)
	s.store.Drop(storage.Drop{
		Key: storage.Key{Partition: partition, Name: name}, Digest: digest, Unlogged: true, WasJustRead: true, Done: done,
	})
}
