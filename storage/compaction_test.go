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

	"cartwheel/storage/internal/disk"
)

// fillLevel0 makes a database that has a compaction to do as soon as it is open, and returns how many records
// are in it: those of scattered(0) and so on.
func fillLevel0(t *testing.T, cfg Config) (writes int) {
	t.Helper()
	cfg.Durability = OS // which is faster
	h := defaultHooks()
	h.options = func(o *badger.Options) { o.NumCompactors = 0 }
	s := mustOpenHooked(t, cfg, h)
	for ; s.db.Levels()[0].NumTables < level0Tables; writes++ {
		mustPut(t, s, scattered(writes), blind(strings.Repeat("v", 8<<10)))
	}
	mustClose(t, s)
	return writes
}

// compactAll has level 0 compacted as soon as there is something in it.
func compactAll(o *badger.Options) { o.NumLevelZeroTables = 1 }

// scattered returns the i-th key of a sequence that covers the whole range again and again, so that
// all tables overlap.
func scattered(i int) Key { return key(fmt.Sprintf("k%06d", i*7919%100003)) }

// await waits until something has happened in the background.
func await(t *testing.T, what string, happened func() bool) {
	t.Helper()
	for begun := time.Now(); !happened(); {
		if time.Since(begun) > 3*time.Minute {
			t.Fatalf("waited in vain for %s", what)
		}
		time.Sleep(10 * time.Millisecond) // sleep-ok: Badger does not tell when it is done
	}
}

// whenBadgerSays returns a logger that calls do when Badger logs a message.
func whenBadgerSays(text string, do func()) *slog.Logger { return slog.New(listener{text, do}) }

type listener struct {
	text string
	do   func()
}

func (l listener) Enabled(context.Context, slog.Level) bool { return true }
func (l listener) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l listener) WithGroup(string) slog.Handler            { return l }

func (l listener) Handle(_ context.Context, r slog.Record) error {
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

// missing counts the records of fillLevel0 that are not there, without an error.
func missing(s *Store, writes int) (n int) {
	for i := range writes {
		if o, err := s.Get(scattered(i)); err == nil && o.Missing() {
			n++
		}
	}
	return n
}

// A compaction that cannot write one of its tables keeps those that it has read. (The names of the
// next tables are taken, which is like a disk that fails now and then, or too few file
// descriptors.)
//
//test:heavy
func TestFailedCompactionKeepsItsInput(t *testing.T) {
	full := small(t.TempDir())
	writes := fillLevel0(t, full)
	for _, every := range []uint64{1, 2, 3} {
		t.Run(fmt.Sprint("every ", every), func(t *testing.T) {
			cfg := small(copyDir(t, full.Dir))
			last := uint64(0)
			for _, id := range tableIDs(t, cfg.Dir) {
				last = max(last, id)
			}
			broken := cfg
			// By then the start has removed what does not belong there, and no compaction has begun.
			broken.Logger = whenBadgerSays("tables opened in", func() {
				for id := last + every; id <= last+12; id += every {
					if err := os.WriteFile(tablePath(cfg.Dir, id), nil, 0o600); err != nil {
						t.Error(err)
					}
				}
			})
			s := mustOpen(t, broken)
			await(t, "the fence", func() bool { return s.Fenced() != nil })
			if err := s.Fenced(); !strings.Contains(err.Error(), "compaction failed") {
				t.Error(err)
			}
			if n := missing(s, writes); n != 0 {
				t.Errorf("%d of %d acknowledged writes are gone", n, writes)
			}
			// the last table may meet a taken name
			if err := s.Close(); err != nil && !strings.Contains(err.Error(), "not closed cleanly") {
				t.Error(err)
			}
			s = mustOpen(t, cfg)
			await(t, "the next compaction", func() bool { return s.db.Levels()[0].NumTables < level0Tables })
			if n := missing(s, writes); n != 0 {
				t.Errorf("%d of %d acknowledged writes are gone after a restart", n, writes)
			}
		})
	}
}

// A bit that flips in what Badger keeps at the end of a block costs at most the records of that block, and is
// noticed before a compaction deletes anything.
//
//test:heavy
func TestDamagedBlockCostsNoOther(t *testing.T) {
	// A block of one entry ends so: its offset 0, the count 1, the checksum, the length of that.
	frame := []byte{0, 0, 0, 0, 0, 0, 0, 1}
	full := small(t.TempDir())
	writes := fillLevel0(t, full)
	for name, damage := range map[string]func(end []byte){
		"offset":             func(end []byte) { end[1] ^= 0x20 },
		"count":              func(end []byte) { end[4] ^= 0x40 },
		"checksum":           func(end []byte) { end[9] ^= 0x01 },
		"length of checksum": func(end []byte) { end[8+bytes.Index(end[8:], []byte{0, 0, 0})+1] ^= 0x20 },
	} {
		t.Run(name, func(t *testing.T) {
			cfg := small(copyDir(t, full.Dir))
			path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[5])
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			damage(data[300_000+bytes.Index(data[300_000:], frame):])
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			var told atomic.Int64
			cfg.Damaged = func(k Key) {
				if k.Partition == 7 {
					told.Add(1)
				}
			}
			s := mustOpen(t, cfg)
			await(t, "the compaction", func() bool { return s.db.Levels()[0].NumTables < level0Tables })
			if n, told := missing(s, writes), told.Load(); n > 1 || told != 1 || s.Fenced() != nil {
				t.Errorf("%d of %d acknowledged writes are gone; told of %d times; %v", n, writes, told, s.Fenced())
			}
		})
	}
}

