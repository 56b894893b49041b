package storage

import (
	"cmp"
	"slices"
	"sync"
)

// snapshots hands out read timestamps and tracks those in use, so that compactions keep the
// versions that readers may still need. Badger can do this itself, but then a reader waits for
// every commit in flight, so reads would hang on a hung disk.
//
//	commits    5    6    7    8        visible is 8, so new readers read at 8
//	readers    2         1             open is {5, 2}, {7, 1}
//
// In this example, compactions keep the versions that are visible at 5. When both of those readers
// have finished, compactions keep the versions that are visible at 7.
type snapshots struct {
	mu      sync.Mutex
	idle    sync.Cond // signaled when the last reader finishes after close
	visible uint64    // the newest committed timestamp
	// open counts the readers of each timestamp in use, oldest first. Since visible only increases,
	// a new reader always belongs at the end. The list is never longer than the number of readers.
	open   []readers
	closed bool
}

type readers struct {
	at uint64
	n  int
}

// newSnapshots returns a registry without readers, in which visible is the timestamp of the newest
// visible commit.
func newSnapshots(visible uint64) *snapshots {
	s := &snapshots{visible: visible}
	s.idle.L = &s.mu
	return s
}

// acquire registers a reader at the newest visible timestamp and returns that timestamp. The caller
// must pass it to release. ok is false after close.
func (s *snapshots) acquire() (at uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, false
	}
	if n := len(s.open); n == 0 || s.open[n-1].at != s.visible {
		// The first reader after a commit starts a new entry.
		s.open = append(s.open, readers{at: s.visible})
	}
	s.open[len(s.open)-1].n++
	return s.visible, true
}

// release unregisters a reader that acquire has registered at the timestamp at.
func (s *snapshots) release(at uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The entry exists, because acquire has created it and it remains while it has readers.
	i, _ := slices.BinarySearchFunc(s.open, at, func(r readers, at uint64) int { return cmp.Compare(r.at, at) })
	if s.open[i].n--; s.open[i].n == 0 {
		s.open = slices.Delete(s.open, i, i+1)
	}
	if s.closed && len(s.open) == 0 {
		s.idle.Broadcast()
	}
}

// publish makes the commit with timestamp at visible to new readers. It returns the oldest
// timestamp in use. Of the versions of a key at or before that timestamp, only the newest is still
// needed.
func (s *snapshots) publish(at uint64) (oldest uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.visible = at
	// The list is in commit order, so the oldest reader comes first.
	if len(s.open) > 0 {
		return s.open[0].at
	}
	return at
}

// timestampRange returns the timestamp of the oldest reader and the newest visible timestamp. They
// are equal if there are no readers.
func (s *snapshots) timestampRange() (oldest, visible uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) > 0 {
		return s.open[0].at, s.visible
	}
	return s.visible, s.visible
}

// isClosed reports whether close has been called, in which case readers should stop.
func (s *snapshots) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// close rejects new readers and waits for the current readers to finish.
func (s *snapshots) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for len(s.open) > 0 {
		s.idle.Wait()
	}
}
