package storage

import "cartwheel/vclock"

// batchRecord is one record in a batch, which changes it or only looked at it.
//
// A key that is written without a pause is in two batches at once. Here v2 is on its way to the disk
// while v3 is applied on top of it:
//
//	                     batch 1 (being written)    batch 2 (open)
//	                     before v1, record v2  <--  previous, record v3
//	batch 1 is durable   after v2              -->  before v2               (detach)
//
// The batch writer needs before, to clean up what it replaces: the chunks of a large record, the
// bytes of a corrupt one, the digest in the trees.
type batchRecord struct {
	key    Key
	record vclock.Record // the present state; zero if the object is missing
	dirty  bool          // the batch changes the record
	cold   bool          // its last operation was a cold merge
	size   int64         // of record, if dirty
	charge int64         // bytes that record takes of the space for hints; 0 for an own record

	// previous is the same record in the previous batch, if that one changes it and is not durable yet.
	previous *batchRecord
	// before is what the database has before this batch. While previous is set, before is not known
	// yet.
	before stored
	// after is what the database has after this batch, if dirty. The batch writer sets it.
	after stored
	// digest is that of after, 0 if the object is missing.
	digest uint64
}

// batch is a set of operations that become durable together, with the records that they changed.
type batch struct {
	ops     []*op // in the order of the queue
	records map[Key]*batchRecord
	dirty   []*batchRecord // in the order of their first change
	bytes   int64          // size of the dirty records, and of the markers of dropped ones
	read    int64          // size of the records as they were read
	minted  int64          // size of the objects that its puts have told of
	sync    bool           // an operation asks for a sync, also with Durability OS
	err     error          // why the batch failed; then the outcome of all its operations is unknown

	disk      diskState // when the batch was opened
	valueRoom int64     // how far bytes may grow without the reserve
	readOnly  bool      // the batch admits only operations that may use the reserve

	reapNumber uint64 // is stored after the records, if it is a higher one

	previous      *batch // the previous batch, if it was not durable when this one was opened
	hints         int64  // bytes of hints that this batch adds
	previousHints int64  // bytes of hints that the previous batch adds, until they are counted in hintSpace
	previousBytes int64  // bytes of the previous batch, which disk may not reflect yet
}

// newBatch returns an empty batch that follows previous, nil if every batch before is durable. It
// measures the free space, which decides what the batch admits. It has memory for like operations.
func (s *Store) newBatch(previous *batch, like int) *batch {
	b := &batch{
		ops: make([]*op, 0, like), records: make(map[Key]*batchRecord, like), dirty: make([]*batchRecord, 0, like), previous: previous,
	}
	if previous != nil {
		b.previousHints, b.previousBytes = previous.hints, previous.bytes
	}
	// An error here makes a batch that only collects operations, to answer all of them with it.
	if b.err = s.queue.reason(); b.err == nil {
		b.disk, b.err = s.measureDisk()
	}
	b.valueRoom, b.readOnly = b.disk.room(classValue)-b.previousBytes, s.lowSpace.Load() != nil
	return b
}

// mintedPerTxn bounds the puts to one large object in a batch. The batch writes the object once, but the coordinator of each put
// encodes a copy and holds it until the answer.
const mintedPerTxn = 8

// full reports whether the batch takes no more operations. A failed batch takes all: they only wait
// for its error.
func (b *batch) full(txnBytes int64) bool {
	// The bytes have a bound as one transaction has: a batch that needs several costs several
	// syncs.
	return b.err == nil && (len(b.ops) >= maxBatchOps || b.bytes >= txnBytes || b.read >= txnBytes || b.minted >= mintedPerTxn*txnBytes)
}

// fromPrevious returns the record of k as the previous batch leaves it, or nil if that batch does not
// change it. A record that the previous batch only read is read again: it may have been found
// damaged since.
func (b *batch) fromPrevious(k Key) *batchRecord {
	if b.previous == nil {
		return nil
	}
	previous := b.previous.records[k]
	if previous == nil || !previous.dirty {
		return nil
	}
	// before stays empty: what the previous batch leaves in the database is known when that batch
	// is durable.
	return &batchRecord{key: k, previous: previous, record: previous.record, charge: previous.charge}
}

// detach is called when the previous batch is durable. Now it is known what that batch left in the
// database, which the batch writer has to replace.
func (b *batch) detach() {
	for _, r := range b.records {
		if r.previous != nil {
			r.before, r.previous = r.previous.after, nil
		}
	}
	// Without this each batch would keep all batches before it in memory.
	b.previous = nil
}
