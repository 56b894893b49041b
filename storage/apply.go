package storage

import (
	"time"

	"cartwheel/vclock"
)

// recordOverheadBytes is more than what a record takes in memory besides its object and name.
const recordOverheadBytes = 64

// applyOp runs one operation on the records in memory and stores its answer in the op. If the batch
// has failed already, the operation only joins it, to be answered with the batch's error.
func (s *Store) applyOp(b *batch, o *op) {
	b.ops = append(b.ops, o)
	b.sync = b.sync || o.sync
	if b.err != nil {
		return
	}
	if o.kind == opReapNumber {
		s.applyReapNumber(b, o)
		return
	}
	r := b.records[o.key]
	if r == nil {
		r = s.loadRecord(b, o.key)
	}
	// The store may have failed while the record was read. Then the guard may have answered the
	// operation already, and nothing must be minted for it.
	if b.err = s.queue.reason(); b.err != nil {
		return
	}
	r.cold = o.cold
	switch o.kind {
	case opPut:
		s.applyPut(b, r, o)
		b.minted += o.result.ValueBytes()
	case opMerge:
		s.applyMerge(b, r, o)
	case opDrop:
		s.applyDrop(b, r, o)
	}
}

// loadRecord returns the record of k as the previous batch leaves it. If the previous batch does
// not change it, the record comes from the database. Either way the record becomes part of b.
//
// A corrupt record counts as missing: a merge replaces it with the object that arrived, a put with
// the new value under a fresh actor. Refusing instead would leave the key unwritable on a single
// node, and would block the merge that repairs it. The damaged bytes go to quarantine
// (writer.retire). This replica may lack acknowledged values from then on, so noteDamage tells the
// node before the write is acknowledged.
func (s *Store) loadRecord(b *batch, k Key) *batchRecord {
	r := b.fromPrevious(k)
	if r == nil {
		// What a batch reads is counted, as a batch of many small writes to large objects would
		// otherwise hold all of these in memory at once (batch.full).
		r = s.readStored(k)
		b.read += int64(r.before.size)
		s.noteDamage(k, r.before)
	}
	b.records[k] = r
	return r
}

// readStored returns the record of k as it is in the database.
func (s *Store) readStored(k Key) *batchRecord {
	r := &batchRecord{key: k, before: s.readCached(k)}
	// The cache does not have the record, or its copy is damaged, or there is none.
	if r.before.size == 0 {
		at, ok := s.snapshots.acquire()
		if !ok { // never: Close ends the committer first
			r.before.err = ErrClosed
			return r
		}
		defer s.snapshots.release(at)
		txn := s.db.NewTransactionAt(at, false)
		defer txn.Discard()
		began := time.Now()
		s.hooks.lookup(k)
		r.before = readRecord(txn, k)
		s.slowReads.note(s.stats.lookedUp(began), r.before.size)
	}
	r.record, r.charge = r.before.record, storedCharge(k, r.before)
	if s.blocks.some.Load() {
		// With a damaged block the database may show an older version of the record. Its actor could
		// mint a dot a second time, so the record gets a fresh one.
		r.record.Actor = vclock.Actor{}
	}
	return r
}

// applyPut mints a write and tells the coordinator at once (Put.Minted), which sends the object to
// the other replicas while this one waits for the disk.
//
// The order of the steps matters:
//
//   - known before admit: the retry of a write that has filled its object up to the limit gets the
//     answer of the first try, and no refusal.
//   - admit before tellMinted: that sends the object to the other replicas, and a refused write must
//     not get there.
func (s *Store) applyPut(b *batch, r *batchRecord, o *op) {
	s.stats.puts.Add(1)
	if s.known(r.record.Object, o) {
		// A retry mints nothing. Its first try is durable already, or will be before this batch is
		// answered: it is in this batch or in the previous one.
		s.stats.replays.Add(1)
		o.result = r.record.Object
		o.tellMinted()
		return
	}
	record := r.record
	if o.err = s.admit(record.Object, &o.write); o.err != nil {
		// What no reader sees must not keep a write out. Only then values expire by this node's word: its clock may be ahead.
		record.Object = record.Object.WithoutHidden(s.cfg.Now())
		o.err = s.admit(record.Object, &o.write)
	}
	if o.err != nil {
		s.stats.refused.Add(1)
		return
	}
	if !b.hasRoom(r, o) {
		after := preview(record.Object, &o.write)
		if o.err = s.admitLowOnSpace(b, classify(r.record.Object, after), batchBytes(r.key, after)); o.err != nil {
			return
		}
	}
	if o.key.Hint != "" {
		if o.err = s.admitHint(b, r, previewSize(record.Object, &o.write)); o.err != nil {
			return
		}
	}
	// The client may have read what this process wrote before it was set back. Its context then covers dots that the process
	// has used again since, for values that the client has not read.
	if read := o.write.Context; s.setBack(record, vclock.Object{Clock: read}) {
		record = record.MergeAfterSetBack(vclock.Object{Clock: read.Unmarked()}, s.actors)
	}
	// In a bucket where the last write wins, the siblings' times decide. This write is the last one
	// even if a sibling comes from a node whose clock runs ahead.
	o.write.Time = s.clock.Now(r.record.Object.LatestTime())
	s.setRecord(b, r, record.Put(o.write, s.actors))
	o.result = r.record.Object
	o.tellMinted()
}

