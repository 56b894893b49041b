package antientropy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/vclock"
)

const (
	// scrubRetry is the pause after a step that failed.
	scrubRetry = time.Minute
	// scrubSave is the least time between two saves of mere progress: each costs two syncs.
	scrubSave = time.Second
	// bytesPerRead bytes cost as much at the throttle as one small record.
	bytesPerRead = 1 << 10
)

// A Round reads all that a node stores, in one step per partition.
type Round struct {
	Began          time.Time `json:"began"`
	Ended          time.Time `json:"ended,omitzero"`
	Forced         bool      `json:"forced"`  // it does not wait between its steps
	Done           int       `json:"done"`    // steps
	Records        int64     `json:"records"` // with hints
	DamagedRecords int       `json:"damaged_records"`
	DamagedTables  int       `json:"damaged_tables"`
	TablesLeft     int       `json:"tables_left"` // damaged, and not replaced
}

// ScrubState is what a scrub keeps over a restart.
type ScrubState struct {
	Round Round `json:"round"`
	Last  Round `json:"last,omitzero"` // the last whole round
}

// Age returns the time since the last whole round ended, or since the first one began.
func (s ScrubState) Age() time.Duration {
	if s.Last.Ended.IsZero() {
		return time.Since(s.Round.Began)
	}
	return time.Since(s.Last.Ended)
}

// ScrubDisk is what a scrub needs beside the node's own records. All methods block.
type ScrubDisk interface {
	// Tables reads one part of the store's files past all caches, and calls wait before each read. It
	// returns how many were damaged, and how many of these it could not replace.
	Tables(ctx context.Context, part, parts int, wait func(bytes int) error) (damaged, left int, err error)
	// Hints gives visit the hints of a partition, until visit fails.
	Hints(partition uint16, visit func(owner string, o vclock.Object, damage error) error) error
	// Save keeps the state for the next life.
	Save(ScrubState) error
}

// Scrubber makes one round in Config.ScrubEvery, to find damage that no reader has met. The keeper
// repairs it as any other. All methods are safe for concurrent use.
type Scrubber struct {
	k       *Keeper
	disk    ScrubDisk
	forced  chan struct{} // has a token when Force has begun a round
	state   atomic.Pointer[ScrubState]
	failure atomic.Pointer[error] // of the last step; nil if it went well
	found   atomic.Int64

	mu    sync.Mutex // held while the state is changed and saved
	saved time.Time
}

// NewScrubber returns a scrubber that goes on from a saved state, or from the zero one.
func NewScrubber(k *Keeper, disk ScrubDisk, st ScrubState) *Scrubber {
	// A clock that ran ahead must not hold the round up.
	if now := time.Now(); st.Round.Began.IsZero() || st.Round.Began.After(now) {
		st.Round.Began = now
	}
	s := &Scrubber{k: k, disk: disk, forced: make(chan struct{}, 1)}
	s.state.Store(&st)
	return s
}

// Force begins a round that does not wait between its steps, unless such a round is under way. It blocks
// until that is saved.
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
	s.failure.Store(nil)
	wake(s.forced)
	return nil
}

