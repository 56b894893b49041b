package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/salvage"
)

// A MANIFEST that is older than the tables loses no data, neither from tables that it does not list
// yet nor from tables that a compaction has since replaced.
func TestOlderManifest(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	for _, compacted := range []bool{false, true} {
		t.Run(fmt.Sprint("compacted since=", compacted), func(t *testing.T) {
			cfg := smallConfig(t.TempDir())
			cfg.Durability = OS
			manifest := filepath.Join(cfg.Dir, badger.ManifestFilename)
			const records = 600
			var older []byte
			for life := range 2 {
				h := defaultHooks()
				if life == 1 && compacted {
					h.Options = compactAll
				}
				s := mustOpenHooked(t, cfg, h)
				for i := range records / 2 {
					mustPut(t, s, scatteredKey(life*records/2+i), blindWrite(strings.Repeat("v", 8<<10)))
				}
				if life == 1 && compacted {
					await(t, "the compaction", func() bool { return s.hooks.DB.Levels()[0].NumTables == 0 })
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
			var told corruptionReports
			told.observe(&cfg)
			s := mustOpen(t, cfg)
			if n := countMissing(s, records); n != 0 || told.all != compacted {
				t.Errorf("%d of %d records are gone; corruption reported: %t", n, records, told.all)
			}
		})
	}
}

// Without a MANIFEST, Badger would delete all tables, and the store would look like an unmounted
// disk.
func TestMissingManifest(t *testing.T) {
	for _, flushed := range []bool{false, true} {
		t.Run(fmt.Sprint("flushed=", flushed), func(t *testing.T) {
			cfg := smallConfig(t.TempDir())
			cfg.Owner = "n1"
			s := mustOpen(t, cfg)
			const records = 30
			for i := range records {
				mustPut(t, s, scatteredKey(i), blindWrite("v"))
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
			var told corruptionReports
			told.observe(&cfg)
			s = mustOpen(t, cfg)
			if n := countMissing(s, records); n != 0 || !told.all {
				t.Errorf("%d of %d records are gone; corruption reported: %t", n, records, told.all)
			}
		})
	}
}

// The table with the owner entry is corrupt, and a start fails before it has written that entry
// again. The next start must not mistake the database for an empty one.
func TestStartAfterInterruptedSalvage(t *testing.T) {
	cfg := smallConfig(t.TempDir())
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

// Badger does not open a database with tables that overlap below level 0.
func TestOverlappingTables(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	const records = 20
	for life := range 2 {
		s := mustOpen(t, cfg)
		for i := life; i < records; i += 2 {
			mustPut(t, s, scatteredKey(i), blindWrite("v"))
		}
		mustClose(t, s)
	}
	levels := map[uint64]uint8{}
	for _, id := range tableIDs(t, cfg.Dir) {
		levels[id] = 6
	}
	if err := os.WriteFile(filepath.Join(cfg.Dir, badger.ManifestFilename), salvage.NewManifest(levels), 0o600); err != nil {
		t.Fatal(err)
	}
	var told corruptionReports
	told.observe(&cfg)
	s := mustOpen(t, cfg)
	if n := countMissing(s, records); n != 0 || !told.all {
		t.Errorf("%d of %d records are gone; corruption reported: %t", n, records, told.all)
	}
	mustClose(t, s)
	if err := s.Failed(); err != nil {
		t.Error(err)
	}
}

// killedWithLog returns the configuration of a store that was killed with records in its only log, and the path of that log.
func killedWithLog(t *testing.T) (cfg Config, log string) {
	t.Helper()
	cfg = smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	for i := range 5 {
		mustPut(t, s, scatteredKey(i), blindWrite(strings.Repeat("v", 20_000)))
	}
	cfg.Dir = copyDir(t, cfg.Dir)
	logs, err := filepath.Glob(filepath.Join(cfg.Dir, "*"+disk.LogSuffix))
	if err != nil || len(logs) != 1 {
		t.Fatal(logs, err)
	}
	return cfg, logs[0]
}

// A killed store always has a log. If the log is missing, acknowledged writes were lost with it.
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
			for _, want := range []bool{c.lost, false} { // A clean shutdown leaves no log and loses nothing.
				var told corruptionReports
				told.observe(&cfg)
				mustClose(t, mustOpen(t, cfg))
				if told.all != want {
					t.Errorf("corruption reported: %t, want %t", told.all, want)
				}
			}
		})
	}
}

// A crash does not change a log's length. A log that ends within a commit was truncated by
// something else, such as an interrupted copy.
func TestTruncatedLogIsCorruption(t *testing.T) {
	cfg, log := killedWithLog(t)
	if err := os.Truncate(log, 64<<10); err != nil {
		t.Fatal(err)
	}
	var told corruptionReports
	told.observe(&cfg)
	if n := countMissing(mustOpen(t, cfg), 5); n != 2 || !told.all {
		t.Errorf("%d of 5 records are gone; corruption reported: %t", n, told.all)
	}
}

// The error names the missing table, and not only the MANIFEST.
func TestMissingTableIsNamed(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	mustClose(t, mustOpen(t, cfg))
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	var message string
	v := salvage.Salvager{Dir: cfg.Dir, ReportLoss: func(_ string, why error) { message += why.Error() }}
	if _, err := v.RepairAll(); err != nil || !strings.Contains(message, filepath.Base(path)) {
		t.Errorf("said %q: %v", message, err)
	}
}