// known reports whether a put was applied before: its value is a sibling now, or was replaced
// since.
func (s *Store) known(object vclock.Object, o *op) bool {
	return s.Did(o.key, o.write.RequestID, object) || s.recent.has(o.key, &o.write, object)
}

// noteReplaced remembers the writes of those siblings that are no longer part of now.
func (s *Store) noteReplaced(k Key, siblings []vclock.Sibling, now vclock.Object) {
	s.replaced.note(k, siblings, now)
	s.recent.note(k, siblings, now)
}

// applyMerge joins a replicated object into the record. It mints only to keep a value that the join would lose.
func (s *Store) applyMerge(b *batch, r *batchRecord, o *op) {
	s.stats.merges.Add(1)
	record, changed := r.record, true
	if s.setBack(record, o.object) {
		record = record.MergeAfterSetBack(o.object, s.actors)
	} else {
		record, changed = record.MergeOrMint(o.object, s.actors)
	}
	if changed && !b.hasRoom(r, o) {
		class := classify(r.record.Object, record.Object)
		if o.recovery {
			class = max(class, classRecovery)
		}
		if o.err = s.admitLowOnSpace(b, class, batchBytes(r.key, record.Object)); o.err != nil {
			return
		}
	}
	s.noteReplaced(o.key, o.object.Siblings, record.Object) // siblings that arrived too late count as replaced
	// An unchanged record needs no write. The merge is still answered with the batch: the write that
	// brought the record to this state may be in this batch or in the previous one.
	if !changed {
		s.stats.unchanged.Add(1)
		return
	}
	if o.key.Hint != "" {
		if o.err = s.admitHint(b, r, recordSize(record)); o.err != nil {
			return
		}
	}
	if n := record.Object.Conflicts(); n > r.record.Object.Conflicts() {
		// This should never happen (I1 in docs/internals/design.md). Dots cannot tell which of the two values
		// is newer, so neither is given up.
		s.stats.conflicts.Add(1)
		s.log.Error("two different values have the same version (dot); keeping both as siblings",
			"partition", o.key.Partition, "key", o.key.Name, "count", n)
	}
	s.setRecord(b, r, record)
}

// setBack reports whether o proves that this process was set back. At the first proof the store goes on under a run that nobody
// has seen.
//
// Example: a virtual machine is returned to its snapshot of 10:00. What it minted until 10:05 is still at the other replicas, and
// the process would now use the same dots for other writes.
func (s *Store) setBack(r vclock.Record, o vclock.Object) bool {
	back, known := r.SetBack(o, s.actors)
	if back && !known {
		s.actors.Renew(drawRun())
		s.log.Error("other nodes have writes that this process made but has no record of, probably because a virtual machine snapshot " +
			"was restored; continuing with a new id in vector clocks")
		s.doubtAll("")
	}
	return back
}

// applyDrop deletes the record if it still has the digest that the drop names. The actor goes with
// the record, so a later put mints under a fresh actor. If the actor stayed without its clock, it
// would mint its first dot a second time.
//
//	record        digest of the drop   outcome
//	corrupt       0                    deleted; its bytes go to quarantine
//	corrupt       any other            error: the caller has never seen this content
//	sound         that of the object   deleted
//	sound         any other            stays: it was written since the caller read it
//	missing       any                  nothing to do, counts as dropped
func (s *Store) applyDrop(b *batch, r *batchRecord, o *op) {
	s.stats.drops.Add(1)
	// If this batch has written the record already, the damage is in the past.
	corrupt := r.before.err != nil && !r.dirty
	switch {
	case corrupt && o.digest != 0:
		o.err = r.before.err
	case corrupt, digest(r.record.Object) == o.digest && o.digest != 0:
		marker := int64(keyBytes(r.key) + entryOverheadBytes)
		if b.readOnly || b.bytes+marker > b.valueRoom {
			if o.err = s.admitLowOnSpace(b, classDrop, marker); o.err != nil {
				return
			}
		}
		b.bytes += marker
		o.dropped = true
		s.setRecord(b, r, vclock.Record{})
	default:
		o.dropped = r.record.Object.Missing()
	}
}

// batchBytes returns how much a record with the object adds to the size of a batch.
func batchBytes(k Key, o vclock.Object) int64 {
	return int64(o.Size() + keyBytes(k) + recordOverheadBytes)
}

// setRecord makes record the present state of r and adds r to the records that the batch writes. A
// zero record deletes.
func (s *Store) setRecord(b *batch, r *batchRecord, record vclock.Record) {
	s.noteReplaced(r.key, r.record.Object.Siblings, record.Object)
	var size, charge int64
	if !record.Object.Missing() {
		size = batchBytes(r.key, record.Object)
		charge = s.hintCharge(r.key, recordSize(record))
	}
	// The batch may have changed the record before. Only the last state is written, so only the
	// difference counts.
	b.bytes += size - r.size
	b.hints += charge - r.charge
	r.record, r.size, r.charge = record, size, charge
	if !r.dirty {
		r.dirty = true
		b.dirty = append(b.dirty, r)
	}
}
