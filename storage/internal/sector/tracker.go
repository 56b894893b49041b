package sector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/base/threadlimit"
	"cartwheel/internal/base/timeutil"
	"cartwheel/storage/internal/disk"
)

const (
	// Patience is how long a page must fail, while the rest of the disk works, before it is bad. It
	// outlasts the failover of a storage network, which can affect only a part of a volume.
	Patience = requiredTrials * trialInterval

	trialInterval  = 5 * time.Second
	requiredTrials = 24

	// maxSuspects limits the files under trial. A further file gets its turn when a reader fails again.
	maxSuspects = 64
	// maxBadFiles limits the files that are known to have a bad sector. An arbitrary file is forgotten
	// to make room, and needs new trials.
	maxBadFiles = 4096
)

// InjectFault lets a test or a simulation fail the read of a range of a file.
type InjectFault func(path string, offset int64, length int) error

// Tracker remembers the pages that have failed, and tries them again in the background. It is safe
// for concurrent use. A nil Tracker can read, but never waits and never calls a sector bad.
type Tracker struct {
	// Threads limits the concurrent disk accesses. It must not change after the first read.
	Threads threadlimit.Gate

	log    *slog.Logger
	inject InjectFault

	ctx    context.Context
	cancel context.CancelFunc
	trials sync.WaitGroup

	mu        sync.Mutex
	suspects  map[string]suspect // by path
	badFiles  map[string][]page  // the result of the last survey, by path
	isRunning bool               // whether runTrials is running

	waitMu       sync.Mutex
	keepsWaiting func() bool
}

// suspect is the first page of a file that has failed.
type suspect struct {
	page
	cause  error
	trials int  // consecutive failures while the rest of the disk has worked
	isWide bool // whether the last survey has found too many failing pages
}

// NewTracker returns a tracker, which has a goroutine only while reads fail. inject may be nil.
func NewTracker(log *slog.Logger, inject InjectFault) *Tracker {
	t := &Tracker{log: log, inject: inject, suspects: map[string]suspect{}, badFiles: map[string][]page{}}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Close stops the trials, and waits for a read in progress.
func (t *Tracker) Close() {
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()

	t.trials.Wait()
}

// SetWaiting makes readers wait until their page is readable or bad, for as long as keepsWaiting
// returns true. The calls of keepsWaiting do not overlap. With nil, readers fail at once again.
func (t *Tracker) SetWaiting(keepsWaiting func() bool) {
	t.waitMu.Lock()
	defer t.waitMu.Unlock()

	t.keepsWaiting = keepsWaiting
}

func (t *Tracker) mayWait() bool {
	t.waitMu.Lock()
	defer t.waitMu.Unlock()

	return t.keepsWaiting != nil && t.keepsWaiting()
}

// Fault returns an error that wraps ErrUnreadable while a failed page is neither readable nor bad.
func (t *Tracker) Fault() error {
	t.mu.Lock()
	defer t.mu.Unlock()

	var fault error
	for _, s := range t.suspects {
		if s.isWide {
			return fmt.Errorf("%w: %w: %w", ErrUnreadable, errWideFault, s.cause)
		}
		if fault == nil {
			fault = fmt.Errorf("%w: %w", ErrUnreadable, s.cause)
		}
	}
	return fault
}

// isBad reports whether a page that has just failed is lost. Otherwise the page comes under trial.
func (t *Tracker) isBad(p page, cause error) bool {
	// The whole disk can fail after a sector of this file has been declared bad.
	if t.wasDeclaredBad(p) && t.stillHasBadSector(p.path) && t.restOfDiskWorks(p.path) {
		_, err := t.readPage(p)
		if disk.IsIOError(err) && t.restOfDiskWorks(p.path) {
			return true
		}
	}

	t.addSuspect(p, cause)
	return false
}

// wasDeclaredBad reports whether a survey has found p, and the fault has not spread since.
func (t *Tracker) wasDeclaredBad(p page) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	bad := t.badFiles[p.path]
	s, isSuspect := t.suspects[p.path]
	hasSpread := isSuspect && (s.isWide || !slices.Contains(bad, s.page))
	return slices.Contains(bad, p) && !hasSpread
}

