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

	"cartwheel/storage/internal/disk"
)

// damagedDir is where damaged files are kept, in case somebody can still make use of them.
const damagedDir = "damaged"

// salvageSuffix ends the names of files that are being written. After a crash they are deleted.
const salvageSuffix = ".new"

// openMark is an empty file that is there while the database is open, and so after a crash. An open
// database always has a log, and a closed one has none: only the mark tells a lost log from an orderly stop.
const openMark = "OPEN"

// markOpen makes the mark. The first log must be durable by then.
func markOpen(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, openMark), nil, 0o600); err != nil {
		return fmt.Errorf("mark the database as open: %w", err)
	}
	return disk.Sync(dir)
}

// unmarkOpen removes the mark, if it is there. That must be durable before Badger deletes its last log.
func unmarkOpen(dir string) error {
	if err := os.Remove(filepath.Join(dir, openMark)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mark the database as closed: %w", err)
	}
	return disk.Sync(dir)
}

// salvager repairs the files of a closed database as far as Badger needs it to start:
//
//   - A table whose index is damaged, and a log that is damaged before its end, are moved to
//     damagedDir.
//   - The list of tables (MANIFEST) is written anew if it is missing, damaged or older than the
//     tables.
//
// Damage is reported before anything is changed. Afterwards the store may have older versions of
// its records, so they get fresh actors. Lost hints are only logged: exchanges between the owners
// bring the same objects.
//
// Badger itself would end the process on some of this damage, and silently delete sound tables on
// other damage.
type salvager struct {
	dir string
	// lost is called with each file from which records may be missing.
	lost func(file string, why error)
}

// setAside moves a damaged file to damagedDir.
func (v salvager) setAside(name string) error {
	to, err := v.keptPath(name)
	if err == nil {
		err = os.Rename(filepath.Join(v.dir, name), to)
	}
	if err != nil {
		return fmt.Errorf("quarantine %s: %w", name, err)
	}
	return nil
}

// keepCopy copies a corrupt file to damagedDir, up to the first place that the disk cannot read.
func (v salvager) keepCopy(name string) error {
	data, err := os.ReadFile(filepath.Join(v.dir, name))
	if err != nil && !errors.Is(err, syscall.EIO) {
		return err
	}
	to, err := v.keptPath(name)
	if err != nil {
		return err
	}
	if err := os.WriteFile(to, data, 0o600); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return disk.Sync(to)
}

// keptPath returns where a damaged file is kept. Badger uses file names again, so the name gets a
// number if it is taken.
func (v salvager) keptPath(name string) (string, error) {
	dir := filepath.Join(v.dir, damagedDir)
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

// replace writes data to a damaged file and keeps the damaged content elsewhere. The directory
// always has the old or the new file: without a list of tables, Badger would delete all tables.
func (v salvager) replace(name string, damaged, data []byte) error {
	kept, err := v.keptPath(name)
	// A link costs no space, and the name of the file never points to nothing.
	if err == nil && damaged != nil && os.Link(filepath.Join(v.dir, name), kept) != nil {
		err = os.WriteFile(kept, damaged, 0o600) // this file system has no hard links
	}
	temp := filepath.Join(v.dir, name+salvageSuffix)
	if err == nil {
		err = os.WriteFile(temp, data, 0o600)
	}
	if err == nil {
		err = disk.Sync(temp)
	}
	if err == nil {
		err = os.Rename(temp, filepath.Join(v.dir, name))
	}
	if err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return nil
}

// salvaged reports whether a file was ever moved to damagedDir, also by a start that failed later.
func (s *Store) salvaged() bool {
	_, err := os.Stat(filepath.Join(s.cfg.Dir, damagedDir))
	return err == nil
}

func (s *Store) salvager() salvager {
	return salvager{dir: s.cfg.Dir, lost: func(file string, why error) {
		s.log.Error("a database file is corrupt; lost records will be fetched from other replicas, or must be "+
			"restored from a backup if there are none",
			"file", filepath.Join(s.cfg.Dir, file), "err", why, "kept_in", damagedDir)
		s.stats.corrupt.Add(1)
		s.doubtAll("")
	}}
}

// salvage repairs logs, then tables and their list.
func (s *Store) salvage() error {
	v := s.salvager()
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return fmt.Errorf("read database directory: %w", err)
	}
	var wasOpen, hasLog bool
	for _, e := range entries {
		wasOpen = wasOpen || e.Name() == openMark
		if filepath.Ext(e.Name()) == disk.LogSuffix {
			hasLog = true
			if err := v.cutLog(e.Name()); err != nil {
				return err
			}
		}
	}
	if wasOpen && !hasLog {
		v.lost("*"+disk.LogSuffix, errors.New("the database was not closed cleanly, and its write-ahead log is missing or empty"))
	}
	// A table can only be judged when the list of tables is known, and the list only with all
	// tables.
	if err := v.repairTables(); err != nil {
		return err
	}
	return unmarkOpen(s.cfg.Dir) // syncs the repairs as well
}

