// Package salvage inspects and repairs the files of a Badger database before Badger opens them. Start with [Salvager].
//
//	logs.go         corrupt and flushed write-ahead logs
//	marker.go       the files that reveal a lost log
//	tables.go       the tables that the MANIFEST must list
//	outdated.go     the signs of a copy whose files are from different moments
//	history.go      the past tables of the MANIFEST
//	checkpoint.go   the rollback of an unchecked compaction
//	rewrite.go      tables without their corrupt blocks; the bridge over level 0
//	inspect.go      Badger's file formats
package salvage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/sector"
)

// QuarantineDir is the subdirectory in which corrupt files are kept for inspection.
const QuarantineDir = "damaged"

// salvageSuffix is the suffix of the salvager's temporary files. Open deletes any that a crash has
// left.
const salvageSuffix = ".new"

// Salvager repairs the files of a closed database far enough for Badger to open it:
//   - A table with a corrupt index, and a log that is corrupt before its end, are moved to
//     QuarantineDir. The log's valid prefix is kept.
//   - The MANIFEST, which lists the tables, is rewritten if it is missing, corrupt or older than the
//     tables or the logs.
//   - An unchecked compaction is rolled back, and logs that have been flushed are removed.
//
// The salvager reports corruption before it changes anything. Afterwards the store may have older
// versions of its records, so the records get fresh actors. Lost hints are only logged, because
// anti-entropy between the owners delivers the same objects.
//
// Without these repairs, Badger would exit the process on some corruption, and silently delete
// valid tables on other corruption.
type Salvager struct {
	Dir string // the database directory
	// Sectors decides whether an I/O error means a loss. If it is nil, every I/O error fails the repair.
	Sectors *sector.Tracker
	// ReportLoss is called for each file from which records may have been lost.
	ReportLoss func(file string, why error)
	// VerifiesBlocks makes the repair read all tables and drop their corrupt blocks, which an unpatched Badger cannot skip.
	VerifiesBlocks bool
	// Progress, if not nil, is called after each table. An error interrupts the repair, which can be repeated as after a crash.
	Progress func(Progress) error
}

// MoveToQuarantine moves the named file to QuarantineDir.
func (v Salvager) MoveToQuarantine(name string) error {
	to, err := v.quarantinePath(name)
	if err == nil {
		err = os.Rename(filepath.Join(v.Dir, name), to)
	}
	if err != nil {
		return fmt.Errorf("quarantine %s: %w", name, err)
	}
	return nil
}

// CopyToQuarantine durably copies the named file to QuarantineDir, with zeros in place of its bad sectors.
func (v Salvager) CopyToQuarantine(name string) error {
	data, err := v.Sectors.ReadAroundBadSectors(filepath.Join(v.Dir, name))
	if err != nil {
		return err
	}
	to, err := v.quarantinePath(name)
	if err != nil {
		return err
	}

	err = writeSynced(to, data)
	if err == nil {
		err = fsync.Path(filepath.Dir(to))
	}
	if err == nil {
		err = fsync.Path(v.Dir) // QuarantineDir may be new.
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(to)) // ErrNotExist would mean that the original is missing.
	}
	return nil
}

// quarantinePath creates QuarantineDir and returns an unused path in it for the named file. Badger
// reuses file names, so a number is appended if the name is taken.
func (v Salvager) quarantinePath(name string) (string, error) {
	dir := filepath.Join(v.Dir, QuarantineDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	path := filepath.Join(dir, name)
	for i := 2; ; i++ {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			return path, nil
		} else if err != nil {
			return "", err
		}
		path = filepath.Join(dir, fmt.Sprintf("%s.%d", name, i))
	}
}

// replaceFile atomically replaces the named file with data, and quarantines its previous content,
// unless the file is missing. The directory always contains the old or the new file,
// because without a MANIFEST Badger would delete all tables.
func (v Salvager) replaceFile(name string, data []byte) error {
	kept, err := v.quarantinePath(name)
	// A hard link takes no space, and leaves the original name in place.
	if err == nil && os.Link(filepath.Join(v.Dir, name), kept) != nil {
		err = v.CopyToQuarantine(name) // This file system may have no hard links.
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("quarantine %s: %w", name, err)
	}
	return v.writeAtomically(name, data)
}

// writeAtomically durably creates or replaces the named file.
func (v Salvager) writeAtomically(name string, data []byte) error {
	temp := filepath.Join(v.Dir, name+salvageSuffix)
	err := writeSynced(temp, data)
	if err == nil {
		err = os.Rename(temp, filepath.Join(v.Dir, name))
	}
	if err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return fsync.Path(v.Dir)
}

func writeSynced(path string, data []byte) error {
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return err
	}
	return fsync.Path(path)
}

// Result describes the logs that Badger will replay.
type Result struct {
	HasCommits  bool
	LacksAnchor bool // whether an earlier release has written one of the logs
}

// RepairAll repairs the write-ahead logs, the tables and the MANIFEST, and replaces OpenMarkerFile. A log that is missing
// after a crash, or after an unfinished start or shutdown, counts as a loss.
func (v Salvager) RepairAll() (r Result, err error) {
	hasLoss := false
	report := v.ReportLoss
	v.ReportLoss = func(file string, why error) {
		hasLoss = true
		report(file, why)
	}
	logs, err := v.repairLogs()
	if err != nil {
		return r, err
	}
	if err := v.rollBack(logs); err != nil {
		return r, err
	}
	// Tables and MANIFEST are repaired together, because each can be judged only with the other.
	flushed, err := v.repairTables(logs)
	if err != nil {
		return r, err
	}
	if err := v.checkLastCommit(logs, flushed); err != nil { // This also syncs the repairs.
		return r, err
	}
	logs, err = v.removeFlushedLogs(logs, flushed, hasLoss)
	r.HasCommits = len(logs) > 0
	r.LacksAnchor = slices.ContainsFunc(logs, func(l logFile) bool { return !l.hasAnchor })
	return r, err
}

// IsDisposableFile reports whether the named file holds none of the store's data and can be deleted
// before Open. Such files are the value log (which stays empty), its statistics, and the unused
// registry of encryption keys. Badger recreates them, but does not start if one is corrupt. A
// salvager's temporary files are also disposable.
func IsDisposableFile(name string) bool {
	switch filepath.Ext(name) {
	case disk.ValueLogSuffix, salvageSuffix:
		return name != CheckpointFile
	}
	return name == badger.KeyRegistryFileName || name == "DISCARD"
}
