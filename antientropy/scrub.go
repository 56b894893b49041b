package antientropy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/throttle"
	"cartwheel/vclock"
)

const (
	// scrubRetryDelay is the delay after a failed step.
	scrubRetryDelay = time.Minute
	// scrubResumeInterval is how often an interrupted scrub checks whether the store is still read-only.
	scrubResumeInterval = time.Second
	// scrubSaveInterval is the minimum time between two saves that only record progress, because
	// each save costs two syncs.
	scrubSaveInterval = time.Second
	// scrubStepBytes is the number of bytes that the scrub reads between two waits for the throttle.
	scrubStepBytes = 256 << 10
)

// A Round is one scrub of all data on a node. It has one step per partition.
type Round struct {
	Began          time.Time `json:"began"`
	Ended          time.Time `json:"ended,omitzero"`
	Forced         bool      `json:"forced"`  // an operator started the round, so it does not wait between steps
	Done           int       `json:"done"`    // number of completed steps
	Records        int64     `json:"records"` // number of records and hints read
	DamagedRecords int       `json:"damaged_records"`
	DamagedTables  int       `json:"damaged_tables"`
	TablesLeft     int       `json:"tables_left"` // corrupt tables that were not replaced
}

// ScrubState is the progress of the scrub, which is persisted across restarts.
type ScrubState struct {
	Round Round `json:"round"`
	Last  Round `json:"last,omitzero"` // the last complete round
}

// Age returns the time since the last complete round finished, or since the first round started if
// none has finished.
func (s ScrubState) Age() time.Duration {
	if s.Last.Ended.IsZero() {
		return time.Since(s.Round.Began)
	}
	return time.Since(s.Last.Ended)
}

// resumedAt returns a saved state for a process that starts at the time now. A clock that was ahead
// must neither delay the round nor hide its age. The times are therefore at most now, and are derived
// from now, so that they follow the monotonic clock if the wall clock is corrected later.
func (s ScrubState) resumedAt(now time.Time) ScrubState {
	resume := func(saved time.Time) time.Time { return now.Add(min(saved.Sub(now), 0)) }

	if s.Round.Began.IsZero() {
		s.Round.Began = now
	}
	s.Round.Began = resume(s.Round.Began)

	if !s.Last.Ended.IsZero() {
		s.Last.Ended = resume(s.Last.Ended)
	}
	return s
}

// ScrubDisk gives a scrub access to the data that [Store] does not cover. All methods block.
type ScrubDisk interface {
	// Tables divides the store's table files into parts shares, and verifies share number part,
	// bypassing all caches. It calls wait before each read. It returns the number of corrupt
	// tables, and how many of those it could not replace.
	Tables(ctx context.Context, part, parts int, wait func(bytes int) error) (damaged, left int, err error)
	// Hints calls visit with each hint of a partition, until visit returns an error. visit receives
	// the read error of a corrupt hint.
	Hints(partition uint16, visit func(owner string, o vclock.Object, readErr error) error) error
	// Save persists the state across restarts.
	Save(ScrubState) error
}

// Scrubber reads all stored data once per Config.ScrubEvery, to find corruption that no other read
// has found. The [Manager] repairs it like any other corruption. All methods are safe for
// concurrent use.
type Scrubber struct {
	*environment
	trees            *treeSet
	recovery         *recovery
	syncWithRing     func() *placement
	markDirty        func(member string, partition uint16)
	disk             ScrubDisk
	forced           chan struct{} // wakes Run when Force has started a round
	state            atomic.Pointer[ScrubState]
	lastErr          atomic.Pointer[error] // the error of the last step, or nil
	corruptionsFound atomic.Int64

	mu       sync.Mutex // held while the state is changed and saved
	lastSave time.Time
}