// cutLog removes the part of a log that Badger could not read.
func (v salvager) cutLog(name string) error {
	data, err := os.ReadFile(filepath.Join(v.dir, name))
	if err != nil && !errors.Is(err, syscall.EIO) {
		return fmt.Errorf("read log: %w", err)
	}
	end, damaged := soundLog(data)
	damaged = damaged || err != nil // the disk could not read the rest
	// The log names an encryption key. Nothing is encrypted here, so the number is damaged.
	locked := len(data) >= 8 && !blank(data[:8])
	if !damaged && !locked {
		return nil
	}
	whole := data
	if locked {
		// No log here has a key, so the number is set back to 0. Badger would look for that key.
		data = slices.Clone(data)
		clear(data[:8])
	}
	if damaged {
		v.lost(name, fmt.Errorf("only the first %d bytes of the file are readable", end))
	}
	if end <= logHeadBytes {
		// No transaction is left. Badger makes a new log.
		return v.setAside(name)
	}
	return v.replace(name, whole, data[:end])
}

// repairTables moves damaged tables away and makes the MANIFEST name the sound ones, all of them:
// Badger would delete a table that the MANIFEST does not name.
func (v salvager) repairTables() error {
	data, err := os.ReadFile(filepath.Join(v.dir, badger.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		if used, err := holdsRecords(v.dir); err != nil || !used {
			// A new directory has no MANIFEST and needs none.
			return err
		}
	} else if err != nil && !errors.Is(err, syscall.EIO) {
		return fmt.Errorf("read the table manifest: %w", err)
	}
	// The file is missing, or the disk could not read all of it. What could be read is used.
	unread := err != nil
	listed, whole, err := v.readManifest(data)
	if err != nil {
		return err
	}
	whole = whole && !unread
	found, err := v.inspectTables()
	if err != nil {
		return err
	}
	levels, err := v.chooseTables(listed, whole, found)
	if err != nil || whole && maps.Equal(levels, listed) {
		return err
	}
	return v.replace(badger.ManifestFilename, data, newManifest(levels))
}

// flatten moves all tables to level 0, where they may overlap. Tables of another level overlap if one
// was taken for shorter than it is, while its last block could not be read.
func (v salvager) flatten() error {
	data, err := os.ReadFile(filepath.Join(v.dir, badger.ManifestFilename))
	if err != nil {
		return fmt.Errorf("read the table manifest: %w", err)
	}
	levels, whole, err := v.readManifest(data)
	if err != nil {
		return err
	}
	if !whole {
		return errors.New("the table manifest became corrupt during startup; start the node again")
	}
	for id := range levels {
		levels[id] = 0
	}
	v.lost(badger.ManifestFilename, errors.New("tables in the same level overlap"))
	return v.replace(badger.ManifestFilename, data, newManifest(levels))
}

// chooseTables returns the tables that the MANIFEST must name, with their levels. listed are those
// that it names now, whole says whether all of it could be read, and found are the tables in the
// directory. Damaged ones are moved away.
//
// If the MANIFEST cannot be trusted, sound tables that it does not name join level 0, where tables
// may overlap.
//
//	table     in the MANIFEST   which is trusted   which is not
//	sound     yes               stays              stays
//	sound     no                Badger deletes it  joins level 0
//	damaged   yes               set aside          set aside
//	damaged   no                Badger deletes it  set aside
//
// A table that a trusted MANIFEST does not name is what a finished compaction has read. There is one
// exception: if the table is newer than all that are named, the end of the MANIFEST may be lost, and
// the table joins level 0. The same holds for any MANIFEST whose tables are all there and sound. An older
// table adds nothing to them, and in level 0 its values would outlive their delete markers.
func (v salvager) chooseTables(
	listed map[uint64]uint8, whole bool, found map[uint64]tableFile,
) (levels map[uint64]uint8, err error) {
	newest, trusted := uint64(0), whole
	levels = maps.Clone(listed)
	why := errors.New("the manifest is missing, corrupt, or older than the tables")
	for id := range listed {
		t, ok := found[id]
		if !ok && whole {
			why = fmt.Errorf("the manifest lists %06d%s, which is missing; either that table is lost, or the "+
				"manifest is older than the tables", id, disk.TableSuffix)
		}
		if !ok || t.err != nil {
			// A named table that is not there: this MANIFEST is older than the last compactions.
			trusted = trusted && ok
			delete(levels, id)
		}
		newest = max(newest, t.newest)
	}
	incomplete := !trusted && len(levels) < len(listed)
	if !trusted {
		v.lost(badger.ManifestFilename, why)
	}
	older := false
	for id, t := range found {
		_, isListed := listed[id]
		switch {
		case t.err != nil && (isListed || !trusted):
			v.lost(t.name, t.err)
			if err := v.setAside(t.name); err != nil {
				return nil, err
			}
		case t.err == nil && !isListed && (incomplete || t.newest > newest):
			levels[id], older = 0, older || t.newest <= newest
		}
	}
	// A delete marker goes when no lower level has its key. So no table may lie below one that is older.
	if older {
		for id := range levels {
			levels[id] = 0
		}
	}
	return levels, nil
}

// holdsRecords reports whether a database directory was ever used: Badger makes the MANIFEST first.
func holdsRecords(dir string) (bool, error) {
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

// readManifest returns the level of each table that a MANIFEST names, as far as it can be read, and
// whether all of it could be read.
func (v salvager) readManifest(data []byte) (levels map[uint64]uint8, whole bool, err error) {
	levels = map[uint64]uint8{}
	end := soundManifest(data)
	if end == 0 {
		return levels, false, nil
	}
	// Badger reads a MANIFEST only from a file.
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
		// The result is an untrusted, empty list: all sound tables join level 0.
		return levels, false, nil // the records contradict each other
	}
	for id, t := range m.Tables {
		levels[id] = t.Level
	}
	return levels, end == len(data), nil
}

// tableFile is what is known of one table in the directory.
type tableFile struct {
	name   string
	newest uint64 // highest timestamp in the table
	err    error  // why the table cannot be used
}

// inspectTables checks the end and the index of each table. Badger does the same, but for some
// damage it ends the process.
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
		t := tableFile{name: e.Name()}
		if t.newest, t.err, err = inspectTable(filepath.Join(v.dir, e.Name())); err != nil {
			return nil, err
		}
		found[id] = t
	}
	return found, nil
}

// inspectTable returns the newest timestamp in a table, or what is damaged.
func inspectTable(path string) (newest uint64, damage, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, nil, fmt.Errorf("inspect table: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, nil, fmt.Errorf("inspect table: %w", err)
	}
	last := make([]byte, min(maxTableEnd, info.Size()))
	if _, err := f.ReadAt(last, info.Size()-int64(len(last))); errors.Is(err, syscall.EIO) {
		// The disk cannot read this place. That is damage of one table, and no reason to refuse the
		// start.
		return 0, err, nil
	} else if err != nil {
		return 0, nil, fmt.Errorf("inspect table: %w", err)
	}
	end, damage := parseTableEnd(last, info.Size())
	if damage != nil {
		return 0, damage, nil
	}
	index := make([]byte, end.length)
	if _, err := f.ReadAt(index, end.index); errors.Is(err, syscall.EIO) {
		return 0, err, nil
	} else if err != nil {
		return 0, nil, fmt.Errorf("inspect table: %w", err)
	}
	newest, damage = newestIn(index, end.sum)
	return newest, damage, nil
}
