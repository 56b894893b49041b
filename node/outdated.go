package node

import (
	"fmt"

	"cartwheel/internal/repair/reap"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// A node whose store is outdated (see package reap) takes objects, and gives none away. These are all the ways out.

// current is the store as requests see it. It asks the ledger after each read, since the read may find damage. Reads from
// memory need no guard here: replica.Local asks repair.doubtful before and after them.
type current struct {
	*storage.Store
	ledger *reap.Ledger
}

func (s current) outdated(k storage.Key) error {
	if k.Hint != "" {
		return s.ledger.Outdated()
	}
	return s.ledger.OutdatedIn(k.Partition)
}

func (s current) Get(k storage.Key) (vclock.Object, error) {
	if err := s.outdated(k); err != nil {
		return vclock.Object{}, err
	}
	o, err := s.Store.Get(k)
	if err == nil {
		err = s.outdated(k)
	}
	return o, err
}

// Put refuses like a fenced store, so that another owner mints: the new value would travel with the old ones.
func (s current) Put(p storage.Put) {
	if err := s.outdated(p.Key); err != nil {
		p.Done(vclock.Object{}, fmt.Errorf("%w: %w", storage.ErrFenced, err))
		return
	}
	s.Store.Put(p)
}

// doubtful reports whether the node's own records of a partition count for no read and no list.
func (r *repair) doubtful(partition uint16) bool {
	return r.ledger.OutdatedIn(partition) != nil || r.keeper.Unsure(partition)
}

// mergeHint delivers a hint to this node's own records. Damage puts all hints in question, but not all of these records: there
// the value would be served, and never sifted.
func (n *Node) mergeHint(partition uint16, name string, o vclock.Object, done func(error)) {
	if err := n.repair.ledger.Outdated(); err != nil {
		done(err)
		return
	}
	n.copies.Merge(partition, name, o, done)
}

// giveAway returns an answer that has objects, or speaks for them.
func (r *repair) giveAway(answer func() ([]byte, error)) ([]byte, error) {
	defer r.grace.Hold().Release()
	if err := r.ledger.Outdated(); err != nil {
		return nil, err
	}
	payload, err := answer()
	if err == nil {
		err = r.ledger.Outdated()
	}
	return payload, err
}

// reverted takes the news that the store may show older versions of records. Among them may be reaped values.
func (r *repair) reverted(partitions []uint16, all bool) {
	if err := r.ledger.Reverted(partitions, all); err != nil {
		r.doubts.log.Error("could not record on disk that the store may contain deleted values; after a restart the node could serve those values",
			"err", err)
	}
}

// CheckStore implements rpc.Guard.
func (r *repair) CheckStore() error { return r.ledger.Outdated() }

// CheckPartition implements rpc.Guard.
func (r *repair) CheckPartition(partition uint16) error { return r.ledger.OutdatedIn(partition) }

// IfCurrent implements rpc.Guard.
func (r *repair) IfCurrent(read func() error) error {
	_, err := r.giveAway(func() ([]byte, error) { return nil, read() })
	return err
}
