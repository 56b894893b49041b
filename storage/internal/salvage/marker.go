package salvage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cartwheel/storage/internal/disk"
)

// OpenMarkerFile is an empty file that exists while the database is open, and therefore also after
// a crash. An open database has a log and a closed one has none, so only this marker
// distinguishes a lost log from a clean shutdown.
const OpenMarkerFile = "OPEN"

// Badger may flush and delete all logs during a start, a shutdown or a halt. OpenMarkerFile is then replaced by an empty file
// whose name has this prefix and the timestamp of the last commit. A log or a table must have that commit at the next start.
const commitMarkerPrefix = "LAST-COMMIT-"

// commitMarker returns the name of the marker for a timestamp. The names sort like the timestamps.
func commitMarker(last uint64) string { return fmt.Sprintf("%s%020d", commitMarkerPrefix, last) }

// MarkOpen makes OpenMarkerFile the only marker in dir. The first log must already be durable.
func MarkOpen(dir string) error { return setMarker(dir, OpenMarkerFile) }

// MarkLastCommit makes the marker for a timestamp the only marker in dir. That commit must already be durable.
func MarkLastCommit(dir string, last uint64) error { return setMarker(dir, commitMarker(last)) }

// Unmark removes all markers from dir. All logs must have been flushed.
func Unmark(dir string) error { return setMarker(dir, "") }

// setMarker creates the named marker unless the name is empty, removes all other markers, and syncs dir.
func setMarker(dir, name string) error {
	entries, err := os.ReadDir(dir)
	if err == nil && name != "" {
		err = os.WriteFile(filepath.Join(dir, name), nil, 0o600)
	}
	for _, e := range entries {
		if other := e.Name(); err == nil && other != name && (other == OpenMarkerFile || strings.HasPrefix(other, commitMarkerPrefix)) {
			err = os.Remove(filepath.Join(dir, other))
		}
	}
	if err != nil {
		return fmt.Errorf("record whether the database is open: %w", err)
	}
	return disk.Sync(dir)
}

// checkLastCommit reports a loss if a marker names a later commit than the logs and the tables have. It then marks the last
// commit of the logs, unless a log lacks the anchor, because a compaction could then drop that commit.
func (v Salvager) checkLastCommit(logs []logFile, flushed uint64) error {
	entries, err := os.ReadDir(v.Dir)
	if err != nil {
		return fmt.Errorf("read database directory: %w", err)
	}
	last := lastCommitAfter(logs, flushed)
	isLater := func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), commitMarkerPrefix) && e.Name() > commitMarker(last)
	}
	if slices.ContainsFunc(entries, isLater) {
		v.ReportLoss("*"+disk.LogSuffix, errors.New("the last start or shutdown did not finish, and a write-ahead log is missing or incomplete"))
	}
	if last == flushed || slices.ContainsFunc(logs, func(l logFile) bool { return l.last > flushed && !l.hasAnchor }) {
		return Unmark(v.Dir)
	}
	return MarkLastCommit(v.Dir, last)
}
