package storage

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/disk"
)

// A list of tables that is older than the tables costs nothing: neither those that it does not know yet, nor the
// content of those that a compaction has replaced since.
func TestOlderManifest(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		t.Run(fmt.Sprint("compacted since=", compacted), func(t *testing.T) {
			cfg := small(t.TempDir())
			cfg.Durability = OS
			manifest := filepath.Join(cfg.Dir, badger.ManifestFilename)
			const records = 600
			var older []byte
			for life := range 2 {
				h := defaultHooks()
				if life == 1 && compacted {
					h.options = compactAll
				}
				s := mustOpenHooked(t, cfg, h)
				for i := range records / 2 {
					mustPut(t, s, scattered(life*records/2+i), blind(strings.Repeat("v", 8<<10)))
				}
				if life == 1 && compacted {
					await(t, "the compaction", func() bool { return s.db.Levels()[0].NumTables == 0 })
				}
				mustClose(t, s)
				if life == 0 {
					var err error
					if older, err = os.ReadFile(manifest); err != nil {
						t.Fatal(err)
					}
				}
			}
			if err := os.WriteFile(manifest, older, 0o600); err != nil {
				t.Fatal(err)
			}
			var told doubted
			told.watch(&cfg)
			s := mustOpen(t, cfg)
			if n := missing(s, records); n != 0 || told.all != compacted {
				t.Errorf("%d of %d records are gone; told of damage: %t", n, records, told.all)
			}
		})
	}
}

// Without its list of tables Badger would delete them all, and the store count as one whose disk is not mounted.
func TestMissingManifest(t *testing.T) {
	for _, flushed := range []bool{false, true} {
		t.Run(fmt.Sprint("flushed=", flushed), func(t *testing.T) {
			cfg := small(t.TempDir())
			cfg.Owner = "n1"
			s := mustOpen(t, cfg)
			const records = 30
			for i := range records {
				mustPut(t, s, scattered(i), blind("v"))
			}
			if flushed {
				mustClose(t, s)
			} else {
				cfg.Dir = copyDir(t, cfg.Dir)
			}
			if err := os.Remove(filepath.Join(cfg.Dir, badger.ManifestFilename)); err != nil {
				t.Fatal(err)
			}
			cfg.MustExist = true
			var told doubted
			told.watch(&cfg)
			s = mustOpen(t, cfg)
			if n := missing(s, records); n != 0 || !told.all {
				t.Errorf("%d of %d records are gone; told of damage: %t", n, records, told.all)
			}
		})
	}
}

// The table that says whose the objects are is damaged, and the start that sets it aside ends
// before it has written that anew. The next one must not take the database for one that is empty.
func TestStartAfterInterruptedSalvage(t *testing.T) {
	cfg := small(t.TempDir())
	cfg.Owner = "n1"
	mustClose(t, mustOpen(t, cfg))
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	table[len(table)-40] ^= 1
	if err := os.WriteFile(path, table, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg.MustExist = true
	full := cfg
	full.FreeBytes = func() int64 { return 0 }
	if _, err := Open(full); err == nil {
		t.Fatal("opened on a full disk")
	}
	mustOpen(t, cfg)
}

// What was set aside may be the only copy, and Badger gives names again: all of it is kept.
func TestDamagedFilesAreAllKept(t *testing.T) {
	v := salvager{dir: t.TempDir()}
	path := filepath.Join(v.dir, "1.mem")
	for _, content := range []string{"a", "b"} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := v.moveToQuarantine("1.mem"); err != nil {
			t.Fatal(err)
		}
	}
	if err := v.replaceFile("1.mem", []byte("c"), []byte("sound")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"1.mem": "sound", "damaged/1.mem": "a", "damaged/1.mem.2": "b",
		"damaged/1.mem.3": "c"} {
		if data, err := os.ReadFile(filepath.Join(v.dir, name)); err != nil || string(data) != want {
			t.Errorf("%s has %q, want %q: %v", name, data, want, err)
		}
	}
}

// A commit that a crash has cut off was not acknowledged, and must not look like damage: after a
// power cut of all nodes none would answer reads. What was synced and cannot be read is damage,
// also in the last commit.
func TestTornLogIsNoDamage(t *testing.T) {
	cfg := small(t.TempDir())
	s := mustOpen(t, cfg)
	for i := range 5 {
		mustPut(t, s, scattered(i), blind(strings.Repeat("v", 20_000)))
	}
	logs, err := filepath.Glob(filepath.Join(cfg.Dir, "*"+disk.LogSuffix))
	if err != nil || len(logs) != 1 {
		t.Fatal(logs, err)
	}
	log, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	used := len(bytes.TrimRight(log, "\x00"))
	whole, _ := validLogLength(log)
	last := bytes.LastIndex(log[:used-100], commitKey) // of the commit before the last one
	for _, c := range []struct {
		what    string
		change  func(log []byte)
		damaged bool
	}{
		{"untouched", func([]byte) {}, false},
		{"cut in the last commit", func(log []byte) { clear(log[used-10_000:]) }, false},
		{"cut in what ends the last commit", func(log []byte) { clear(log[used-5:]) }, false},
		{"its first sectors are missing", func(log []byte) { clear(log[last+100 : last/4096*4096+8192]) }, false},
		{"one of its sectors is missing", func(log []byte) { clear(log[(used-5000)/512*512:][:512]) }, false},
		{"a bit of its value", func(log []byte) { log[used-5000] ^= 1 }, true},
		{"a bit of its end", func(log []byte) { log[used-3] ^= 1 }, true},
		{"a bit of an earlier one", func(log []byte) { log[last-5000] ^= 1 }, true},
		{"a sector of an earlier one", func(log []byte) { clear(log[(last-5000)/512*512:][:512]) }, true},
	} {
		changed := bytes.Clone(log)
		c.change(changed)
		if end, damaged := validLogLength(changed); damaged != c.damaged || (end == whole) != (c.what == "untouched") {
			t.Errorf("%s: damaged: %t, %d of %d bytes are sound", c.what, damaged, end, whole)
		}
	}
}

