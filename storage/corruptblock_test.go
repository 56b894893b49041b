package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/salvage"
	"cartwheel/vclock"
)

// flipInPlace flips bits of one byte of a file. A store that has mapped the file sees it.
func flipInPlace(t *testing.T, path string, at int, bits byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], int64(at)); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{b[0] ^ bits}, int64(at)); err != nil {
		t.Fatal(err)
	}
}

// findInFile returns where a text begins in a file.
func findInFile(t *testing.T, path, text string) int {
	t.Helper()
	data, err := os.ReadFile(path)
	at := bytes.Index(data, []byte(text))
	if at < 0 {
		t.Fatalf("%s lacks %q: %v", path, text, err)
	}
	return at
}

// A flipped bit makes Badger look for a value in its value log. The record counts as corrupt, and
// can be repaired.
func TestFalseValuePointerDoesNotFailTheStore(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	cfg := smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	o := mustPut(t, s, key("victim"), blindWrite("v"))
	mustClose(t, s)
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	const timestamp, pointer = 8, 1 << 1
	flipInPlace(t, path, findInFile(t, path, "victim")+len("victim")+timestamp, pointer)
	s = mustOpen(t, cfg)
	if _, err := s.Get(key("victim")); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	mustMerge(t, s, key("victim"), o)
	mustClose(t, s)
	if err := s.Fenced(); err != nil {
		t.Error(err)
	}
}

// Open counts a hint with a false value pointer and the hints after it, and does not take the pointer's length for a size.
func TestFalseValuePointerDoesNotInflateHints(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	cfg := smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	mustPut(t, s, hint("a", "victim"), blindWrite("v"))
	mustPut(t, s, hint("b", "k"), blindWrite("v"))
	before := s.Stats().HintBytes
	mustClose(t, s)
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	const timestamp, pointer = 8, 1 << 1
	flipInPlace(t, path, findInFile(t, path, "victim")+len("victim")+timestamp, pointer)
	if st := mustOpen(t, cfg).Stats(); st.HintCount != 2 || st.HintBytes >= before {
		t.Errorf("%d hints use %d bytes, want 2 hints and fewer than %d bytes", st.HintCount, st.HintBytes, before)
	}
}

// A block is reported again when its corruption gets worse, because the first repair has left its
// valid records in place.
func TestWorseningBlockIsReportedAgain(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	cfg := quickConfig(t.TempDir())
	s := mustOpen(t, cfg)
	const writes = 100
	for i := range writes {
		mustPut(t, s, scatteredKey(i), blindWrite(strings.Repeat("v", 100)))
	}
	mustClose(t, s)
	s, told := openCountingReverts(t, cfg)
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	flipInPlace(t, path, findInFile(t, path, "vvvv"), 1)
	if n := countMissing(s, writes); n != 0 || told.Load() != 1 {
		t.Fatalf("%d records are gone; reported %d times", n, told.Load())
	}
	flipInPlace(t, path, 3, 0x80) // the length of the first key
	s.cache.clear()
	if n := countMissing(s, writes); n == 0 || told.Load() != 2 {
		t.Errorf("%d records are gone; reported %d times", n, told.Load())
	}
}

// openCountingReverts opens a store, and returns a counter of its calls of Observer.Reverted.
func openCountingReverts(t *testing.T, cfg Config) (*Store, *atomic.Int64) {
	told := new(atomic.Int64)
	observerOf(&cfg).Reverted = func([]uint16, bool) { told.Add(1) }
	return mustOpen(t, cfg), told
}

// mustCompact flushes the memtable and compacts a level.
func mustCompact(t *testing.T, s *Store, level int) {
	t.Helper()
	skipUnlessPatched(t, "compaction-on-request")
	if !s.db.FlushMemTable() || !s.db.RunCompaction(t.Context(), level, 0) {
		t.Fatal("no compaction: ", s.Fenced())
	}
}

// A block is unreadable, and then readable again, so that repair finds nothing to do. When a
// compaction later cannot read the block, it must be reported again.
func TestFlakyBlockIsReportedAgain(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	t.Parallel()
	cfg := quickConfig(t.TempDir())
	s := mustOpen(t, cfg)
	const writes = 100
	for i := range writes {
		mustPut(t, s, scatteredKey(i), blindWrite(strings.Repeat("v", 100)))
	}
	mustClose(t, s)
	s, told := openCountingReverts(t, cfg)
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	for _, readable := range []bool{false, true} {
		flipInPlace(t, path, 3, 0x80) // the length of the first key
		s.cache.clear()
		if n := countMissing(s, writes); (n == 0) != readable || told.Load() != 1 {
			t.Fatalf("%d records are gone; reported %d times", n, told.Load())
		}
	}
	flipInPlace(t, path, 3, 0x80)
	if mustCompact(t, s, 0); told.Load() != 2 {
		t.Errorf("reported %d times", told.Load())
	}
}