// When the next log cannot be made, writes end and reads go on. (The directory is gone for a while,
// which stands for any other reason.)
func TestFailedLogLeavesReads(t *testing.T) {
	cfg := small(t.TempDir() + "/objects")
	h := defaultHooks()
	h.free = func(string) (int64, error) { return 1 << 40, nil }
	s := mustOpenHooked(t, cfg, h)
	if err := os.Rename(cfg.Dir, cfg.Dir+"-away"); err != nil {
		t.Fatal(err)
	}
	writes := 0
	for ; ; writes++ {
		_, err := put(s, scattered(writes), blind(strings.Repeat("v", 8<<10)))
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
			if o, err := s.Get(scattered(i)); err != nil || o.Missing() {
				t.Fatalf("read %d of %d: missing: %t, %v", i, writes, o.Missing(), err)
			}
		}
	}
	check()
	mustClose(t, s)
	s = mustOpen(t, cfg)
	check()
}

// A store whose last tables cannot be written closes all the same, says so, and has lost nothing.
func TestCloseDoesNotWaitForFailingFlush(t *testing.T) {
	cfg := small(t.TempDir())
	h := defaultHooks()
	h.free = func(string) (int64, error) { return 1 << 40, nil } // it does not ask for a directory that is gone
	s := mustOpenHooked(t, cfg, h)
	const writes = 100
	for i := range writes {
		mustPut(t, s, scattered(i), blind("v"))
	}
	kept := cfg.Dir + "-kept"
	if err := os.Rename(cfg.Dir, kept); err != nil { // no file can be made any more
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(kept) })
	if err := s.Close(); err == nil || !strings.Contains(err.Error(), "not closed cleanly") {
		t.Errorf("closed with %v", err)
	}
	cfg.Dir = kept
	if n := missing(mustOpen(t, cfg), writes); n != 0 {
		t.Errorf("%d of %d records are gone", n, writes)
	}
}

// With many processors a compaction has several parts, each with its own range of keys. If one of them cannot write a table,
// all input stays.
//
//test:heavy
func TestCompactionInParts(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(20))
	cfg, h := Config{Dir: t.TempDir(), Durability: OS, Logger: slog.New(slog.DiscardHandler)}, defaultHooks()
	smallTables := func(o *badger.Options) { o.BaseTableSize = 64 << 10 }
	h.options = smallTables
	const records = 1500
	s := mustOpenHooked(t, cfg, h)
	for i := range records {
		if mustPut(t, s, scattered(i), blind(strings.Repeat("v", 1000))); i == records*2/3 {
			mustCompact(t, s, 0)
		}
	}
	mustClose(t, s)
	last := slices.Max(tableIDs(t, cfg.Dir))
	h.options = func(o *badger.Options) { smallTables(o); compactAll(o) }
	for _, nth := range []uint64{1, 9, 20} {
		again := cfg
		again.Dir = copyDir(t, cfg.Dir)
		failing := again
		failing.Logger = whenBadgerSays("tables opened in", func() {
			if err := os.WriteFile(tablePath(again.Dir, last+nth), nil, 0o600); err != nil {
				t.Error(err)
			}
		})
		s := mustOpenHooked(t, failing, h)
		await(t, "the fence", func() bool { return s.Fenced() != nil })
		_ = s.Close() // it may tell of the fence
		s = mustOpenHooked(t, again, h)
		await(t, "the compaction", func() bool { return s.db.Levels()[0].NumTables == 0 })
		if n := missing(s, records); n > 0 {
			t.Errorf("table %d could not be written: %d of %d records are gone", nth, n, records)
		}
		mustClose(t, s)
	}
}