// Run makes rounds until ctx ends. The keeper has to run as well.
func (s *Scrubber) Run(ctx context.Context) {
	// Without this a node that restarts often would never come to its first step.
	first := s.state.Load()
	s.advance(first, *first, true)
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

// stepIfDue returns how long to wait before the next call.
func (s *Scrubber) stepIfDue(ctx context.Context) time.Duration {
	plan := s.k.followRing()
	if plan == nil {
		return tick
	}
	old, steps := s.state.Load(), plan.view.Ring.Partitions()
	r := old.Round
	if r.Done < 0 || r.Done >= steps { // saved with another ring
		r.Done = 0
	}
	// Example: with 256 partitions and 7 days, a step is due every 39 minutes. A node that was away catches up.
	due := r.Began.Add(s.k.cfg.ScrubEvery / time.Duration(steps) * time.Duration(r.Done+1))
	if wait := time.Until(due); wait > 0 && !r.Forced {
		return wait
	}
	err := s.step(ctx, &r, steps)
	found := r.DamagedRecords + r.DamagedTables - old.Round.DamagedRecords - old.Round.DamagedTables
	s.found.Add(int64(found))
	if err != nil {
		if ctx.Err() == nil {
			s.failure.Store(&err)
			s.k.log.Warn("the scrub was interrupted by an error; will retry", "partition", r.Done, "err", err)
		}
		return scrubRetry
	}
	s.failure.Store(nil)
	if r.Done++; r.Done < steps {
		s.advance(old, ScrubState{Round: r, Last: old.Last}, found > 0)
		return 0
	}
	r.Ended = time.Now()
	s.advance(old, ScrubState{Round: Round{Began: r.Ended}, Last: r}, true)
	s.k.log.Info("the scrub has finished checking all records", "records", r.Records,
		"damaged_records", r.DamagedRecords, "damaged_tables", r.DamagedTables)
	return 0
}

// advance replaces the state old, unless Force has done so. News are saved at once.
func (s *Scrubber) advance(old *ScrubState, next ScrubState, news bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.state.CompareAndSwap(old, &next) || !news && time.Since(s.saved) < scrubSave {
		return
	}
	if err := s.disk.Save(next); err != nil {
		s.k.log.Warn("could not save the progress of the scrub; a restart would repeat some of its work", "err", err)
	}
	s.saved = time.Now()
}

// step reads a part of the tables, and the hints and own records of a partition. It adds to r what it finds.
func (s *Scrubber) step(ctx context.Context, r *Round, steps int) error {
	if err := s.k.cfg.Fenced(); err != nil {
		return err
	}
	partition, unpaid := uint16(r.Done), 0
	wait := func(bytes int) error {
		if unpaid += bytes; unpaid < scanStep*bytesPerRead {
			return nil
		}
		reads := unpaid / bytesPerRead
		unpaid = 0
		return s.k.waitToRead(ctx, reads)
	}
	count := func(o vclock.Object, damage error) error {
		if r.Records++; damage != nil {
			r.DamagedRecords++
		}
		return wait(o.Size())
	}
	damaged, left, err := s.disk.Tables(ctx, r.Done, steps, wait)
	r.DamagedTables, r.TablesLeft = r.DamagedTables+damaged, r.TablesLeft+left
	if err != nil {
		return err
	}
	err = s.disk.Hints(partition, func(owner string, o vclock.Object, damage error) error {
		if damage != nil {
			s.k.MarkDirty(owner, partition) // an exchange has to bring the owner what the hint held
		}
		return count(o, damage)
	})
	if err != nil {
		return err
	}
	scanned := make(chan error, 1)
	select {
	case s.k.scrubs <- func() { scanned <- s.k.scanEach(ctx, partition, count) }:
	case <-ctx.Done():
		return ctx.Err()
	}
	// With errChanged all was read. The keeper scans once more for its trees.
	if err := <-scanned; !errors.Is(err, errChanged) {
		return err
	}
	return nil
}

// ScrubStatus is the state of a scrubber at one moment.
type ScrubStatus struct {
	ScrubState
	Partitions int   // steps of a round; 0 without a ring
	Err        error // why the last step failed
	Found      int64 // damaged tables and records that were met in this life
	Repairing  int   // partitions that are unsure
	Unrepaired int   // own records that cannot be read now, and tables that a round had to leave
}

// Status returns the present state. It asks no disk.
func (s *Scrubber) Status() ScrubStatus {
	st := ScrubStatus{ScrubState: *s.state.Load(), Found: s.found.Load()}
	if err := s.failure.Load(); err != nil {
		st.Err = *err
	}
	st.Repairing = s.k.countUnsure(s.k.currentPlan())
	st.Unrepaired = max(st.Round.TablesLeft, st.Last.TablesLeft)
	if parts := s.k.parts.Load(); parts != nil {
		st.Partitions = len(*parts)
		for i := range *parts {
			p := &(*parts)[i]
			p.mu.Lock()
			st.Unrepaired += len(p.corrupt)
			p.mu.Unlock()
		}
	}
	return st
}
