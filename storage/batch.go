package storage

import (
	"cartwheel/internal/model/register"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// batchRecord is a record that a batch has read or changed.
//
// A key that is written continuously is in two batches at once. Here v2 is being written to disk
// while v3 is applied on top of it:
//
//	                      batch 1 (being written)     batch 2 (open)
//	                      before v1, record v2   <--  previous, record v3
//	batch 1 is durable    after v2               -->  before v2 (detachFromPrevious)
//
// The batch writer needs before to clean up after the old record: to delete its chunks, to
// quarantine its bytes if it is corrupt, and to remove its digest from the Merkle trees.
type batchRecord struct {
	key        Key
	record     vclock.Record // current state; zero if the object is missing
	dirty      bool          // whether the batch changes the record
	cold       bool          // whether the last operation had Merge.Cold set
	mustLog    bool          // whether any operation on the record belongs in the change log
	logsHint   bool          // whether the record is a hint that was dropped with Drop.LogsHint
	size       int64         // size of record, if dirty
	indexBytes int64         // size of its index entries, if the batch counts them
	hintBytes  int64         // hint space that record uses; 0 for a local record

	// putResultBytes is the record's share of batch.putResultBytes.
	putResultBytes int64

	// previous is the same record in the previous batch, if that batch changes it and is not
	// durable yet.
	previous *batchRecord
	// before is the stored record before this batch. It is not known yet while previous is set.
	// Its object may be a stub.
	before storedRecord
	// after is the stored record after this batch. encodeRecord sets it for dirty records.
	after storedRecord
	// digest is the digest of after, or 0 if the object is missing.
	digest uint64
	// encoded is what the batch writer stores for a dirty record.
	encoded encodedRecord
}

// batch is a group of operations that become durable together, with the records that they use.
type batch struct {
	number         uint64 // starts at 1 in each process
	ops            []*op  // in queue order for each key
	records        map[Key]*batchRecord
	dirty          []*batchRecord // changed records, in the order of their first change
	bytes          int64          // size of the dirty records, the delete markers and the entries of indexer
	readBytes      int64          // size of the records read from the cache or database
	putResultBytes int64          // size of the objects that the batch's puts return
	sync           bool           // whether an operation requires a sync even with Durability OS
	err            error          // cause of failure; if set, the outcome of every operation is unknown

	disk        engine.DiskState // measured when the batch was opened, or when the mode last changed
	spaceMode   *spaceMode       // the store's mode before that measurement
	valueBudget int64            // limit up to which bytes may grow without using the reserve
	readOnly    bool             // whether the batch accepts only operations that may use the reserve
	indexer     Indexer          // set only if the disk is so full that index entries must be counted

	reapEpoch uint64 // written after the records, if it exceeds the stored epoch
	ingestion *op    // if set, this is the only operation of the batch

	acceptor          *register.Acceptor // written before the records, if the batch changes it
	syncBeforeVisible bool               // the batch changes a linearizable key

	previous          *batch // the previous batch, if it was not durable when this batch was opened
	hintBytes         int64  // hint space that this batch adds
	previousHintBytes int64  // hint space that the previous batch adds, until hintSpace includes it
	previousBytes     int64  // size of the previous batch and the staged records, which disk may not include yet
}

// newBatch returns an empty batch with capacity for expectedOps operations. previous is the batch
// that is being written, or nil if all earlier batches are durable. newBatch also measures the free
// disk space, which determines the operations that the batch accepts.
func (s *Store) newBatch(previous *batch, expectedOps int) *batch {
	s.adoptInheritedActors()
	s.openedBatches++
	b := &batch{
		number: s.openedBatches,
		ops:    make([]*op, 0, expectedOps), records: make(map[Key]*batchRecord, expectedOps), dirty: make([]*batchRecord, 0, expectedOps), previous: previous,
	}
	if previous != nil {
		b.previousHintBytes, b.previousBytes = previous.hintBytes, previous.bytes
	}
	b.previousBytes += s.staging.diskBytes
	// After an error here, the batch only collects operations in order to fail them with that
	// error.
	if b.err = s.queue.failureErr(); b.err == nil {
		s.measureSpace(b)
	}
	return b
}

// maxPutResultsPerTxn limits the total size of a batch's put results, as a multiple of the
// transaction size. This matters for many puts to one large object: the batch writes the object
// only once, but the coordinator of each put encodes a copy and holds it until the put completes.
const maxPutResultsPerTxn = 8

// isFull reports whether the batch can take no more operations. A failed batch is never full,
// because its operations only wait to receive its error.
func (b *batch) isFull(txnBytes int64) bool {
	// Limit the bytes to one transaction, because each further transaction costs another sync.
	return b.err == nil && (len(b.ops) >= maxBatchOps || b.bytes >= txnBytes || b.readBytes >= txnBytes || b.putResultBytes >= maxPutResultsPerTxn*txnBytes)
}

// changes reports whether b changes the record of k. b may be nil.
func (b *batch) changes(k Key) bool {
	if b == nil {
		return false
	}
	r := b.records[k]
	return r != nil && r.dirty
}

// fromPrevious returns a new batchRecord with the state in which the previous batch leaves k, or
// nil if that batch does not change k. A record that the previous batch has only read must be read
// again, because it may have been found corrupt since.
func (b *batch) fromPrevious(k Key) *batchRecord {
	if !b.previous.changes(k) {
		return nil
	}
	previous := b.previous.records[k]
	// Leave before empty. The stored form of the record is known only when the previous batch is
	// durable.
	return &batchRecord{key: k, previous: previous, record: previous.record, hintBytes: previous.hintBytes}
}

// detachFromPrevious fills in the before state of the records that b took from the previous batch,
// and drops all references to that batch. The previous batch must be durable.
func (b *batch) detachFromPrevious() {
	for _, r := range b.records {
		if r.previous != nil {
			r.before, r.previous = r.previous.after, nil
		}
	}
	// Otherwise each batch would keep all earlier batches in memory.
	b.previous = nil
}
