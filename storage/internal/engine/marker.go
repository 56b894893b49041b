package engine

import (
	"errors"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/salvage"
)

// A start reports a loss if it finds salvage.OpenMarkerFile but no log. This file keeps that rule correct if the disk fails.

// UnmarkIfFlushed removes the marker if a halted Badger has flushed all commits and deleted its last log. An unpatched
// Badger does that when the disk works again, if it could not create the next log. Badger must still be open.
func (e *Engine) UnmarkIfFlushed() error {
	if !e.audit.HasHalted() {
		return nil
	}
	_, newest := e.Snapshots.TimestampRange()
	if !slices.ContainsFunc(e.db.Tables(), func(t badger.TableInfo) bool { return t.MaxVersion >= newest }) {
		return nil
	}
	if hasLog, err := e.hasLog(); err != nil || hasLog {
		return err
	}
	return salvage.UnmarkOpen(e.Dir)
}

// closeAndUnmark closes Badger and removes the marker, unless a log has not been flushed.
func (e *Engine) closeAndUnmark() error {
	if e.audit.HasHalted() {
		return errors.Join(e.UnmarkIfFlushed(), e.closeBadger(e.db))
	}
	err := errors.Join(salvage.UnmarkOpen(e.Dir), e.closeBadger(e.db))
	if err == nil {
		return nil
	}
	if hasLog, listErr := e.hasLog(); listErr != nil || !hasLog {
		return errors.Join(err, listErr)
	}
	return errors.Join(err, salvage.MarkOpen(e.Dir))
}

// hasLog reports whether the directory has a write-ahead log that is not empty.
func (e *Engine) hasLog() (bool, error) {
	largest, err := largestMismatchedLog(e.Dir, 0)
	return largest > 0, err
}
