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
// distinguishes a lost log from a clean shutdown. After a disk error, see also Engine.UnmarkIfFlushed.
const OpenMarkerFile = "OPEN"

// A start may flush and delete all logs, so it replaces OpenMarkerFile with an empty file whose name has this prefix and
// the timestamp of the last commit. However the start ends, a log or a table must still have that commit.
const openingMarkerPrefix = "OPENING-"

// MarkOpen durably creates OpenMarkerFile in dir, and removes the marker of the start. The first log must already be durable.
func MarkOpen(dir string) error {
	entries, err := os.ReadDir(dir)
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, OpenMarkerFile), nil, 0o600))
	for _, e := range entries {
		if err == nil && strings.HasPrefix(e.Name(), openingMarkerPrefix) {
			err = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	if err != nil {
		return fmt.Errorf("mark the database as open: %w", err)
	}
	return disk.Sync(dir)
}

// UnmarkOpen removes OpenMarkerFile if it exists, and syncs dir. A crash after Badger has deleted its
// last log, but before this removal, causes a false report of a loss.
func UnmarkOpen(dir string) error {
	if err := os.Remove(filepath.Join(dir, OpenMarkerFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mark the database as closed: %w", err)
	}
	return disk.Sync(dir)
}

// markOpening replaces OpenMarkerFile with the marker of this start. It reports a loss if an unfinished start has seen a later
// commit than the logs and the tables now have.
func (v Salvager) markOpening(logs []logFile, flushed uint64) error {
	last := lastCommitAfter(logs, flushed)
	name := fmt.Sprintf("%s%020d", openingMarkerPrefix, last)
	entries, err := os.ReadDir(v.Dir)
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), openingMarkerPrefix) && e.Name() > name }) {
		v.ReportLoss("*"+disk.LogSuffix, errors.New("the last start did not finish, and the latest writes that it found are now missing"))
	}
	if err == nil && last > flushed {
		err = os.WriteFile(filepath.Join(v.Dir, name), nil, 0o600)
	}
	if err != nil {
		return fmt.Errorf("mark the database as opening: %w", err)
	}
	return UnmarkOpen(v.Dir)
}
