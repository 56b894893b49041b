package guard

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
)

// ErrHalted is wrapped by all errors of an Audit after Halt.
var ErrHalted = errors.New("the database is unavailable until the node is restarted")

// Config connects an Audit to the files and to the store. The functions run on Badger's goroutines.
type Config struct {
	// SaveCheckpoint durably records the tables to which the next start must return. ClearCheckpoint durably revokes that record.
	SaveCheckpoint  func([]badger.TableInfo) error
	ClearCheckpoint func() error
	// VerifyTable returns an error unless the table matches all its checksums.
	VerifyTable func(id uint64) error
	// Compacted is called after a compaction has passed the check, and before its input is deleted.
	Compacted func()
	// Halted is called once, with the reason. It must not block.
	Halted func(error)
	// Lost is called if a compaction has lost entries and cannot be rolled back.
	Lost func()
}

// Audit makes Badger's compactions reversible until they have been checked. Badger commits a compaction even if it could
// not write a table or read a block. Its only hooks are log messages, so the audit works inside the logger:
//
//	message                     the audit
//	the first table is built    waits for its turn, pins all tables, and saves a checkpoint
//	each table is built         adds up the entries that were read and kept
//	(none: Badger commits)      makes readers wait (see ConfirmRead)
//	the compaction is done      checks the tables, clears the checkpoint, and unpins the tables
//
// After a failed check or a crash, the checkpoint and the pinned files remain, and the next start returns to them.
//
// A nil *Audit checks nothing, which suits the patched Badger.
type Audit struct {
	cfg Config
	db  *badger.DB
	// turn is full during Open and during an audit. Compactions commit one at a time, because the tables of a compaction
	// can be identified only by comparing the lists before and after it.
	turn       chan struct{}
	current    atomic.Pointer[compaction] // the compaction that has the turn
	mayDiscard atomic.Bool

	// Only the holder of the turn uses these fields.
	closing       *pin // replaces the pins of single compactions once Close has begun
	hasCheckpoint bool

	mu      sync.Mutex
	running map[int]*compaction // by compactor

	haltOnce sync.Once
	halted   chan struct{}
	haltErr  error // set before halted is closed
}

// compaction is the audit's record of one compaction, which may have several goroutines.
type compaction struct {
	kept, skipped atomic.Uint64 // entries
	admitted      chan struct{} // closed when the compaction has the turn, and before and pin are set
	verified      chan struct{} // closed when the compaction is known to have lost no entry, and its input to be intact
	before        []badger.TableInfo
	pin           *pin
	// uncommitted is the last state of the levels in which the compaction was known not to have removed a table.
	uncommitted atomic.Pointer[[]badger.LevelInfo]
}

// NewAudit returns an audit for one call of Open.
func NewAudit(cfg Config) *Audit {
	a := &Audit{cfg: cfg, turn: make(chan struct{}, 1), running: map[int]*compaction{}, halted: make(chan struct{})}
	a.turn <- struct{}{}
	return a
}

// Open opens the database in managed mode. The logger in o must call Observe and Halt. No compaction finishes before Open
// returns, so o must not let the replay of logs wait for one.
func (a *Audit) Open(o badger.Options) (*badger.DB, error) {
	if a == nil {
		return badger.OpenManaged(o)
	}
	err := a.runUnlessHalted(func() (err error) {
		a.db, err = badger.OpenManaged(o)
		return err
	})
	if err != nil {
		return nil, err
	}
	a.mayDiscard.Store(mergesKeepMarkers(a.db.Tables()))
	<-a.turn
	return a.db, nil
}

// Close closes the database, whose logs must have been synced. If the audit has halted or halts in the meantime, Close
// leaves the database as a crash would, and Badger's goroutines remain until the process exits.
func (a *Audit) Close(db *badger.DB) error {
	if a == nil {
		return db.Close()
	}
	return a.runUnlessHalted(func() (err error) {
		// Badger keeps compacting while it closes, but then nothing can be pinned. This pin covers all those compactions,
		// because it also keeps the logs of the tables that have yet to be flushed.
		a.turn <- struct{}{}
		if a.closing, err = pinFiles(db); err != nil {
			return err
		}
		<-a.turn
		if err := db.Close(); err != nil {
			return err
		}
		return a.release(a.closing)
	})
}

