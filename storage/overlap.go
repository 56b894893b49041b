package storage

import (
	"sync/atomic"
	"time"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
)

// A list seeks in one partition after another, and a query checks one hit after another. If these
// steps wait for the disk, the caller first tries a group of steps in parallel, which brings their
// blocks into the page cache. Such a preload discards its results and errors, because the caller
// repeats each step. Data in memory is not preloaded.

const (
	// maxPreloaders limits the preloading goroutines of a store, so that gets keep at least half
	// of the reads in flight. While all are in use, further callers go on without a preload.
	maxPreloaders = 16
	// slowStep is shorter than a read of a network volume, and longer than most steps in memory.
	slowStep = 200 * time.Microsecond
)

// Preloader overlaps the disk reads of one sequence of steps. It is not safe for concurrent use.
type Preloader struct {
	s      *Store
	step   stepStart
	ahead  int  // the steps after the current one that have been preloaded
	isCold bool // the latest preload has waited for the disk
}

// stepStart is the state at the start of a step.
type stepStart struct {
	time      time.Time
	diskReads uint64
}

func (s *Store) startStep() stepStart { return stepStart{time.Now(), s.db.Disk.Loads()} }

// hasWaited reports whether a step has probably waited for the disk. The duration alone could be CPU
// time, and the reads alone could belong to other requests.
func (start stepStart) hasWaited(end stepStart) bool {
	return end.diskReads != start.diskReads && end.time.Sub(start.time) >= slowStep
}

// NewPreloader returns a Preloader for steps that start now.
func (s *Store) NewPreloader() Preloader { return Preloader{s: s, step: s.startStep()} }

// NextStep must be called before each step. It reports whether the caller should preload this step
// and the following steps.
func (p *Preloader) NextStep() (shouldPreload bool) {
	previous := p.step
	p.step = p.s.startStep()

	if p.ahead > 0 {
		p.ahead--
		return false
	}
	return p.isCold || previous.hasWaited(p.step)
}

// IsPast reports whether the current step started after a deadline, and no preloaded step is left. It
// does not read the clock.
func (p *Preloader) IsPast(deadline time.Time) bool {
	return p.ahead == 0 && p.step.time.After(deadline)
}

// LoadRecords preloads the records of the current step and the following steps, without their blob
// files. upcoming returns at most limit keys, one for each step.
func (p *Preloader) LoadRecords(upcoming func(limit int) []Key) {
	keys := upcoming(maxPreloaders)
	p.load(len(keys), func(i int) {
		_ = p.s.db.View(func(txn engine.Snapshot) error { // The step itself reports any error.
			_, err := txn.LookUp(codec.RecordKey(keys[i]))
			return err
		})
	})
}

// load calls try for as many of the next steps as there are free goroutines, and waits for the calls.
func (p *Preloader) load(steps int, try func(i int)) {
	workers := p.s.reservePreloaders(steps)
	defer p.s.preloaders.Add(int32(-workers))

	var hasWaited atomic.Bool
	forEach(workers, workers, func(i int) {
		start := p.s.startStep()
		try(i)
		if start.hasWaited(p.s.startStep()) {
			hasWaited.Store(true)
		}
	})

	p.ahead = max(0, workers-1)
	p.isCold = hasWaited.Load()
	p.step = p.s.startStep()
}

// reservePreloaders returns how many of the wanted goroutines the caller may start.
func (s *Store) reservePreloaders(wanted int) int {
	limit := min(maxPreloaders, s.db.Threads.Reads/2)
	for {
		used := s.preloaders.Load()
		granted := min(wanted, limit-int(used))
		if s.preloaders.CompareAndSwap(used, used+int32(granted)) {
			return granted
		}
	}
}

// ShouldPreload is [Preloader.NextStep] for a walk whose steps are partitions.
func (n *Cursor) ShouldPreload() bool { return n.preloader.NextStep() }

// Preload calls try concurrently for the first few of the upcoming partitions, each time with an
// iterator of its own, and waits for the calls. try should make the moves that the walk will make,
// and must not read values.
func (n *Cursor) Preload(upcoming []uint16, try func(ahead *Cursor, partition uint16)) {
	n.preloader.load(len(upcoming), func(i int) {
		ahead := &Cursor{s: n.s, txn: n.txn, hint: n.hint, prefixLen: n.prefixLen, namePrefix: n.namePrefix, isPreload: true}
		defer func() { ahead.it.Close() }()

		start := n.s.startStep()
		try(ahead, upcoming[i])
		if start.hasWaited(n.s.startStep()) {
			n.s.db.CountColdListSeek()
		}
	})
}
