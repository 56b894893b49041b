package engine

import (
	"errors"

	"cartwheel/storage/internal/salvage"
)

// MarkIfHalted marks the last commit once Badger has halted. If an unpatched Badger could not create its next log, it flushes
// and deletes its last log when the disk works again, and the next start must not take that for a loss.
func (e *Engine) MarkIfHalted() error {
	if e.isHaltMarked || !e.audit.HasHalted() {
		return nil
	}
	err := e.markLastCommit()
	e.isHaltMarked = err == nil
	return err
}

// markLastCommit makes all commits durable, and records the last one for the next start.
func (e *Engine) markLastCommit() error {
	_, last := e.Snapshots.TimestampRange()
	if err := e.wals.SyncAll(); err != nil {
		return err
	}
	return salvage.MarkLastCommit(e.Dir, last)
}

// closeAndUnmark closes Badger. A marker remains unless all logs have been flushed.
func (e *Engine) closeAndUnmark() error {
	markErr := e.markLastCommit()
	if err := e.closeBadger(e.db); err != nil {
		return errors.Join(markErr, err)
	}
	return errors.Join(markErr, salvage.Unmark(e.Dir))
}