// runUnlessHalted returns the result of call, but abandons call when the audit halts. Badger would wait forever for a
// failing flush or a halted compaction.
func (a *Audit) runUnlessHalted(call func() error) error {
	if err := a.err(); err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() { result <- call() }()
	select {
	case err := <-result:
		return err
	case <-a.halted:
		return a.haltErr
	}
}

// Halt stops all further compactions and makes ConfirmRead fail. It does not block.
func (a *Audit) Halt(cause error) {
	if a == nil {
		return
	}
	a.haltOnce.Do(func() {
		a.haltErr = fmt.Errorf("%w: %w", ErrHalted, cause)
		close(a.halted)
		a.cfg.Halted(a.haltErr)
	})
}

// HasHalted reports whether Halt has been called.
func (a *Audit) HasHalted() bool { return a != nil && a.err() != nil }

func (a *Audit) err() error {
	select {
	case <-a.halted:
		return a.haltErr
	default:
		return nil
	}
}

// haltCompaction halts the audit and never returns, which is the only way to stop the calling compaction.
func (a *Audit) haltCompaction(cause error) {
	a.Halt(fmt.Errorf("a compaction failed: %w", cause))
	select {}
}

// MayDiscard reports whether the discard timestamp may be raised above zero (see mergesKeepMarkers).
func (a *Audit) MayDiscard() bool { return a == nil || a.mayDiscard.Load() }

// ConfirmRead must be called after a read or a listing of the tables, and before the result is used. If the read may
// have seen the output of an unchecked compaction, ConfirmRead waits for the check. Its error wraps ErrHalted.
func (a *Audit) ConfirmRead() error {
	if a == nil {
		return nil
	}
	if c := a.current.Load(); c != nil {
		c.awaitCheck(a.db, a.halted)
	}
	return a.err()
}

// awaitCheck blocks until c is verified or halted is closed, unless c has not removed any table yet.
func (c *compaction) awaitCheck(db *badger.DB, halted <-chan struct{}) {
	select {
	case <-c.verified:
		return
	default:
	}
	// Listing all tables is too slow for every read, so it is done only when a level has changed.
	levels := db.Levels()
	if last := c.uncommitted.Load(); last != nil && hasSameTables(*last, levels) {
		return
	}
	if len(subtract(c.before, db.Tables())) == 0 {
		c.uncommitted.Store(&levels)
		return
	}
	select {
	case <-c.verified:
	case <-halted:
	}
}

// Observe must receive Badger's debug messages and warnings, on the goroutine that logs them. It may block compactions.
func (a *Audit) Observe(format string, args []any) {
	switch {
	case a == nil:
	case strings.HasPrefix(format, "[%d] LOG Compact. Added %d keys. Skipped %d keys."):
		c := a.admit(args[0].(int))
		c.kept.Add(args[1].(uint64))
		c.skipped.Add(args[2].(uint64))
	case format == "Discard stats: %v":
		// This message ends each part of a compaction. No part is empty, so the part should have been admitted.
		if a.current.Load() == nil {
			a.haltCompaction(errUnreadInput)
		}
	case format == "[Compactor: %d] Compaction for level: %d DONE":
		a.finish(args[0].(int))
	case strings.HasPrefix(format, "[Compactor: %d] LOG Compact FAILED"):
		// A compaction that has built no table has only found that its plan is outdated.
		if a.take(args[0].(int)) != nil {
			a.haltCompaction(fmt.Errorf("%v", args[1]))
		}
	}
}

var errUnreadInput = errors.New("it could not read its input")

// admit returns the compactor's compaction as soon as that compaction can be rolled back.
func (a *Audit) admit(compactor int) *compaction {
	a.mu.Lock()
	c, isKnown := a.running[compactor]
	if !isKnown {
		c = &compaction{admitted: make(chan struct{}), verified: make(chan struct{})}
		a.running[compactor] = c
	}
	a.mu.Unlock()
	if isKnown {
		<-c.admitted
		return c
	}
	a.turn <- struct{}{}
	if err := a.prepareRollback(c); err != nil {
		a.haltCompaction(err)
	}
	a.current.Store(c)
	close(c.admitted)
	return c
}

