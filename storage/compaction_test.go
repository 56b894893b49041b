package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/lsm"
)

// fillLevel0 creates a database whose level 0 needs a compaction as soon as it is opened. It
// returns the number of records, whose keys are scatteredKey(0), scatteredKey(1) and so on.
func fillLevel0(t *testing.T, cfg Config) (writes int) {
	t.Helper()
	cfg.Durability = OS // Skipping syncs makes the test faster.
	h := defaultHooks()
	h.Options = func(o *badger.Options) { o.NumCompactors = 0 }
	s := mustOpenHooked(t, cfg, h)
	for ; s.hooks.DB.Levels()[0].NumTables < lsm.Level0Tables; writes++ {
		mustPut(t, s, scatteredKey(writes), blindWrite(strings.Repeat("v", 8<<10)))
	}
	mustClose(t, s)
	return writes
}

// compactAll makes Badger compact level 0 as soon as it has a table.
func compactAll(o *badger.Options) { o.NumLevelZeroTables = 1 }

// scatteredKey returns the i-th key of a sequence that repeatedly covers the whole key range, so
// that all tables overlap.
func scatteredKey(i int) Key { return key(fmt.Sprintf("k%06d", i*7919%100003)) }

// await polls until happened returns true, and fails the test after three minutes.
func await(t *testing.T, what string, happened func() bool) {
	t.Helper()
	for start := time.Now(); !happened(); {
		if time.Since(start) > 3*time.Minute {
			t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(10 * time.Millisecond) // Badger does not report when it has finished
	}
}

// loggerWithTrigger returns a logger that calls do whenever Badger logs a message that contains
// text.
func loggerWithTrigger(text string, do func()) *slog.Logger {
	return slog.New(triggerHandler{text, do})
}

type triggerHandler struct {
	text string
	do   func()
}

func (l triggerHandler) Enabled(context.Context, slog.Level) bool { return true }
func (l triggerHandler) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l triggerHandler) WithGroup(string) slog.Handler            { return l }

func (l triggerHandler) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "text" && strings.Contains(a.Value.String(), l.text) {
			l.do()
		}
		return true
	})
	return nil
}

// tableIDs returns the numbers of the tables in a directory, ascending.
func tableIDs(t *testing.T, dir string) (ids []uint64) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*"+disk.TableSuffix))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		id, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(path), disk.TableSuffix), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

func tablePath(dir string, id uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%06d%s", id, disk.TableSuffix))
}

// countMissing returns how many of fillLevel0's records are silently missing, which means without
// an error.
func countMissing(s *Store, writes int) (n int) {
	for i := range writes {
		if o, err := s.Get(scatteredKey(i)); err == nil && o.Missing() {
			n++
		}
	}
	return n
}

// A compaction that cannot write one of its tables keeps its input tables. The test occupies the
// names of the next tables, which simulates an unreliable disk or a lack of file descriptors.
func TestFailedCompactionKeepsItsInput(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "compaction-write-error")
	t.Parallel()
	full := smallConfig(t.TempDir())
	writes := fillLevel0(t, full)
	for _, every := range longtest.SampleOf([]uint64{2}, 1, 3) {
		t.Run(fmt.Sprint("every ", every), func(t *testing.T) {
			cfg := smallConfig(copyDir(t, full.Dir))
			last := uint64(0)
			for _, id := range tableIDs(t, cfg.Dir) {
				last = max(last, id)
			}
			broken := cfg
			// At this point Open has removed unknown files, and no compaction has started.
			broken.Logger = loggerWithTrigger("tables opened in", func() {
				for id := last + every; id <= last+12; id += every {
					if err := os.WriteFile(tablePath(cfg.Dir, id), nil, 0o600); err != nil {
						t.Error(err)
					}
				}
			})
			s := mustOpen(t, broken)
			await(t, "read-only mode", func() bool { return s.Fenced() != nil })
			if err := s.Fenced(); !strings.Contains(err.Error(), "compaction failed") {
				t.Error(err)
			}
			if n := countMissing(s, writes); n != 0 {
				t.Errorf("%d of %d acknowledged writes are gone", n, writes)
			}
			// The final flush may also hit an occupied name.
			if err := s.Close(); err != nil && !strings.Contains(err.Error(), "not closed cleanly") {
				t.Error(err)
			}
			s = mustOpen(t, cfg)
			await(t, "the next compaction", func() bool { return s.hooks.DB.Levels()[0].NumTables < lsm.Level0Tables })
			if n := countMissing(s, writes); n != 0 {
				t.Errorf("%d of %d acknowledged writes are gone after a restart", n, writes)
			}
		})
	}
}

