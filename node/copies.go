package node

import (
	"cartwheel/storage"
	"cartwheel/vclock"
)

// copies gives the parts of the repair the node's own copies. The store is set later: it tells one of these parts of each
// commit, so the parts are made first. They use the store only once the node runs.
type copies struct {
	store  *storage.Store
	repair *repair
}

func (c *copies) fenced() error { return c.store.Fenced() }

func (c *copies) lowOnSpace() bool { return c.store.LowOnSpace() != nil }

func (c *copies) Get(partition uint16, name string) (vclock.Object, error) {
	return c.store.Get(storage.Key{Partition: partition, Name: name})
}

// Merge answers when the object is on the disk, also with durability=os. The sender of a hint or a stray deletes its copy
// after the answer, and a power cut must not take the other one.
func (c *copies) Merge(partition uint16, name string, o vclock.Object, done func(error)) {
	if c.repair.reaper.Lapsed(name, o) {
		o = vclock.Object{} // only the sync is left to do
	}
	c.store.Merge(storage.Merge{
		Key: storage.Key{Partition: partition, Name: name}, Object: o, Sync: true, Cold: true, Done: done,
		Recovery: c.lowOnSpace() && c.repair.keeper.Awaits(partition),
	})
}

// Scan reads own records. A scan that builds trees counts the tombstones as well.
func (c *copies) Scan(partition uint16, after string, began func(), visit func(string, vclock.Object, error) bool) error {
	if began == nil || after != "" {
		return c.scan(partition, after, began, visit)
	}
	census, whole := c.repair.census, true
	err := c.scan(partition, "", func() { began(); census.BeginCount(partition) }, func(name string, o vclock.Object, err error) bool {
		census.Count(partition, name, o)
		whole = visit(name, o, err)
		return whole
	})
	if err == nil && whole {
		census.EndCount(partition)
	}
	return err
}

func (c *copies) scan(partition uint16, after string, began func(), visit func(string, vclock.Object, error) bool) error {
	s := storage.Scan{Partition: partition, Began: began, Visit: func(i storage.Item) bool {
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
		r.keeper.Update(c.Key.Partition, c.Key.Name, c.Old, c.New, c.Lost)
	}}
	reaping := storage.Observer{
		Committed: func(c storage.Change, before, after vclock.Object) {
			r.census.Change(c.Key.Partition, c.Key.Name, before, after)
		},
		Reverted: r.recovery.MarkReverted,
	}
	return []storage.Observer{trees, reaping}
}