// NewScrubber returns a Scrubber that resumes from a saved state. The zero state starts a new
// round.
func NewScrubber(m *Manager, disk ScrubDisk, st ScrubState) *Scrubber {
	st = st.resumedAt(time.Now())
	s := &Scrubber{
		environment: m.environment, trees: &m.trees, recovery: &m.recovery, syncWithRing: m.syncWithRing, markDirty: m.MarkDirty,
		disk: disk, forced: make(chan struct{}, 1),
	}
	s.state.Store(&st)
	return s
}

// Force starts a round that does not wait between its steps, unless such a round is already
// running. It blocks until the new state is saved.
func (s *Scrubber) Force() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := *s.state.Load(); !st.Round.Forced {
		st.Round = Round{Began: time.Now(), Forced: true}
		if err := s.disk.Save(st); err != nil {
			return fmt.Errorf("start a scrub: %w", err)
		}
		s.state.Store(&st)
	}
	s.lastErr.Store(nil)
	concurrent.Wake(s.forced)
	return nil
}

// Run scrubs the store until ctx is done. [Manager.Run] must be running too, because it performs
// the scans.
func (s *Scrubber) Run(ctx context.Context) {
	// Save the start time of the round. Otherwise a node that restarts often would never reach its
	// first step.
	first := s.state.Load()
	s.updateState(first, *first, true)
	for ctx.Err() == nil {
		if wait := s.stepIfDue(ctx); wait > 0 {
			select {
			case <-ctx.Done():
			case <-s.forced:
			case <-time.After(wait):
			}
		}
	}
}

// stepIfDue scrubs the next partition if its turn has come, and returns how long to wait before the
// next call. It records the progress and any error, and starts a new round after the last
// partition.
func (s *Scrubber) stepIfDue(ctx context.Context) time.Duration {
	p := s.syncWithRing()
	if p == nil {
		return pollInterval
	}
	old, steps := s.state.Load(), p.view.Ring.Partitions()
	r := old.Round
	if r.Done < 0 || r.Done >= steps { // The state was saved with a different ring.
		r.Done = 0
	}
	// With 256 partitions and 7 days, a step is due every 39 minutes. A node that was down catches
	// up.
	due := r.Began.Add(s.cfg.ScrubEvery / time.Duration(steps) * time.Duration(r.Done+1))
	if wait := time.Until(due); wait > 0 && !r.Forced {
		return wait
	}
	err := s.scrubPartition(ctx, &r, steps)
	found := r.DamagedRecords + r.DamagedTables - old.Round.DamagedRecords - old.Round.DamagedTables
	s.corruptionsFound.Add(int64(found))
	if err != nil {
		if ctx.Err() == nil {
			s.lastErr.Store(&err)
			s.log.Warn("the scrub was interrupted by an error; will retry", "partition", r.Done, "err", err)
		}
		if s.cfg.Fenced() != nil {
			s.awaitWritableStore(ctx)
			return 0
		}
		if cluster.IsUnreadable(err) {
			return cluster.UnreadableRetryDelay // The disk may return, or the store may give up the sector.
		}
		return scrubRetryDelay
	}
	s.lastErr.Store(nil)
	if r.Done++; r.Done < steps {
		s.updateState(old, ScrubState{Round: r, Last: old.Last}, found > 0)
		return 0
	}
	r.Ended = time.Now()
	s.updateState(old, ScrubState{Round: Round{Began: r.Ended}, Last: r}, true)
	s.log.Info("the scrub has finished checking all records", "records", r.Records,
		"damaged_records", r.DamagedRecords, "damaged_tables", r.DamagedTables)
	return 0
}

// awaitWritableStore waits until the store accepts writes again, and then clears the scrub's error,
// which no longer applies. It returns early if ctx is done or an operator starts a round.
func (s *Scrubber) awaitWritableStore(ctx context.Context) {
	for s.cfg.Fenced() != nil {
		select {
		case <-ctx.Done():
			return
		case <-s.forced:
			return
		case <-time.After(scrubResumeInterval):
		}
	}
	s.lastErr.Store(nil)
}

