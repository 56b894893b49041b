package salvage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/disk"
)

// OpenMarkerFile is an empty file that exists while the database must have a log, and therefore also after a crash. A closed
// database has no log, so only a marker distinguishes a lost log from a clean shutdown.
const OpenMarkerFile = "OPEN"

// Badger may flush and delete all logs during a start, a shutdown or a halt. OpenMarkerFile is then replaced by an empty file
// whose name has this prefix and the timestamp of the last commit. A log or a table must have that commit at the next start.
const commitMarkerPrefix = "LAST-COMMIT-"

// CommitMarker returns the name of the marker for a timestamp. The names sort like the timestamps.
func CommitMarker(last uint64) string { return fmt.Sprintf("%s%020d", commitMarkerPrefix, last) }

// IsMarker reports whether the named file is OpenMarkerFile or the marker of a commit.
func IsMarker(name string) bool {
	return name == OpenMarkerFile || strings.HasPrefix(name, commitMarkerPrefix)
}

// MarkOpen makes OpenMarkerFile the only marker in dir. The first log must already be durable.
func MarkOpen(dir string) error { return setMarker(dir, OpenMarkerFile) }

// setMarker creates the named marker unless the name is empty, removes all other markers, and syncs dir.
func setMarker(dir, name string) error {
	entries, err := os.ReadDir(dir)
	if err == nil && name != "" {
		err = os.WriteFile(filepath.Join(dir, name), nil, 0o600)
	}
	for _, e := range entries {
		if err == nil && e.Name() != name && IsMarker(e.Name()) {
			err = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	if err != nil {
		return fmt.Errorf("record whether the database is open: %w", err)
	}
	return fsync.Path(dir)
}

// checkLastCommit reports a loss if a marker names a later commit than the logs and the tables have. It then replaces all markers
// with one for the last unflushed commit. It writes no marker if a log lacks guard.Anchor, because a compaction could drop that commit.
func (v Salvager) checkLastCommit(logs []logFile, flushed uint64) error {
	entries, err := os.ReadDir(v.Dir)
	if err != nil {
		return fmt.Errorf("read database directory: %w", err)
	}
	last := lastCommitAfter(logs, flushed)
	isLater := func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), commitMarkerPrefix) && e.Name() > CommitMarker(last)
	}
	if slices.ContainsFunc(entries, isLater) {
		v.ReportLoss("*"+disk.LogSuffix, errors.New("the database was not closed cleanly, and a write-ahead log is missing or incomplete"))
	}
	if last == flushed || slices.ContainsFunc(logs, func(l logFile) bool { return l.last > flushed && !l.hasAnchor }) {
		return setMarker(v.Dir, "")
	}
	return setMarker(v.Dir, CommitMarker(last))
}