// prepareRollback pins the input of c, and makes sure that there is a checkpoint.
func (a *Audit) prepareRollback(c *compaction) (err error) {
	if err := a.err(); err != nil {
		return err
	}
	c.before = a.db.Tables()
	c.pin = a.closing
	if c.pin == nil {
		if c.pin, err = pinFiles(a.db); err != nil {
			return err
		}
	}
	if a.hasCheckpoint {
		return nil
	}
	a.hasCheckpoint = true
	return a.cfg.SaveCheckpoint(c.pin.tables)
}

// take removes and returns the compactor's compaction, which is nil unless it was admitted.
func (a *Audit) take(compactor int) *compaction {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.running[compactor]
	delete(a.running, compactor)
	return c
}

// finish checks the compactor's committed compaction, makes it final, and passes on the turn.
func (a *Audit) finish(compactor int) {
	c := a.take(compactor)
	if c == nil { // The compaction has read nothing, and Observe has mistaken it for a part of another compaction.
		a.cfg.Lost()
		a.haltCompaction(errUnreadInput)
		return
	}
	after := a.db.Tables()
	err := a.check(c, after)
	if err == nil && c.pin != a.closing {
		a.cfg.Compacted()
		err = a.release(c.pin)
	}
	if err != nil {
		a.haltCompaction(err)
	}
	// A merge that is already running may have found no overlap, and may not have read the discard timestamp yet.
	mayBeMerging := compactor != mergingCompactor && a.db.Levels()[0].NumTables >= minMergeTables
	if !mayBeMerging && mergesKeepMarkers(after) {
		a.mayDiscard.Store(true)
	}
	a.current.Store(nil)
	<-a.turn
}

// check returns an error if c has not written all entries that it kept, or if its input is corrupt.
func (a *Audit) check(c *compaction, after []badger.TableInfo) error {
	var newest uint64
	for _, t := range c.before {
		newest = max(newest, t.MaxVersion)
	}
	isFlushed := func(t badger.TableInfo) bool { return t.MaxVersion > newest }
	output := slices.DeleteFunc(subtract(after, c.before), isFlushed)
	if written := countEntries(output); written != c.kept.Load() {
		return fmt.Errorf("it wrote only %d of %d entries", written, c.kept.Load())
	}
	// A lower count does not prove a loss, because Badger counts an entry once even if a salvaged table repeats it.
	input := subtract(c.before, after)
	wasAllRead := countEntries(input) == c.kept.Load()+c.skipped.Load()
	// During Close, the input can include tables that were written after the pin. Their files are already gone.
	unpinned := subtract(input, c.pin.tables)
	if len(unpinned) > 0 && !wasAllRead {
		return errUnreadInput
	}
	for _, t := range subtract(input, unpinned) {
		if err := a.cfg.VerifyTable(t.ID); err != nil {
			return err
		}
	}
	close(c.verified)
	return nil
}

// release clears the checkpoint, and then lets Badger delete the files that only p has kept.
func (a *Audit) release(p *pin) error {
	if err := a.err(); err != nil {
		return err
	}
	if a.hasCheckpoint {
		if err := a.cfg.ClearCheckpoint(); err != nil {
			return err
		}
		a.hasCheckpoint = false
	}
	p.iterator.Close()
	return nil
}

// pin keeps Badger from deleting the listed tables, and the logs of all commits that those tables lack.
type pin struct {
	tables   []badger.TableInfo
	iterator *badger.Iterator
}

// pinFiles pins the current tables and logs. The caller must hold the turn, so that only flushes change the tables.
func pinFiles(db *badger.DB) (p *pin, err error) {
	defer func() { // Badger panics if it could not create its current log.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("pin the tables: badger panicked: %v", cause)
		}
	}()
	for {
		p = &pin{tables: db.Tables()}
		// A managed read transaction holds no resources, so it need not be discarded.
		p.iterator = db.NewTransactionAt(math.MaxUint64, false).NewIterator(badger.IteratorOptions{})
		if len(db.Tables()) == len(p.tables) {
			return p, nil
		}
		p.iterator.Close()
	}
}

// subtract returns a new list of the tables that are in a but not in b.
func subtract(a, b []badger.TableInfo) []badger.TableInfo {
	isInB := make(map[uint64]bool, len(b))
	for _, t := range b {
		isInB[t.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(t badger.TableInfo) bool { return isInB[t.ID] })
}

func countEntries(tables []badger.TableInfo) (n uint64) {
	for _, t := range tables {
		n += uint64(t.KeyCount)
	}
	return n
}
