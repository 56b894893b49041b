package storage

import (
	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// deletesCounterOnFullDisk reports whether the plain put o deletes a legacy counter of which a full disk has a copy. That
// delete must succeed although the disk has no room for Put.Base.
func deletesCounterOnFullDisk(b *batch, r *batchRecord, o *op) bool {
	return b.readOnly && o.write.Deleted && crdt.HasState(crdt.Counter, r.record.Object)
}

// cancelLegacyCounter returns after, the result of applying the plain put o to r. If o deletes a
// legacy counter, the result also has the tombstone that subtracts the counter's total.
func (s *Store) cancelLegacyCounter(b *batch, r *batchRecord, o *op, after vclock.Record) (vclock.Record, error) {
	// With last-write-wins, a bucket accepts no increments.
	if !o.write.Deleted || o.write.TakeLocal {
		return after, nil
	}
	counter, ok := crdt.LegacyCounter(r.record.Object)
	if !ok {
		return after, nil
	}

	// A context names increments, but only a state has their amounts. A full disk has no room for
	// that state and must still accept deletes, so its tombstone defers that part of the removal.
	isBehind := !counter.Clock.Descends(o.write.Context.Unmarked())
	if isBehind && o.base == nil && !b.readOnly {
		return after, ErrReadFirst
	}

	tombstone, err := crdt.CancelLegacyCounter(counter, &o.write, b.readOnly)
	if err != nil {
		return after, err
	}

	after = after.Put(tombstone, s.actors)
	return after, s.admitUpdate(b, r, after)
}
