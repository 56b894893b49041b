package storage

import "sync/atomic"

// The committer needs the stored record of each operation. Even with the tables in memory, those
// reads would take a third of its time. If many operations are waiting on a machine with spare cores,
// the committer therefore spreads the reads over those cores. Waiting for the disk is the job of
// parking.go.
//
// Such a record is valid for the batch that was open during the read. The only records that can
// change while that batch is open are those of the previous batch, and loadRecord takes those from
// memory.

// maxReadsPerWorker keeps a round short, because the number of workers is chosen only between rounds.
const maxReadsPerWorker = 16

// batchRead is the result of trying to read an operation's record on a spare core.
type batchRead struct {
	batch  uint64       // number of the batch that was open, or 0 if there was no attempt
	record *batchRecord // nil if the committer must read the record itself
}

// readOnSpareCores reads the records of the first operations of ops for the open batch b, if several
// cores can share that work. It stops when the records would fill the batch.
func (s *Store) readOnSpareCores(b *batch, ops []*op) {
	wasTried := ops[0].batchRead.batch == b.number
	if wasTried || s.hasColdReads() {
		return
	}

	ops = ops[:min(len(ops), maxBatchOps-len(b.ops))]
	workers := cpuWorkers(len(ops), s.hooks.cores)
	if workers < 2 {
		return
	}

	var readBytes atomic.Int64
	readBytes.Store(b.readBytes)

	forEach(min(len(ops), workers*maxReadsPerWorker), workers, func(i int) {
		o := ops[i]
		o.batchRead = batchRead{batch: b.number}

		needsRead := o.hasRecord() && b.records[o.key] == nil && !b.previous.changes(o.key)
		if !needsRead || readBytes.Load() >= s.db.Limits.TxnBytes {
			return
		}

		// The committer reads a corrupt record again, and reports it. It also reads very large records
		// itself, one at a time. Only the committer can decide whether a stub suffices, because an
		// earlier operation can reveal a rollback.
		st := s.readCommitted(o, skipLarge)
		if st.err == nil && !st.record.Object.IsStub() {
			readBytes.Add(int64(st.size))
			o.batchRead.record = &batchRecord{key: o.key, before: st}
		}
	})
}

// recordReadFor returns the record that a spare core has read for o while b was open, or nil.
func (o *op) recordReadFor(b *batch) *batchRecord {
	if o.batchRead.batch != b.number {
		return nil
	}
	return o.batchRead.record
}