// Badger does not open a database with tables that overlap below level 0.
func TestOverlappingTables(t *testing.T) {
	cfg := small(t.TempDir())
	const records = 20
	for life := range 2 {
		s := mustOpen(t, cfg)
		for i := life; i < records; i += 2 {
			mustPut(t, s, scattered(i), blind("v"))
		}
		mustClose(t, s)
	}
	levels := map[uint64]uint8{}
	for _, id := range tableIDs(t, cfg.Dir) {
		levels[id] = 6
	}
	if err := os.WriteFile(filepath.Join(cfg.Dir, badger.ManifestFilename), newManifest(levels), 0o600); err != nil {
		t.Fatal(err)
	}
	var told doubted
	told.watch(&cfg)
	if n := missing(mustOpen(t, cfg), records); n != 0 || !told.all {
		t.Errorf("%d of %d records are gone; told of damage: %t", n, records, told.all)
	}
}

// killedWithLog returns the configuration of a store that was killed with records in its only log, and the path of that log.
func killedWithLog(t *testing.T) (cfg Config, log string) {
	t.Helper()
	cfg = small(t.TempDir())
	s := mustOpen(t, cfg)
	for i := range 5 {
		mustPut(t, s, scattered(i), blind(strings.Repeat("v", 20_000)))
	}
	cfg.Dir = copyDir(t, cfg.Dir)
	logs, err := filepath.Glob(filepath.Join(cfg.Dir, "*"+disk.LogSuffix))
	if err != nil || len(logs) != 1 {
		t.Fatal(logs, err)
	}
	return cfg, logs[0]
}

// A store that was killed has a log. If it has none, acknowledged writes went with it.
func TestLostLogIsNoticed(t *testing.T) {
	for name, c := range map[string]struct {
		change func(log string) error
		lost   bool
	}{
		"untouched": {func(string) error { return nil }, false},
		"removed":   {os.Remove, true},
		"emptied":   {func(log string) error { return os.Truncate(log, 0) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, log := killedWithLog(t)
			if err := c.change(log); err != nil {
				t.Fatal(err)
			}
			for _, want := range []bool{c.lost, false} { // an orderly stop leaves no log, and loses nothing
				var told doubted
				told.watch(&cfg)
				mustClose(t, mustOpen(t, cfg))
				if told.all != want {
					t.Errorf("told of damage: %t, want %t", told.all, want)
				}
			}
		})
	}
}

// A crash leaves a log its length. One that ends within a commit was cut by something else, as by a copy that broke off.
func TestShortLogIsDamage(t *testing.T) {
	cfg, log := killedWithLog(t)
	if err := os.Truncate(log, 64<<10); err != nil {
		t.Fatal(err)
	}
	var told doubted
	told.watch(&cfg)
	if n := missing(mustOpen(t, cfg), 5); n != 2 || !told.all {
		t.Errorf("%d of 5 records are gone; told of damage: %t", n, told.all)
	}
}

// The log names the table that is gone, and not only the list that has it.
func TestMissingTableIsNamed(t *testing.T) {
	cfg := small(t.TempDir())
	mustClose(t, mustOpen(t, cfg))
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	var said string
	v := salvager{dir: cfg.Dir, reportLoss: func(_ string, why error) { said += why.Error() }}
	if err := v.repairTables(); err != nil || !strings.Contains(said, filepath.Base(path)) {
		t.Errorf("said %q: %v", said, err)
	}
}

// A crash ends a log at a sector boundary, which can lie anywhere in the last commit.
func TestLogThatEndsAtAnySectorIsNoDamage(t *testing.T) {
	cfg := small(t.TempDir())
	s := mustOpen(t, cfg)
	for i := range 400 {
		mustPut(t, s, scattered(i), blind(strings.Repeat("v", 300+i)))
	}
	logs, err := filepath.Glob(filepath.Join(cfg.Dir, "*"+disk.LogSuffix))
	if err != nil || len(logs) != 1 {
		t.Fatal(logs, err)
	}
	log, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	used, inChecksum := len(bytes.TrimRight(log, "\x00")), 0
	for at := logHeaderBytes; at < used; {
		n, _ := parseLogEntry(log[at:])
		if cut := (at + n - 1) / sectorBytes * sectorBytes; cut > at {
			if cut > at+n-crc32.Size {
				inChecksum++
			}
			if _, damaged := validLogLength(slices.Concat(log[:cut], make([]byte, 4*sectorBytes))); damaged {
				t.Errorf("a log that ends %d bytes before the end of an entry counts as corrupt", at+n-cut)
			}
		}
		at += n
	}
	if inChecksum == 0 {
		t.Fatal("no sector boundary lies inside a checksum, so the test shows too little")
	}
}
