package engine

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/salvage"
)

// HasHalted reports whether an unpatched Badger has halted.
func (e *Engine) HasHalted() bool { return e.audit.HasHalted() }

// MarkLastCommit syncs the logs, and renames salvage.OpenMarkerFile to salvage.CommitMarker. Only the writer may call it,
// and no commit may follow. A rename needs no free space, and cannot put a file into an empty mount point.
func (e *Engine) MarkLastCommit() error {
	if e.commitMarker != "" {
		return nil
	}
	_, last := e.Snapshots.TimestampRange() // LastCommitTS may belong to a commit whose sync has failed.
	name := salvage.CommitMarker(last)
	if err := e.wals.SyncAll(); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(e.Dir, salvage.OpenMarkerFile), filepath.Join(e.Dir, name)); err != nil {
		return err
	}
	e.commitMarker = name
	return fsync.Path(e.Dir)
}

// closeAndUnmark closes Badger. The marker remains unless all logs have been flushed.
func (e *Engine) closeAndUnmark() error {
	if err := e.MarkLastCommit(); err != nil {
		e.Log.Warn("could not record the last commit; if the shutdown is interrupted, the next start may wrongly report a loss", "err", err)
	}
	if err := e.closeBadger(e.db); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(filepath.Join(e.Dir, cmp.Or(e.commitMarker, salvage.OpenMarkerFile))), fsync.Path(e.Dir))
}
