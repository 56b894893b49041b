package salvage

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

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/sector"
)

// repairTables quarantines corrupt tables, and rewrites the MANIFEST if it does not list exactly
// the tables that chooseTables selects. Badger would delete any table that the MANIFEST does not
// list. repairTables reports corrupt tables and an untrusted MANIFEST as data loss. It returns the
// timestamp of the newest commit in the tables.
func (v Salvager) repairTables(logs []logFile) (flushed uint64, err error) {
	data, err := v.Sectors.ReadFile(filepath.Join(v.Dir, badger.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		if used, err := HasDatabaseFiles(v.Dir); err != nil || !used {
			// A new directory has no MANIFEST and needs none.
			return 0, err
		}
	} else if err != nil && !errors.Is(err, sector.ErrBad) {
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
	past := readHistory(data)
	levels, err := v.chooseTables(listed, intact, past, found, logs)
	if err != nil {
		return 0, err
	}
	if lacksCommits(past, levels, found, logs) {
		v.ReportLoss("*"+disk.LogSuffix, errors.New("a write-ahead log is missing, or older than the other files"))
		intact = false // A new MANIFEST has no CommitNote, so the next start does not repeat the report.
	}
	unverified := map[uint64]string{}
	for id := range levels {
		if _, isListed := listed[id]; !isListed { // The process may have been killed before it synced the table.
			if err := fsync.Path(filepath.Join(v.Dir, found[id].name)); err != nil {
				return 0, err
			}
		}
		if v.VerifiesBlocks {
			unverified[id] = found[id].name
		}
	}
	err = v.visitTables("verifying tables", unverified, func(id uint64, name string) error {
		isGone, err := v.dropCorruptBlocks(name)
		if isGone {
			delete(levels, id)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	if !intact || !maps.Equal(levels, listed) {
		err = v.replaceFile(badger.ManifestFilename, NewManifest(levels))
	}
	return newestCommit(levels, found), err
}

// newestCommit returns the highest timestamp in the listed tables.
func newestCommit[V any](listed map[uint64]V, found map[uint64]tableFile) (newest uint64) {
	for id := range listed {
		newest = max(newest, found[id].newest)
	}
	return newest
}

// MoveAllToLevel0 rewrites the MANIFEST to put all tables in level 0, where they may overlap, and
// reports possible data loss. Tables in another level can come to overlap if one table's key range
// was underestimated while its last block was unreadable.
func (v Salvager) MoveAllToLevel0() error {
	data, err := v.Sectors.ReadFile(filepath.Join(v.Dir, badger.ManifestFilename))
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
	v.ReportLoss(badger.ManifestFilename, errors.New("tables in the same level overlap"))
	return v.replaceFile(badger.ManifestFilename, NewManifest(levels))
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
// A table that a trusted MANIFEST does not list is the leftover input of a finished compaction, or
// unfinished output. If an untrusted MANIFEST's tables are all present and valid, only newer tables are
// added. An older table would add nothing to those tables, and in level 0 its values would outlive their
// delete markers. Newer tables are not added if the logs have all their commits, because a crash may have
// torn such a table.
//
// An ingested table is never newer than the tables before it, so only its id tells it from leftover input.
//
// Even an intact MANIFEST is untrusted if it has missed an ingestion, or a table that the directory lacks.
func (v Salvager) chooseTables(
	listed map[uint64]uint8, intact bool, past history, found map[uint64]tableFile, logs []logFile,
) (levels map[uint64]uint8, err error) {
	newest := newestCommit(listed, found)
	trusted := intact
	levels = maps.Clone(listed)
	why := errors.New("the manifest is missing, corrupt, or older than the other files")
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
	needsNewer := newestCommit(found, found) > lastCommitAfter(logs, newest) // A table has commits that the logs lack.
	lacksTables := needsNewer && !areNewerTablesComplete(past, found, newest)
	unknown := unknownIngestions(past, logs)
	trusted = trusted && !lacksTables && len(unknown) == 0

	var ingested []uint64
	if !trusted {
		ingested = append(ingestedAfter(listed, found), unknown...)
		v.ReportLoss(badger.ManifestFilename, why)
	}

	older := false
	for id, t := range found {
		_, isListed := listed[id]
		switch {
		case t.err != nil && (isListed || !trusted):
			v.ReportLoss(t.name, t.err)
			if err := v.MoveToQuarantine(t.name); err != nil {
				return nil, err
			}
		case t.err == nil && !isListed && (incomplete || needsNewer && t.newest > newest || slices.Contains(ingested, id)):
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

// ingestedAfter returns the ids of the ingested tables that were created after all listed tables.
func ingestedAfter(listed map[uint64]uint8, found map[uint64]tableFile) (ids []uint64) {
	var lastListed uint64
	for id := range listed {
		lastListed = max(lastListed, id)
	}

	for id, t := range found {
		if t.looksIngested && id > lastListed {
			ids = append(ids, id)
		}
	}
	return ids
}

// HasDatabaseFiles reports whether dir contains a MANIFEST, a table or a write-ahead log, which
// means that Badger has used it before.
func HasDatabaseFiles(dir string) (bool, error) {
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
func (v Salvager) readManifest(data []byte) (levels map[uint64]uint8, intact bool, err error) {
	levels = map[uint64]uint8{}
	end := validManifestLength(data)
	if end == 0 {
		return levels, false, nil
	}
	// Badger can read a MANIFEST only from a file.
	f, err := os.CreateTemp(v.Dir, "read-*"+salvageSuffix)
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

	levels, isConsistent, err := replayManifest(f)
	return levels, isConsistent && end == len(data), err
}

// replayManifest returns the level of each table in f, which holds the valid prefix of a MANIFEST.
func replayManifest(f *os.File) (levels map[uint64]uint8, isConsistent bool, err error) {
	levels = map[uint64]uint8{}
	m, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions("").WithLogger(nil))
	if err != nil {
		// The header is valid, so Badger rejects it only after a failed read.
		_, isFileError := errors.AsType[*fs.PathError](err)
		if isFileError || strings.Contains(err.Error(), "bad magic") {
			return nil, false, fmt.Errorf("the disk cannot read a temporary copy of the table manifest: %w", err)
		}

		// Return an empty, untrusted list, so that all valid tables are added to level 0.
		return levels, false, nil // The MANIFEST's records contradict each other.
	}
	for id, t := range m.Tables {
		levels[id] = t.Level
	}
	return levels, true, nil
}

// readIntactManifest is like readManifest, but for a MANIFEST that has already been repaired.
func (v Salvager) readIntactManifest(data []byte) (map[uint64]uint8, error) {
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

	// looksIngested says that the table has no anchor, and that all its blocks start with the same timestamp.
	looksIngested bool
}

// inspectTables verifies the footer and the index of each table in the directory, and returns the
// results by table id. Badger makes the same checks, but exits the process on some corruption.
func (v Salvager) inspectTables() (map[uint64]tableFile, error) {
	entries, err := os.ReadDir(v.Dir)
	if err != nil {
		return nil, fmt.Errorf("read database directory: %w", err)
	}
	names, found := map[uint64]string{}, map[uint64]tableFile{}
	for _, e := range entries {
		number, isTable := strings.CutSuffix(e.Name(), disk.TableSuffix)
		id, err := strconv.ParseUint(number, 10, 64)
		if isTable && err == nil {
			names[id] = e.Name()
		}
	}
	return found, v.visitTables("checking table indexes", names, func(id uint64, name string) (err error) {
		found[id], err = v.inspectTable(filepath.Join(v.Dir, name))
		return err
	})
}

// inspectTable verifies the footer and the index of a table file. Corruption is part of the result, and not an error.
func (v Salvager) inspectTable(path string) (tableFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return tableFile{}, fmt.Errorf("inspect table: %w", err)
	}
	defer f.Close()
	index, corruption, err := v.readTableIndex(f)
	t := tableFile{name: filepath.Base(path), err: corruption}
	if index == nil {
		return t, err
	}
	t.newest = index.MaxVersion()
	var first fb.BlockOffset
	if index.Offsets(&first, 0) && guard.IsAnchor(first.KeyBytes()) {
		t.anchor = y.ParseTs(first.KeyBytes())
	}
	t.looksIngested = t.anchor == 0 && allBlocksStartAt(index, t.newest)
	return t, nil
}

// allBlocksStartAt reports whether the first entry of each block has the timestamp.
func allBlocksStartAt(index *fb.TableIndex, timestamp uint64) bool {
	var block fb.BlockOffset
	for i := range index.OffsetsLength() {
		index.Offsets(&block, i)
		if y.ParseTs(block.KeyBytes()) != timestamp {
			return false
		}
	}
	return true
}

// readTableIndex returns the verified index of a table. corruption is set if the footer or the index is corrupt or
// lies in a bad sector. err is set for any other I/O error.
func (v Salvager) readTableIndex(f *os.File) (index *fb.TableIndex, corruption, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, nil, fmt.Errorf("inspect table: %w", err)
	}
	last := make([]byte, min(MaxTableFooterBytes, info.Size()))
	if _, err := v.Sectors.ReadAt(f, last, info.Size()-int64(len(last))); errors.Is(err, sector.ErrBad) {
		// A bad sector corrupts only this table, and must not prevent the start.
		return nil, err, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("inspect table: %w", err)
	}
	end, corruption := ParseTableFooter(last, info.Size())
	if corruption != nil {
		return nil, corruption, nil
	}
	data := make([]byte, end.Length)
	if _, err := v.Sectors.ReadAt(f, data, end.Index); errors.Is(err, sector.ErrBad) {
		return nil, err, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("inspect table: %w", err)
	}
	index, corruption = ParseTableIndex(data, end.Sum)
	return index, corruption, nil
}