// A flipped bit in a block's trailer loses at most the records of that block, and is reported
// before a compaction deletes anything.
func TestCorruptBlockDoesNotAffectOthers(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "corrupt-block")
	t.Parallel()
	// A block with one entry ends with the entry's offset 0, the count 1, the checksum and the
	// checksum's length.
	frame := []byte{0, 0, 0, 0, 0, 0, 0, 1}
	full := smallConfig(t.TempDir())
	writes := fillLevel0(t, full)
	cases := map[string]func(end []byte){
		"offset":             func(end []byte) { end[1] ^= 0x20 },
		"count":              func(end []byte) { end[4] ^= 0x40 },
		"checksum":           func(end []byte) { end[9] ^= 0x01 },
		"length of checksum": func(end []byte) { end[8+bytes.Index(end[8:], []byte{0, 0, 0})+1] ^= 0x20 },
	}
	for name, damage := range longtest.SampleByName(t, cases, "checksum") {
		t.Run(name, func(t *testing.T) {
			cfg := smallConfig(copyDir(t, full.Dir))
			path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[5])
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			damage(data[300_000+bytes.Index(data[300_000:], frame):])
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			var reports atomic.Int64
			observerOf(&cfg).RecordCorrupt = func(k Key) {
				if k.Partition == 7 {
					reports.Add(1)
				}
			}
			s := mustOpen(t, cfg)
			await(t, "the compaction", func() bool { return s.hooks.DB.Levels()[0].NumTables < lsm.Level0Tables })
			if n, told := countMissing(s, writes), reports.Load(); n > 1 || told != 1 || s.Fenced() != nil {
				t.Errorf("%d of %d acknowledged writes are gone; reported %d times; %v", n, writes, told, s.Fenced())
			}
		})
	}
}

// When the next log cannot be created, writes fail and reads continue. The test causes the error by
// moving the directory for a while.
func TestReadsContinueAfterLogCreationFails(t *testing.T) {
	skipUnlessPatched(t, "log-creation")
	cfg := smallConfig(t.TempDir() + "/objects")
	h := defaultHooks()
	h.free = func(string) (int64, error) { return 1 << 40, nil }
	s := mustOpenHooked(t, cfg, h)
	if err := os.Rename(cfg.Dir, cfg.Dir+"-away"); err != nil {
		t.Fatal(err)
	}
	writes := 0
	for ; ; writes++ {
		_, err := put(s, scatteredKey(writes), blindWrite(strings.Repeat("v", 8<<10)))
		if errors.Is(err, ErrFenced) {
			break
		}
		if err != nil || writes > 1000 {
			t.Fatalf("after %d writes: %v", writes, err)
		}
	}
	if err := os.Rename(cfg.Dir+"-away", cfg.Dir); err != nil {
		t.Fatal(err)
	}
	check := func() {
		t.Helper()
		s.cache.clear()
		for i := range writes {
			if o, err := s.Get(scatteredKey(i)); err != nil || o.Missing() {
				t.Fatalf("read %d of %d: missing: %t, %v", i, writes, o.Missing(), err)
			}
		}
	}
	check()
	mustClose(t, s)
	s = mustOpen(t, cfg)
	check()
}

// If the last memtables cannot be flushed, Close returns an error instead of hanging, and no data
// is lost.
func TestCloseDoesNotWaitForFailingFlush(t *testing.T) {
	skipUnlessPatched(t, "flush-failure")
	cfg := smallConfig(t.TempDir())
	h := defaultHooks()
	h.free = func(string) (int64, error) { return 1 << 40, nil } // The directory will be gone, so fake the free space.
	s := mustOpenHooked(t, cfg, h)
	const writes = 100
	for i := range writes {
		mustPut(t, s, scatteredKey(i), blindWrite("v"))
	}
	kept := cfg.Dir + "-kept"
	if err := os.Rename(cfg.Dir, kept); err != nil { // Now no file can be created.
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(kept) })
	if err := s.Close(); err == nil || !strings.Contains(err.Error(), "not closed cleanly") {
		t.Errorf("closed with %v", err)
	}
	cfg.Dir = kept
	if n := countMissing(mustOpen(t, cfg), writes); n != 0 {
		t.Errorf("%d of %d records are gone", n, writes)
	}
}

// With many CPUs, a compaction runs in several parts, each with its own key range. If one part
// cannot write a table, all input tables are kept.
func TestCompactionInParts(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	skipUnlessPatched(t, "compaction-write-error")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(20))
	cfg, h := Config{Dir: t.TempDir(), Durability: OS, Logger: slog.New(slog.DiscardHandler)}, defaultHooks()
	smallTables := func(o *badger.Options) { o.BaseTableSize = 64 << 10 }
	h.Options = smallTables
	const records = 1500
	s := mustOpenHooked(t, cfg, h)
	for i := range records {
		if mustPut(t, s, scatteredKey(i), blindWrite(strings.Repeat("v", 1000))); i == records*2/3 {
			mustCompact(t, s, 0)
		}
	}
	mustClose(t, s)
	last := slices.Max(tableIDs(t, cfg.Dir))
	h.Options = func(o *badger.Options) { smallTables(o); compactAll(o) }
	for _, nth := range []uint64{1, 9, 20} {
		again := cfg
		again.Dir = copyDir(t, cfg.Dir)
		failing := again
		failing.Logger = loggerWithTrigger("tables opened in", func() {
			if err := os.WriteFile(tablePath(again.Dir, last+nth), nil, 0o600); err != nil {
				t.Error(err)
			}
		})
		s := mustOpenHooked(t, failing, h)
		await(t, "read-only mode", func() bool { return s.Fenced() != nil })
		_ = s.Close() // Close may return the store's failure.
		s = mustOpenHooked(t, again, h)
		await(t, "the compaction", func() bool { return s.hooks.DB.Levels()[0].NumTables == 0 })
		if n := countMissing(s, records); n > 0 {
			t.Errorf("table %d could not be written: %d of %d records are gone", nth, n, records)
		}
		mustClose(t, s)
	}
}
