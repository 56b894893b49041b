package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
)

// quarantineDir is the subdirectory in which corrupt files are kept for inspection.
const quarantineDir = "damaged"

// salvageSuffix is the suffix of the salvager's temporary files. Open deletes any that a crash has
// left.
const salvageSuffix = ".new"

// openMarkerFile is an empty file that exists while the database is open, and therefore also after
// a crash. An open database always has a log and a closed one has none, so only this marker
// distinguishes a lost log from a clean shutdown.
const openMarkerFile = "OPEN"

// markOpen durably creates openMarkerFile in dir. The first log must already be durable.
func markOpen(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, openMarkerFile), nil, 0o600); err != nil {
		return fmt.Errorf("mark the database as open: %w", err)
	}
	return disk.Sync(dir)
}

// unmarkOpen removes openMarkerFile if it exists, and syncs dir. The removal must be durable before
// Badger deletes its last log.
func unmarkOpen(dir string) error {
	if err := os.Remove(filepath.Join(dir, openMarkerFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mark the database as closed: %w", err)
	}
	return disk.Sync(dir)
}

// salvager repairs the files of a closed database far enough for Badger to open it:
//   - A table with a corrupt index, and a log that is corrupt before its end, are moved to
//     quarantineDir. The log's valid prefix is kept.
//   - The MANIFEST, which lists the tables, is rewritten if it is missing, corrupt or older than the
//     tables.
//   - An unchecked compaction is rolled back, and logs that have been flushed are removed.
//
// The salvager reports corruption before it changes anything. Afterwards the store may have older
// versions of its records, so the records get fresh actors. Lost hints are only logged, because
// anti-entropy between the owners delivers the same objects.
//
// Without these repairs, Badger would exit the process on some corruption, and silently delete
// valid tables on other corruption.
type salvager struct {
	dir string
	// reportLoss is called for each file from which records may have been lost.
	reportLoss func(file string, why error)
	// verifiesBlocks makes the repair read all tables and drop their corrupt blocks, which an unpatched Badger cannot skip.
	verifiesBlocks bool
	// tableOptions are the options of the tables that the salvager writes.
	tableOptions table.Options
}

// moveToQuarantine moves the named file to quarantineDir.
func (v salvager) moveToQuarantine(name string) error {
	to, err := v.quarantinePath(name)
	if err == nil {
		err = os.Rename(filepath.Join(v.dir, name), to)
	}
	if err != nil {
		return fmt.Errorf("quarantine %s: %w", name, err)
	}
	return nil
}

// copyToQuarantine copies the named file to quarantineDir, up to the first byte that the disk
// cannot read.
func (v salvager) copyToQuarantine(name string) error {
	data, err := os.ReadFile(filepath.Join(v.dir, name))
	if err != nil && !errors.Is(err, syscall.EIO) {
		return err
	}
	to, err := v.quarantinePath(name)
	if err != nil {
		return err
	}
	if err := os.WriteFile(to, data, 0o600); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return disk.Sync(to)
}

// quarantinePath creates quarantineDir and returns an unused path in it for the named file. Badger
// reuses file names, so a number is appended if the name is taken.
func (v salvager) quarantinePath(name string) (string, error) {
	dir := filepath.Join(v.dir, quarantineDir)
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

// replaceFile atomically replaces the named file with data, and quarantines its previous content
// old, which is nil if the file is missing. The directory always contains the old or the new file,
// because without a MANIFEST Badger would delete all tables.
func (v salvager) replaceFile(name string, old, data []byte) error {
	kept, err := v.quarantinePath(name)
	// A hard link takes no space, and leaves the original name in place.
	if err == nil && old != nil && os.Link(filepath.Join(v.dir, name), kept) != nil {
		err = os.WriteFile(kept, old, 0o600) // This file system has no hard links.
	}
	if err != nil {
		return fmt.Errorf("quarantine %s: %w", name, err)
	}
	return v.writeAtomically(name, data)
}

// writeAtomically durably creates or replaces the named file.
func (v salvager) writeAtomically(name string, data []byte) error {
	temp := filepath.Join(v.dir, name+salvageSuffix)
	err := writeSynced(temp, data)
	if err == nil {
		err = os.Rename(temp, filepath.Join(v.dir, name))
	}
	if err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return disk.Sync(v.dir)
}

func writeSynced(path string, data []byte) error {
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return err
	}
	return disk.Sync(path)
}

// hasQuarantinedFiles reports whether a file has ever been quarantined, even by a start that later
// failed.
func (s *Store) hasQuarantinedFiles() bool {
	_, err := os.Stat(filepath.Join(s.cfg.Dir, quarantineDir))
	return err == nil
}

// newSalvager returns a salvager for the store's directory, which logs each loss and reports it to
// the observers.
func (s *Store) newSalvager() salvager {
	report := func(file string, why error) {
		s.log.Error("a database file is corrupt; lost records will be fetched from other replicas, or must be "+
			"restored from a backup if there are none",
			"file", filepath.Join(s.cfg.Dir, file), "err", why, "kept_in", quarantineDir)
		s.stats.corrupt.Add(1)
		s.reportStoreCorrupt("")
	}
	return salvager{
		dir:            s.cfg.Dir,
		reportLoss:     report,
		verifiesBlocks: !Patched(),
		tableOptions:   table.Options{BlockSize: tableBlockBytes, BloomFalsePositive: bloomFalsePositive},
	}
}

// repairResult describes the logs that Badger will replay.
type repairResult struct {
	hasCommits  bool
	lacksAnchor bool // whether an earlier release has written one of the logs
}

// repairAll repairs the write-ahead logs, the tables and the MANIFEST, and removes openMarkerFile. A log that is missing
// after a crash counts as a loss.
func (v salvager) repairAll() (r repairResult, err error) {
	hasLoss := false
	report := v.reportLoss
	v.reportLoss = func(file string, why error) {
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
	if err := unmarkOpen(v.dir); err != nil { // This also syncs the repairs.
		return r, err
	}
	logs, err = v.removeFlushedLogs(logs, flushed, hasLoss)
	r.hasCommits = len(logs) > 0
	r.lacksAnchor = slices.ContainsFunc(logs, func(l logFile) bool { return !l.hasAnchor })
	return r, err
}

// repairLogs repairs and describes all write-ahead logs.
func (v salvager) repairLogs() (logs []logFile, err error) {
	entries, err := os.ReadDir(v.dir)
	if err != nil {
		return nil, fmt.Errorf("read database directory: %w", err)
	}
	wasOpen := false
	for _, e := range entries {
		wasOpen = wasOpen || e.Name() == openMarkerFile
		if filepath.Ext(e.Name()) == disk.LogSuffix {
			valid, err := v.repairLog(e.Name())
			if err != nil {
				return nil, err
			}
			logs = append(logs, describeLog(e.Name(), valid))
		}
	}
	if wasOpen && len(logs) == 0 {
		v.reportLoss("*"+disk.LogSuffix, errors.New("the database was not closed cleanly, and its write-ahead log is missing or empty"))
	}
	return logs, nil
}

// repairLog truncates a corrupt write-ahead log to its valid transactions, resets a corrupt
// encryption key id, and quarantines the original file. It does not change a valid log. repairLog
// reports a truncation as data loss, and removes a log that has no valid transaction. It returns the valid prefix.
func (v salvager) repairLog(name string) (valid []byte, err error) {
	data, err := os.ReadFile(filepath.Join(v.dir, name))
	if err != nil && !errors.Is(err, syscall.EIO) {
		return nil, fmt.Errorf("read log: %w", err)
	}
	end, corrupt := validLogLength(data)
	corrupt = corrupt || err != nil // The disk could not read the rest.
	// Logs are never encrypted, so a nonzero encryption key id is corrupt.
	hasKeyID := len(data) >= 8 && !isAllZero(data[:8])
	if !corrupt && !hasKeyID {
		return data[:end], nil
	}
	original := data
	if hasKeyID {
		// Reset the id to 0, or Badger would look for that key.
		data = slices.Clone(data)
		clear(data[:8])
	}
	if corrupt {
		v.reportLoss(name, fmt.Errorf("only the first %d bytes of the file are readable", end))
	}
	if end <= logHeaderBytes {
		// No transaction is left. Badger creates a new log.
		return nil, v.moveToQuarantine(name)
	}
	return data[:end], v.replaceFile(name, original, data[:end])
}

// repairTables quarantines corrupt tables, and rewrites the MANIFEST if it does not list exactly
// the tables that chooseTables selects. Badger would delete any table that the MANIFEST does not
// list. repairTables reports corrupt tables and an untrusted MANIFEST as data loss. It returns the
// timestamp of the newest commit in the tables.
func (v salvager) repairTables(logs []logFile) (flushed uint64, err error) {
	data, err := os.ReadFile(filepath.Join(v.dir, badger.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		if used, err := hasDatabaseFiles(v.dir); err != nil || !used {
			// A new directory has no MANIFEST and needs none.
			return 0, err
		}
	} else if err != nil && !errors.Is(err, syscall.EIO) {
		return 0, fmt.Errorf("read the table manifest: %w", err)
	}
	// An error here means that the file is missing or only partly readable. Use the part that was
	// read.
	unread := err != nil
	listed, intact, err := v.readManifest(data)
	if err != nil {
		return 0, err
	}
	intact = intact && !unread
	found, err := v.inspectTables()
	if err != nil {
		return 0, err
	}
	levels, err := v.chooseTables(listed, intact, found, logs)
	if err != nil {
		return 0, err
	}
	for id := range levels {
		if _, isListed := listed[id]; !isListed { // The process may have been killed before it synced the table.
			if err := disk.Sync(filepath.Join(v.dir, found[id].name)); err != nil {
				return 0, err
			}
		}
		if !v.verifiesBlocks {
			continue
		}
		if isGone, err := v.dropCorruptBlocks(found[id].name); err != nil {
			return 0, err
		} else if isGone {
			delete(levels, id)
		}
	}
	if !intact || !maps.Equal(levels, listed) {
		err = v.replaceFile(badger.ManifestFilename, data, newManifest(levels))
	}
	return newestCommit(levels, found), err
}

// newestCommit returns the highest timestamp in the listed tables.
func newestCommit(listed map[uint64]uint8, found map[uint64]tableFile) (newest uint64) {
	for id := range listed {
		newest = max(newest, found[id].newest)
	}
	return newest
}

// moveAllToLevel0 rewrites the MANIFEST to put all tables in level 0, where they may overlap, and
// reports possible data loss. Tables in another level can come to overlap if one table's key range
// was underestimated while its last block was unreadable.
func (v salvager) moveAllToLevel0() error {
	data, err := os.ReadFile(filepath.Join(v.dir, badger.ManifestFilename))
	if err != nil {
		return fmt.Errorf("read the table manifest: %w", err)
	}
	levels, err := v.readIntactManifest(data)
	if err != nil {
		return err
	}
	for id := range levels {
		levels[id] = 0
	}
	v.reportLoss(badger.ManifestFilename, errors.New("tables in the same level overlap"))
	return v.replaceFile(badger.ManifestFilename, data, newManifest(levels))
}

// chooseTables returns the ids and levels of the tables that the MANIFEST must list, and
// quarantines corrupt tables. listed holds the tables that the MANIFEST lists now, intact says
// whether the whole MANIFEST was readable, and found holds the tables in the directory.
// chooseTables reports corrupt tables and an untrusted MANIFEST as data loss.
//
// If the MANIFEST cannot be trusted, valid tables that it does not list are added to level 0, where
// tables may overlap.
//
//	table     listed   trusted MANIFEST    untrusted MANIFEST
//	valid     yes      stays               stays
//	valid     no       Badger deletes it   added to level 0
//	corrupt   yes      quarantined         quarantined
//	corrupt   no       Badger deletes it   quarantined
//
// A table that a trusted MANIFEST does not list is the leftover input of a finished compaction.
// There is one exception: if the table is newer than all listed tables, the end of the MANIFEST may
// have been lost, so the table is added to level 0. The same rule applies to an untrusted MANIFEST
// whose tables are all present and valid. An older table would add nothing to those tables, and in
// level 0 its values would outlive their delete markers.
//
// Newer tables are not added if the logs have all their commits, because a crash may have torn such a table.
func (v salvager) chooseTables(
	listed map[uint64]uint8, intact bool, found map[uint64]tableFile, logs []logFile,
) (levels map[uint64]uint8, err error) {
	newest := newestCommit(listed, found)
	trusted := intact
	levels = maps.Clone(listed)
	why := errors.New("the manifest is missing, corrupt, or older than the tables")
	for id := range listed {
		t, ok := found[id]
		if !ok && intact {
			why = fmt.Errorf("the manifest lists %06d%s, which is missing; either that table is lost, or the "+
				"manifest is older than the tables", id, disk.TableSuffix)
		}
		if !ok || t.err != nil {
			// If a listed table is missing, the MANIFEST may be older than the last compactions.
			trusted = trusted && ok
			delete(levels, id)
		}
	}
	incomplete := !trusted && len(levels) < len(listed)
	if !trusted {
		v.reportLoss(badger.ManifestFilename, why)
	}
	needsNewer := !logsReplace(logs, found, newest)
	older := false
	for id, t := range found {
		_, isListed := listed[id]
		switch {
		case t.err != nil && (isListed || !trusted):
			v.reportLoss(t.name, t.err)
			if err := v.moveToQuarantine(t.name); err != nil {
				return nil, err
			}
		case t.err == nil && !isListed && (incomplete || needsNewer && t.newest > newest):
			levels[id] = 0
			older = older || t.newest <= newest
		}
	}
	// A compaction drops a delete marker when no lower level has its key. A table must therefore
	// never be in a lower level than an older table.
	if older {
		for id := range levels {
			levels[id] = 0
		}
	}
	return levels, nil
}

// hasDatabaseFiles reports whether dir contains a MANIFEST, a table or a write-ahead log, which
// means that Badger has used it before.
func hasDatabaseFiles(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read database directory: %w", err)
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		suffix := filepath.Ext(e.Name())
		return e.Name() == badger.ManifestFilename || suffix == disk.TableSuffix || suffix == disk.LogSuffix
	}), nil
}

// readManifest parses the valid prefix of the MANIFEST in data, and returns the level of each
// listed table. intact reports whether all of data was valid. readManifest uses a temporary file in
// the database directory.
func (v salvager) readManifest(data []byte) (levels map[uint64]uint8, intact bool, err error) {
	levels = map[uint64]uint8{}
	end := validManifestLength(data)
	if end == 0 {
		return levels, false, nil
	}
	// Badger can read a MANIFEST only from a file.
	f, err := os.CreateTemp(v.dir, "read-*"+salvageSuffix)
	if err != nil {
		return nil, false, fmt.Errorf("read the table manifest: %w", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err = f.Write(data[:end]); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, false, fmt.Errorf("read the table manifest: %w", err)
	}
	m, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(v.dir).WithLogger(nil))
	if err != nil {
		// Return an empty, untrusted list, so that all valid tables are added to level 0.
		return levels, false, nil // The MANIFEST's records contradict each other.
	}
	for id, t := range m.Tables {
		levels[id] = t.Level
	}
	return levels, end == len(data), nil
}

// readIntactManifest is like readManifest, but for a MANIFEST that has already been repaired.
func (v salvager) readIntactManifest(data []byte) (map[uint64]uint8, error) {
	levels, intact, err := v.readManifest(data)
	if err == nil && !intact {
		err = errors.New("the table manifest became corrupt during startup; start the node again")
	}
	return levels, err
}

// tableFile is the result of inspecting one table file.
type tableFile struct {
	name   string
	newest uint64 // highest timestamp in the table
	anchor uint64 // highest timestamp of the anchor, or 0 if the table has none
	err    error  // why the table cannot be used
}

// inspectTables verifies the footer and the index of each table in the directory, and returns the
// results by table id. Badger makes the same checks, but exits the process on some corruption.
func (v salvager) inspectTables() (map[uint64]tableFile, error) {
	entries, err := os.ReadDir(v.dir)
	if err != nil {
		return nil, fmt.Errorf("read database directory: %w", err)
	}
	found := map[uint64]tableFile{}
	for _, e := range entries {
		number, isTable := strings.CutSuffix(e.Name(), disk.TableSuffix)
		id, err := strconv.ParseUint(number, 10, 64)
		if !isTable || err != nil {
			continue
		}
		if found[id], err = inspectTable(filepath.Join(v.dir, e.Name())); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// inspectTable verifies the footer and the index of a table file. Corruption is part of the result, and not an error.
func inspectTable(path string) (tableFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return tableFile{}, fmt.Errorf("inspect table: %w", err)
	}
	defer f.Close()
	index, corruption, err := readTableIndex(f)
	t := tableFile{name: filepath.Base(path), err: corruption}
	if index == nil {
		return t, err
	}
	t.newest = index.MaxVersion()
	var first fb.BlockOffset
	if index.Offsets(&first, 0) && guard.IsAnchor(first.KeyBytes()) {
		t.anchor = y.ParseTs(first.KeyBytes())
	}
	return t, nil
}

// readTableIndex returns the verified index of a table. corruption is set if the footer or the index is corrupt or the
// disk cannot read it. err is set for any other I/O error.
func readTableIndex(f *os.File) (index *fb.TableIndex, corruption, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, nil, fmt.Errorf("inspect table: %w", err)
	}
	last := make([]byte, min(maxTableFooterBytes, info.Size()))
	if _, err := f.ReadAt(last, info.Size()-int64(len(last))); errors.Is(err, syscall.EIO) {
		// An unreadable sector corrupts only this table, and must not prevent the start.
		return nil, err, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("inspect table: %w", err)
	}
	end, corruption := parseTableFooter(last, info.Size())
	if corruption != nil {
		return nil, corruption, nil
	}
	data := make([]byte, end.length)
	if _, err := f.ReadAt(data, end.index); errors.Is(err, syscall.EIO) {
		return nil, err, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("inspect table: %w", err)
	}
	index, corruption = parseTableIndex(data, end.sum)
	return index, corruption, nil
}