// updateState replaces the state with next, unless Force has replaced old in the meantime. It saves
// the state if saveNow is true, or if scrubSaveInterval has passed since the last save.
func (s *Scrubber) updateState(old *ScrubState, next ScrubState, saveNow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.state.CompareAndSwap(old, &next) || !saveNow && time.Since(s.lastSave) < scrubSaveInterval {
		return
	}
	if err := s.disk.Save(next); err != nil {
		s.log.Warn("could not save the progress of the scrub; a restart would repeat some of its work", "err", err)
	}
	s.lastSave = time.Now()
}

// routineScrubBytesPerSecond limits a routine scrub, which is in no hurry, however much the throttle allows.
const routineScrubBytesPerSecond = 96 << 20

// scrubPartition runs the next step of a round, which verifies a share of the tables, and the hints
// and records of one partition. It adds its findings to r. scrubPartition also rewrites corrupt
// tables, rebuilds the partition's trees, and marks the owner of a corrupt hint as dirty. It fails
// if the store is read-only. steps is the number of steps in a round.
func (s *Scrubber) scrubPartition(ctx context.Context, r *Round, steps int) error {
	if err := s.cfg.Fenced(); err != nil {
		return err
	}
	partition, unchargedBytes := uint16(r.Done), 0
	wait := func(bytes int) error {
		if unchargedBytes += bytes; unchargedBytes < scrubStepBytes {
			return nil
		}
		cost := throttle.ScanCost(0, unchargedBytes)
		pause := time.Duration(unchargedBytes) * time.Second / routineScrubBytesPerSecond
		unchargedBytes = 0

		if !r.Forced {
			_ = timeutil.Sleep(ctx, pause) // Wait reports the end of ctx.
		}
		return s.cfg.Throttle.Wait(ctx, cost)
	}
	count := func(o vclock.Object, readErr error) error {
		if r.Records++; readErr != nil {
			r.DamagedRecords++
		}
		return wait(o.Size())
	}
	damaged, left, err := s.disk.Tables(ctx, r.Done, steps, wait)
	r.DamagedTables, r.TablesLeft = r.DamagedTables+damaged, r.TablesLeft+left
	if err != nil {
		return err
	}
	err = s.disk.Hints(partition, func(owner string, o vclock.Object, readErr error) error {
		if readErr != nil {
			s.markDirty(owner, partition) // A session must deliver the write that the hint held.
		}
		return count(o, readErr)
	})
	if err != nil {
		return err
	}
	scanned := make(chan error, 1)
	select {
	case s.trees.scrubScans <- func() { scanned <- s.trees.scanAndVisit(ctx, partition, count) }:
	case <-ctx.Done():
		return ctx.Err()
	}
	// errScanInvalidated still means that all records were read. The Manager scans again to build
	// its trees.
	if err := <-scanned; !errors.Is(err, errScanInvalidated) {
		return err
	}
	return nil
}

// ScrubStatus is a snapshot of a Scrubber's state.
type ScrubStatus struct {
	ScrubState
	Partitions int   // number of steps in a round, or 0 if there is no ring
	Err        error // the error of the last step
	Found      int64 // corrupt tables and records found since the process started
	Repairing  int   // number of recovering partitions
	Unrepaired int   // records that are still unreadable, and corrupt tables that were not replaced
}

// Status returns the current state without accessing the disk.
func (s *Scrubber) Status() ScrubStatus {
	st := ScrubStatus{ScrubState: *s.state.Load(), Found: s.corruptionsFound.Load()}
	if err := s.lastErr.Load(); err != nil {
		st.Err = *err
	}
	st.Repairing = s.recovery.countRecovering(s.currentPlacement())
	st.Unrepaired = max(st.Round.TablesLeft, st.Last.TablesLeft)
	states := s.trees.allPartitions()
	st.Partitions = len(states)
	for i := range states {
		p := &states[i]
		p.mu.Lock()
		st.Unrepaired += len(p.corrupt)
		p.mu.Unlock()
	}
	return st
}
