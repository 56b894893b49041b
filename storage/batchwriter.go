package storage

import (
	"time"

	"cartwheel/storage/internal/engine"
)

// runBatchWriter is the batch writer's goroutine. It writes batches and runs the tasks from s.tasks
// between them, until batches is closed.
func (s *Store) runBatchWriter(batches <-chan *batch) {
	defer s.blobs.AwaitDeletion()
	for {
		select {
		case b, open := <-batches:
			if !open {
				return
			}
			s.processBatch(b)
		case task := <-s.tasks:
			task()
		}
	}
}

// offerTask lets the batch writer run task, unless the writer is busy.
func (s *Store) offerTask(task func()) {
	select {
	case s.tasks <- task:
	default:
	}
}

// processBatch writes b to disk and notifies the committer. It then deletes replaced chunks and blob files, waits
// for the next batch to grow, and signals that it is ready. An error fails the store.
func (s *Store) processBatch(b *batch) {
	start := time.Now()
	s.committing.start()
	if b.err == nil {
		b.err = s.writeBatch(b)
	}
	if b.err != nil {
		// Badger may have applied some or all of the batch. This process cannot find out which, so
		// it must not write anything on top.
		s.markFailed(b.err)
		// The store may have failed earlier for another reason. All operations get the first error.
		b.err = s.queue.failureErr()
	}
	s.committing.stop()
	// Notify the committer first, so that clients do not wait for the garbage deletion. The next
	// batch grows in the meantime.
	s.queue.notify(writerEvents{done: true})
	if err := s.deleteGarbage(); err != nil {
		s.markFailed(err)
	}
	s.blobs.StartDeletion()
	s.delayNextBatch(start, len(b.ops))
	s.queue.notify(writerEvents{ready: true})
}

// A commit costs about 100 us of CPU time, whether it has one write or twenty. The batch writer
// therefore starts the next batch no sooner than batchDelayPerOp per operation, and at most
// maxBatchDelay, after it started the last batch. With many clients this makes batches larger and
// leaves CPU time for their requests. With few clients there is no added wait, because the commit
// itself takes that long.
const (
	batchDelayPerOp = 100 * time.Microsecond
	maxBatchDelay   = 2 * time.Millisecond
)

// delayNextBatch sleeps until the next batch may start. The last batch had n operations and was
// started at start. There is no delay after a single operation, or with Durability OS.
func (s *Store) delayNextBatch(start time.Time, n int) {
	if s.cfg.Durability == OS || n == 1 {
		// A single client sends its next write only after this one is acknowledged, so a delay
		// would slow it down without making the batch larger.
		return // With Durability OS, a commit is cheap because it has no sync.
	}
	time.Sleep(min(time.Duration(n)*batchDelayPerOp, maxBatchDelay) - time.Since(start))
}

// writeBatch makes b durable and reports its changes to the observers. After an error, the outcome
// of every operation in b is unknown. writeBatch also stores the batch's reap epoch, and updates
// the counters that trigger reclaiming.
func (s *Store) writeBatch(b *batch) error {
	if err := s.queue.failureErr(); err != nil {
		return err
	}
	w := writer{s.db.NewBatch(len(b.dirty)), s}
	w.SyncBeforeVisible = b.syncBeforeVisible
	if err := s.derived.ApplyRules(&w.Batch); err != nil {
		return err
	}
	if b.isIngestion() {
		return s.writeIngestion(&w, b.ingestion)
	}
	if err := s.encodeRecords(b.dirty, s.derived.Indexer); err != nil {
		return err
	}
	logs, err := s.derived.LogChanges(&w.Batch, len(b.dirty), b.nameToLog, b.versionToLog)
	if err != nil {
		return err
	}
	if b.acceptor != nil {
		if err := writeAcceptor(&w, b.acceptor); err != nil {
			return err
		}
	}
	var deleted int64
	// A batch with large objects needs several transactions. A crash between them leaves some
	// records new and others old. That is safe, because no operation of the batch has been
	// acknowledged.
	for _, r := range b.dirty {
		if r.key.Hint == "" {
			if err := s.derived.ClearPristine(&w.Batch); err != nil {
				return err
			}
		}
		if err := w.writeIndexedRecord(r); err != nil {
			return err
		}
		deleted += bytesFreedByDelete(r)
	}
	if deleted > 0 {
		if err := w.AddDeletedBytes(deleted); err != nil {
			return err
		}
	}
	if err := w.Commit(); err != nil {
		return err
	}
	if b.acceptor != nil {
		s.durableAcceptor.Store(b.acceptor)
	}
	if b.sync {
		// With Durability OS, a commit is only in the page cache. An operation requires a sync when
		// its sender will delete its own copy afterwards, as in hinted handoff.
		if err := s.db.SyncAll(); err != nil {
			return err
		}
	}
	if err := s.writeReapEpoch(&w, b.reapEpoch); err != nil {
		return err
	}
	if len(b.ops) > 0 { // All operations may have left with staged records.
		s.stats.batches.Add(1)
	}
	// Notify the observers before acknowledging, so that the Merkle trees include every
	// acknowledged write.
	s.observers.reportChanges(b)
	s.derived.PublishLogs(logs)
	s.hooks.synced()
	return nil
}

// deleteGarbage deletes the chunks that the last batch has replaced. It does nothing once the store
// has failed, because the batch may not have been written and the chunks may still be in use.
//
// The deletion is a separate transaction, so that the batch's clients do not wait for it. Readers
// with an older snapshot still find the chunks, because Badger keeps them until the last such
// reader has finished.
func (s *Store) deleteGarbage() error {
	if len(s.pendingGarbage) == 0 || s.queue.failureErr() != nil {
		return nil
	}
	s.committing.start()
	defer s.committing.stop()
	w := writer{s.db.NewBatch(0), s}
	for _, g := range s.pendingGarbage {
		if err := w.deleteChunks(g); err != nil {
			return err
		}
	}
	s.pendingGarbage = nil
	return w.Commit()
}

// commitBetweenBatches makes the batch writer call add and commit the added entries between two
// batches. It waits, and reports whether the commit succeeded. If the disk has too little space, it
// returns false immediately. An error from add or from the commit fails the store. If the disk
// hangs, it returns false, although add may still be running and its entries may be committed later.
func (s *Store) commitBetweenBatches(add func(*engine.Batch) error) bool {
	if s.Hung() != nil || !s.db.CanFlush() {
		return false
	}
	done := make(chan bool, 1)
	// Poll, because the batch writer does not respond while the disk hangs.
	for tasks := s.tasks; s.Failed() == nil && s.Hung() == nil; {
		select {
		case tasks <- func() { done <- s.commitStandalone(func(w *writer) error { return add(&w.Batch) }) }:
			tasks = nil
		case ok := <-done:
			return ok
		case <-s.stopMonitors:
			return false
		case <-time.After(engine.MonitorInterval):
		}
	}
	return false
}

// commitStandalone calls add and commits the added entries outside any batch. It reports whether
// that succeeded, and an error fails the store. It must run on the batch writer's goroutine, or
// during Open.
func (s *Store) commitStandalone(add func(*writer) error) bool {
	if s.Failed() != nil {
		return false
	}
	s.committing.start()
	defer s.committing.stop()
	w := writer{s.db.NewBatch(0), s}
	err := add(&w)
	if err == nil {
		err = w.Commit()
	}
	if err != nil {
		s.markFailed(err)
	}
	return err == nil
}
