package node

import (
	"cartwheel/storage"
	"cartwheel/vclock"
)

// replicaStore adapts the store for anti-entropy, transfers and backups. Its store field is set
// late, by openStore: anti-entropy observes every commit, so it must exist before the store opens.
// No component uses the store until the node runs.
type replicaStore struct {
	store  *storage.Store
	repair *repair
}

// readOnlyErr returns why the store is in read-only mode, or nil if it accepts writes.
func (c *replicaStore) readOnlyErr() error { return c.store.Fenced() }

func (c *replicaStore) isLowOnSpace() bool { return c.store.LowOnSpace() != nil }

func (c *replicaStore) Get(partition uint16, name string) (vclock.Object, error) {
	return c.store.Get(storage.Key{Partition: partition, Name: name})
}

// Merge merges o into the local replica, and calls done once the result is synced to disk, even
// with durability=os. The sender of a hint or a misplaced record deletes its record after the
// response, so a power failure must not lose this one.
func (c *replicaStore) Merge(partition uint16, name string, o vclock.Object, done func(error)) {
	if c.repair.reaper.Lapsed(name, o) {
		o = vclock.Object{} // The reaper would drop this object again, so only sync.
	}
	c.store.Merge(storage.Merge{
		Key: storage.Key{Partition: partition, Name: name}, Object: o, Sync: true, Cold: true, Done: done,
		Recovery: c.isLowOnSpace() && c.repair.antiEntropy.Awaits(partition),
	})
}

// Scan visits the records of a partition, starting after the given name. A scan from the start with
// a non-nil onStart is a rebuild of the Merkle tree. Scan uses such a scan to recount the
// partition's tombstones as well.
func (c *replicaStore) Scan(partition uint16, after string, onStart func(), visit func(string, vclock.Object, error) bool) error {
	if onStart == nil || after != "" {
		return c.scanRecords(partition, after, onStart, visit)
	}
	counts, complete := c.repair.reapCounts, true
	err := c.scanRecords(partition, "", func() { onStart(); counts.BeginCount(partition) }, func(name string, o vclock.Object, err error) bool {
		counts.Count(partition, name, o)
		complete = visit(name, o, err)
		return complete
	})
	if err == nil && complete {
		counts.EndCount(partition)
	}
	return err
}

func (c *replicaStore) scanRecords(partition uint16, after string, onStart func(), visit func(string, vclock.Object, error) bool) error {
	s := storage.Scan{Partition: partition, Began: onStart, Visit: func(i storage.Item) bool {
		return visit(i.Key.Name, i.Object, i.Err)
	}}
	if after != "" {
		s.After = storage.Key{Partition: partition, Name: after}
	}
	return c.store.Scan(s)
}

// storeObservers returns the observers that keep the Merkle trees and the reaper's state in step with the store.
func (r *repair) storeObservers() []storage.Observer {
	trees := storage.Observer{Committed: func(c storage.Change, _, _ vclock.Object) {
		r.antiEntropy.Update(c.Key.Partition, c.Key.Name, c.Old, c.New, c.Lost)
	}}
	reaping := storage.Observer{
		Committed: func(c storage.Change, before, after vclock.Object) {
			r.reapCounts.Change(c.Key.Partition, c.Key.Name, before, after)
		},
		Reverted: r.recovery.MarkReverted,
	}
	return []storage.Observer{trees, reaping}
}
