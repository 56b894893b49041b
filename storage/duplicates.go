package storage

import (
	"cartwheel/internal/model/crdt"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// HasForgottenIncrements reports whether the record of k may lack the request ids of increments
// that this store has applied to it. Only this store can then cancel their duplicates, which it does
// in a merge or in [Store.CancelDuplicates]. The errors are those of [Store.Get].
func (s *Store) HasForgottenIncrements(k Key) (bool, error) {
	record, err := s.readUncached(k)
	return err == nil && crdt.HasForgottenIncrements(record), err
}

// CancelDuplicates queues a comparison of the record of k with the object of other replicas, and
// returns immediately. If both have an attempt of the same increment, the record gains the small
// correction that a merge would add. The record gains nothing else, unless the object proves a
// rollback of this process. A missing record stays missing. [Store.Put] describes when done is called.
//
// A full hint space does not refuse the correction, and a full disk treats it like a delete, because
// a hint frees its space only after this step.
func (s *Store) CancelDuplicates(k Key, others vclock.Object, done func(error)) {
	s.submit(&op{
		kind: opCancelDuplicates, key: k, object: others, cold: true, unlogged: true, doneMerge: done,
		size: int64(others.Size()+codec.KeyBytes(k)) + opOverheadBytes,
	})
}

// applyCancelDuplicates adds a correction to r if the object of o has duplicates of its increments.
func (s *Store) applyCancelDuplicates(b *batch, r *batchRecord, o *op) {
	if r.record.Object.Missing() {
		return
	}

	// After a rollback, only a merge can save the record's writes that have reused a dot.
	if isSetBack, _ := s.isSetBack(r.record, o.object); isSetBack {
		s.applyMerge(b, r, o)
		return
	}

	correction, isNeeded := s.updateHistoryOf(o.key).Compare(r.record.Object, o.object)
	if !isNeeded {
		return
	}

	// The check must come before the correction gets its dot.
	after := previewPut(r.record.Object, &correction)
	o.err = s.space.admitChange(b, r, after, engine.ClassDelete)
	if o.err != nil {
		return
	}

	corrected := crdt.AddCorrection(r.record, correction, s.actors)
	s.setRecord(b, r, corrected)
}
