package storage

import (
	"fmt"
	"time"

	"cartwheel/storage/internal/disk"
)

// runBatchWriter is the batch writer's goroutine. It ends when batches is closed.
func (s *Store) runBatchWriter(batches <-chan *batch) {
	for {
		select {
		case b, open := <-batches:
			if !open {
				return
			}
			s.takeBatch(b)
		case chore := <-s.chores:
			chore()
		}
	}
}

// takeBatch writes a batch, tells the committer, and rests.
func (s *Store) takeBatch(b *batch) {
	began := time.Now()
	s.committing.start(s.opened)
	if b.err == nil {
		b.err = s.write(b)
	}
	if b.err != nil {
		// Badger may have applied a part of the batch, or all of it. Nothing in this process
		// can find out which, so nothing more is written on top of it.
		s.markFailed(b.err, false)
		// The store may have failed for another reason before. All operations get the same
		// one.
		b.err = s.queue.reason()
	}
	s.committing.stop()
	// The writers are told first. Nobody waits for garbage, and while this goroutine rests the
	// next batch grows.
	s.queue.notify(writerEvents{done: true})
	if err := s.deleteGarbage(); err != nil {
		s.markFailed(err, false)
	}
	s.restAfter(began, len(b.ops))
	s.queue.notify(writerEvents{rested: true})
}

// A commit costs about 100 us of processor time, for one write as for twenty. So the batch writer
// rests after a batch: the next one begins no sooner than restPerOp for each operation, at most
// maxRest, after the last one began. With many writers batches grow, and the processor has time for
// the writers. Few writers never wait: the commit itself took that long.
const (
	restPerOp = 100 * time.Microsecond
	maxRest   = 2 * time.Millisecond
)

// restAfter waits until the next batch may begin, after a batch of n operations.
func (s *Store) restAfter(began time.Time, n int) {
	if s.cfg.Durability == OS || n == 1 {
		// A lone writer sends its next write only after this answer: a rest would make the writer
		// slower, and no batch larger.
		return // without a sync a commit is cheap
	}
	time.Sleep(min(time.Duration(n)*restPerOp, maxRest) - time.Since(began))
}

// write makes a batch durable and reports its changes. After an error the outcome of every
// operation is unknown.
func (s *Store) write(b *batch) error {
	if err := s.queue.reason(); err != nil {
		return err
	}
	w := writer{s: s, own: make([]entry, 0, len(b.dirty))}
	defer w.discard()
	var deleted int64
	// A batch takes several transactions if it has large objects. A crash between them leaves some
	// records new and others old, which is fine: no operation of the batch was answered.
	for _, r := range b.dirty {
		if err := w.writeRecord(r); err != nil {
			return err
		}
		deleted += deletedBytes(r)
	}
	if deleted > 0 {
		if err := w.countDeleted(deleted); err != nil {
			return err
		}
	}
	if err := w.commit(); err != nil {
		return err
	}
	if b.sync {
		// With Durability OS a commit is in the page cache only. An operation asks for a sync when
		// somebody is about to delete another copy, as in the delivery of a hint.
		if err := s.syncAll(); err != nil {
			return err
		}
	}
	if err := s.writeReapNumber(&w, b.reapNumber); err != nil {
		return err
	}
	s.stats.batches.Add(1)
	// Before the answer: whoever sees a write acknowledged must find it in the digest trees, too.
	s.reportChanges(b)
	s.hooks.synced()
	return nil
}

// syncAll syncs every commit so far. With Durability Fsync each commit was synced already.
func (s *Store) syncAll() error {
	if s.cfg.Durability == Fsync {
		return nil
	}
	if !disk.OwnSync {
		if err := s.db.Sync(); err != nil {
			return fmt.Errorf("sync the logs: %w", err)
		}
	}
	return s.wals.SyncAll()
}

// deleteGarbage deletes the chunks that the last batch replaced. After a failure it leaves them: the
// batch may have failed, and then they are still in use.
//
// This is a transaction of its own, so that the writers of that batch do not wait for it. Readers
// with an older snapshot still find the chunks: Badger keeps them until the last such reader has
// ended.
func (s *Store) deleteGarbage() error {
	if len(s.trash) == 0 || s.queue.reason() != nil {
		return nil
	}
	s.committing.start(s.opened)
	defer s.committing.stop()
	w := writer{s: s}
	defer w.discard()
	for _, g := range s.trash {
		if err := w.remove(g); err != nil {
			return err
		}
	}
	s.trash = nil
	return w.commit()
}