// stillHasBadSector reports whether the first bad page of a file still fails. It forgets a page that
// has recovered, or whose file a repair has replaced.
func (t *Tracker) stillHasBadSector(path string) bool {
	t.mu.Lock()
	bad, isKnown := t.badFiles[path]
	t.mu.Unlock()
	if !isKnown {
		return false
	}

	_, err := t.readPage(bad[0])
	if err == nil {
		t.mu.Lock()
		delete(t.badFiles, path)
		t.mu.Unlock()
	}
	return disk.IsIOError(err)
}

func (t *Tracker) addSuspect(p page, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	_, isKnown := t.suspects[p.path]
	if isKnown || len(t.suspects) >= maxSuspects || t.ctx.Err() != nil {
		return
	}

	t.suspects[p.path] = suspect{page: p, cause: cause}
	if !t.isRunning {
		t.isRunning = true
		t.trials.Go(func() { t.runTrials(cause) })
	}
}

// hasFailed reports whether p is known to fail.
func (t *Tracker) hasFailed(p page) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.suspects[p.path].page == p || slices.Contains(t.badFiles[p.path], p)
}

// hasFailedPage reports whether any page of a file is known to fail.
func (t *Tracker) hasFailedPage(path string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	_, isSuspect := t.suspects[path]
	_, isBad := t.badFiles[path]
	return isSuspect || isBad
}

// runTrials tries all suspects periodically, until none is left or the tracker is closed.
func (t *Tracker) runTrials(firstCause error) {
	t.log.Error("the disk has failed a read; the node keeps all data, and tries again", "err", firstCause)

	for t.keepsRunning() {
		if timeutil.Sleep(t.ctx, trialInterval) != nil {
			return
		}
		for _, s := range t.listSuspects() {
			if t.ctx.Err() == nil {
				t.try(s)
			}
		}
	}

	t.log.Info("the disk serves reads again")
}

// keepsRunning reports whether a suspect is left. Otherwise runTrials must end.
func (t *Tracker) keepsRunning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.isRunning = len(t.suspects) > 0
	return t.isRunning
}

func (t *Tracker) listSuspects() []suspect {
	t.mu.Lock()
	defer t.mu.Unlock()

	return slices.Collect(maps.Values(t.suspects))
}

// try runs one trial, and records its result.
func (t *Tracker) try(s suspect) {
	_, err := t.readPage(s.page)
	stillFails := disk.IsIOError(err)

	if stillFails && t.restOfDiskWorks(s.path) {
		s.trials++
	} else {
		s.trials = 0
	}

	var bad []page
	if s.trials >= requiredTrials {
		bad, s.isWide = t.judge(s)
		s.trials = 0
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.suspects, s.path)
	switch {
	case len(bad) > 0:
		t.rememberBadLocked(bad)
	case stillFails:
		t.suspects[s.path] = s
	}
}

// judge surveys the file of a suspect that has failed all its trials, and logs the result.
func (t *Tracker) judge(s suspect) (bad []page, isWide bool) {
	bad, err := t.survey(s.page)
	isWide = errors.Is(err, errWideFault)

	switch {
	case isWide:
		t.log.Error("many pages of a file are unreadable, so the node keeps the file and waits for the disk; "+
			"fix the storage system, or replace the disk (docs/operate/disks.md)", "file", s.path, "err", s.cause)
	case err != nil:
		t.log.Info("could not count the unreadable pages of a file, so the node keeps all its data", "file", s.path, "err", err)
	default:
		t.log.Error("a sector has stayed unreadable while the rest of the disk has worked, so the node treats its data as corrupt; "+
			"check the disk, and run \"cartwheel scrub --now\"", "file", s.path, "offset", s.offset, "pages", len(bad), "err", s.cause)
	}
	return bad, isWide
}

func (t *Tracker) rememberBadLocked(bad []page) {
	for path := range t.badFiles {
		if len(t.badFiles) < maxBadFiles {
			break
		}
		delete(t.badFiles, path)
	}
	t.badFiles[bad[0].path] = bad
}