// The last block of a table is unreadable at startup, so Badger underestimates the table's key
// range. Later the block is readable. A compaction must not write it over the range of other
// tables.
func TestFlakyLastBlockHidesNoOtherTable(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "corrupt-block")
	t.Parallel()
	cfg := smallConfig(t.TempDir())
	cfg.Durability = OS
	const writes = 1200
	large := blindWrite(strings.Repeat("v", 8<<10))
	s := mustOpen(t, cfg)
	for i := range writes {
		mustPut(t, s, scatteredKey(i), large)
	}
	mustCompact(t, s, 0)
	mustPut(t, s, key("a"), large)
	mustPut(t, s, key("z"), large)
	mustClose(t, s)
	ids := tableIDs(t, cfg.Dir)
	path := tablePath(cfg.Dir, ids[len(ids)-1])
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// A table ends with its index, the index's length, a checksum and the checksum's length.
	end := len(data)
	for range 2 {
		end -= 4 + int(binary.BigEndian.Uint32(data[end-4:]))
	}
	flipInPlace(t, path, end-4, 0x40) // the length of the last block's checksum
	s, told := openCountingReverts(t, cfg)
	flipInPlace(t, path, end-4, 0x40)
	mustPut(t, s, scatteredKey(0), blindWrite("w"))
	mustPut(t, s, scatteredKey(6), blindWrite("w")) // in the middle of the range
	mustCompact(t, s, 0)
	s.cache.clear()
	if n := countMissing(s, writes); n > 0 || told.Load() == 0 {
		t.Errorf("%d of %d records of other tables are gone; reported %d times", n, writes, told.Load())
	}
}

// The MANIFEST is untrusted, and an old, unlisted table has a record that was dropped later. The
// record must not reappear.
func TestSalvagedTableResurrectsNothing(t *testing.T) {
	t.Parallel()
	cfg, k := smallConfig(t.TempDir()), key("k")
	s := mustOpen(t, cfg)
	o := mustPut(t, s, k, blindWrite("dropped"))
	mustClose(t, s)
	s = mustOpen(t, cfg)
	if dropped, err := drop(s, k, o.Digest()); !dropped {
		t.Fatal(err)
	}
	mustClose(t, s)
	const gone = 99
	list := salvage.NewManifest(map[uint64]uint8{tableIDs(t, cfg.Dir)[1]: 5, gone: 6})
	if err := os.WriteFile(filepath.Join(cfg.Dir, badger.ManifestFilename), list, 0o600); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, cfg)
	for _, level := range slices.Backward(s.hooks.DB.Levels()[:6]) {
		if level.NumTables > 0 {
			mustCompact(t, s, level.Level)
		}
	}
	if o := mustGet(t, s, k); !o.Missing() {
		t.Errorf("%q is back", values(o))
	}
}

// Verify continues past a table whose file is missing, and reports the whole store as corrupt if an
// index is corrupt. Both tables remain until a restart.
func TestVerifyLeavesMissingTableAndCorruptIndex(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	for _, removed := range []bool{false, true} {
		cfg, reported := smallConfig(t.TempDir()), false
		s := mustOpen(t, cfg)
		mustPut(t, s, key("k"), blindWrite("v"))
		mustClose(t, s)
		observerOf(&cfg).StoreCorrupt = func(string) { reported = true }
		s = mustOpen(t, cfg)
		id := tableIDs(t, cfg.Dir)[0]
		info, err := os.Stat(tablePath(cfg.Dir, id))
		if err == nil && removed {
			err = os.Remove(tablePath(cfg.Dir, id))
		} else if err == nil {
			flipInPlace(t, tablePath(cfg.Dir, id), int(info.Size())-5, 1) // in the checksum of the index
		}
		if err != nil {
			t.Fatal(err)
		}
		damaged, left, err := s.Verify(t.Context(), Verify{Parts: 1, Wait: func(int) error { return nil }})
		if damaged != 1 || left != 1 || err != nil || reported == removed {
			t.Errorf("removed %t: %d damaged, %d left, whole store reported %t, %v", removed, damaged, left, reported, err)
		}
	}
}

func TestCorruptBlockWithMetadataIsReported(t *testing.T) {
	cfg, reports := smallConfig(t.TempDir()), 0
	observerOf(&cfg).MetadataCorrupt = func() { reports++ }
	s := mustOpen(t, cfg)
	metadata := func(name string) []byte { return codec.MetadataKey(name) }
	if s.reportCorruptBlock(engine.BlockID{Table: 1, Block: 1}, codec.RecordKey(key("a")), codec.RecordKey(key("b")), ErrCorrupt); reports != 0 {
		t.Error("a block with only records was reported as corrupt metadata")
	}
	if s.reportCorruptBlock(engine.BlockID{Table: 1, Block: 2}, metadata("owner"), metadata("run"), ErrCorrupt); reports != 1 {
		t.Errorf("a block with the store's promises was reported %d times", reports)
	}
}

// While a block is unreadable, a read finds and caches an older version. Once the block is readable again, a write must
// build on the newer version.
func TestFlakyBlockLeavesNoOlderVersionCached(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	cfg, k := withOnlyStubs(smallConfig(t.TempDir()), 1000), key("k")
	s := mustOpen(t, cfg)
	old := mustPut(t, s, k, blindWrite("old"))
	mustClose(t, s)
	s = mustOpen(t, cfg)
	mustPut(t, s, k, blindWrite("hidden"))
	mustClose(t, s)
	s = mustOpen(t, cfg)
	path := tablePath(cfg.Dir, slices.Max(tableIDs(t, cfg.Dir)))
	flipInPlace(t, path, 3, 0x80) // the length of the first key
	mustGet(t, s, k)              // The read that finds the corruption caches nothing.
	if got := values(mustGet(t, s, k)); got != "old" {
		t.Fatalf("with the corrupt block, the key has %q", got)
	}
	flipInPlace(t, path, 3, 0x80)
	s.readRecord(readTxn(s), k, readAll) // This bypasses the cache, as a scan does.
	if got := values(mustPut(t, s, k, vclock.Write{Context: old.Clock, Value: []byte("new")})); got != "hidden,new" && got != "new,hidden" {
		t.Errorf("the key has %q", got)
	}
}
