package storage

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A slow sync that succeeds has lost nothing, so a hang lasts only as long as its cause. During a
// hang, the queue refuses all operations, and the watchdog releases the waiting callers with
// ErrHung. Three rules make it safe to resume:
//
//   - An operation that was released before it was applied is never applied. A coordinator forwards
//     a put that has failed without a dot, so the put would otherwise be stored twice.
//   - An operation that was applied is committed as usual, and reaches the cache, the observers, the
//     indexes and the change logs. It cannot be discarded, because other replicas may have its dot.
//   - The hang ends only after the last of those commits. Unless the store hangs or has failed, a
//     write that has returned can therefore no longer change the store.

// drainPollInterval is how often AwaitWrites looks at a failed store that has operations in flight.
const drainPollInterval = 10 * time.Millisecond

// Hung returns an error that wraps ErrHung and ErrFenced while the disk hangs. Writes that have
// returned that error may still be committed until Hung returns nil. That also holds if the store
// has failed meanwhile.
func (s *Store) Hung() error { return s.queue.hangErr() }

// AwaitWrites waits until the writes that were submitted before the call have been committed or
// discarded, even if the store has failed. It returns an error if the disk hangs.
func (s *Store) AwaitWrites() error {
	if err := s.awaitQueuedWrites(); err != nil {
		return err
	}

	// A failed store refuses the wait above, but its last commit may still succeed.
	for {
		isDraining, hang := s.queue.unsettled()
		if hang != nil || !isDraining {
			return hang
		}
		time.Sleep(drainPollInterval)
	}
}

// slowestStep returns the step of a write that has been running for the longest time. The other
// steps may only be waiting for that step.
func (s *Store) slowestStep() (name string, took time.Duration) {
	steps := [...]struct {
		name  string
		watch *stopwatch
	}{
		{"a commit", &s.committing},
		{"the write of a blob file", &s.writingBlobs},
		{"the deletion of unused blob files", &s.deletingBlobs},
		{"the read of a record", &s.readingParked},
		{"the read of a record or of the free space", &s.applying},
	}

	name = "a write" // All steps may just have ended.
	for _, step := range steps {
		if elapsed := step.watch.elapsed(); elapsed > took {
			name, took = step.name, elapsed
		}
	}
	return name, took
}

// markHung starts or continues a hang, and releases the waiting callers.
func (s *Store) markHung() {
	step, _ := s.slowestStep()
	cause := fmt.Sprintf("%s in %s has not completed after %v", step, s.cfg.Dir, s.cfg.CommitTimeout)
	err := fmt.Errorf("%w: %w: %s; writes resume when the disk responds", ErrFenced, ErrHung, cause)

	released, reason, isNew := s.queue.startHang(&ReadOnlyError{Cause: cause, err: err})
	for _, o := range released {
		o.fail(reason)
	}

	if isNew && s.Failed() == nil { // The log comes last, because it may be on the same disk.
		s.log.Error("the disk hangs; the node is read-only until the disk responds", "err", cause)
	}
}

// resumeAfterHang ends a hang, if there is one and its late commits have finished.
func (s *Store) resumeAfterHang() {
	hasEnded := s.queue.endHang()
	if hasEnded && s.Failed() == nil {
		s.log.Info("the disk responds again: the node accepts writes", "dir", s.cfg.Dir)
	}
}

// claim keeps the watchdog from releasing an operation's caller while the committer applies the
// operation, and keeps the committer from applying the operation afterwards.
type claim struct{ state atomic.Uint32 }

const (
	claimFree = iota
	claimApplying
	claimReleased // final
)

// startApplying reports whether the operation may be applied. If so, finishApplying must follow.
func (c *claim) startApplying() bool { return c.state.CompareAndSwap(claimFree, claimApplying) }

func (c *claim) finishApplying() { c.state.Store(claimFree) }

// release reports whether the watchdog may fail the operation. It returns true at most once.
func (c *claim) release() bool { return c.state.CompareAndSwap(claimFree, claimReleased) }

func (c *claim) isReleased() bool { return c.state.Load() == claimReleased }

// awaitQueuedWrites returns when all operations that were submitted before the call have completed. Later operations
// do not wait for it.
func (s *Store) awaitQueuedWrites() error {
	done := make(chan error, 1)
	s.submit(&op{kind: opAwait, size: opOverheadBytes, doneMerge: func(err error) { done <- err }})

	err := <-done
	if errors.Is(err, ErrFenced) {
		return nil // The store accepts no writes, so there are none to wait for.
	}
	return err
}
