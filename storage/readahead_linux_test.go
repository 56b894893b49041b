package storage

import (
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/lsm"
)

// Read-ahead is disabled for every mapped log, both the first and those that are created when a
// memtable is full.
func TestLogsAreNotReadAhead(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	defer mustClose(t, s)
	first := readAheadDisabled(t, s.cfg.Dir, disk.LogSuffix)
	for i := range 40 { // 2.5 MiB, more than two memtables
		mustPut(t, s, key(fmt.Sprint(i)), blindWrite(strings.Repeat("v", 64<<10)))
	}
	later := readAheadDisabled(t, s.cfg.Dir, disk.LogSuffix)
	for begun := time.Now(); slices.Contains(slices.Collect(maps.Values(later)), false) && time.Since(begun) < 2*time.Minute; {
		<-time.After(20 * time.Millisecond) // New logs are advised in the background.
		later = readAheadDisabled(t, s.cfg.Dir, disk.LogSuffix)
	}
	if len(first) == 0 || len(later) == 0 {
		t.Fatalf("no mapped logs: %v, then %v", first, later)
	}
	for path, random := range later {
		if _, old := first[path]; old {
			t.Errorf("%s is still the log: the test writes too little", path)
		}
		if !random {
			t.Errorf("%s is read ahead", path)
		}
	}
	for path, random := range first {
		if !random {
			t.Errorf("%s, made by Open, is read ahead", path)
		}
	}
}

// Read-ahead is also disabled for existing and new tables. Otherwise, in a database larger than
// memory, each read would load megabytes and evict other pages.
func TestTablesAreNotReadAhead(t *testing.T) {
	longtest.Heavy(t)
	dir := t.TempDir()
	fill := func(s *Store, from int) {
		for i := range 40 { // more than two memtables
			mustPut(t, s, key(fmt.Sprint(from+i)), blindWrite(strings.Repeat("v", 64<<10)))
		}
	}
	s := mustOpen(t, smallConfig(dir))
	fill(s, 0)
	mustClose(t, s)
	s = mustOpen(t, smallConfig(dir))
	defer mustClose(t, s)
	first := readAheadDisabled(t, dir, disk.TableSuffix)
	for path, random := range first {
		if !random {
			t.Errorf("%s, found by Open, is read ahead", path)
		}
	}
	fill(s, 40)
	for begun := time.Now(); ; <-time.After(20 * time.Millisecond) {
		later := readAheadDisabled(t, dir, disk.TableSuffix)
		random := 0
		for _, r := range later {
			if r {
				random++
			}
		}
		if len(first) > 0 && len(later) > len(first) && random == len(later) {
			return
		}
		if time.Since(begun) > 2*time.Minute {
			t.Fatalf("tables at first %v, later %v", first, later)
		}
	}
}

// Only an unpatched Badger needs the kernel to read ahead in the input of a compaction.
func TestInputOfAPlainCompactionIsReadAhead(t *testing.T) {
	longtest.Heavy(t)
	cfg, h := smallConfig(t.TempDir()), defaultHooks()
	h.Options = func(o *badger.Options) { o.NumCompactors = 0 }
	s := mustOpenHooked(t, cfg, h)
	for s.hooks.Logs.Switches() < lsm.Level0Tables {
		countFlushes(t, s, 2)
	}
	mustClose(t, s)
	s = mustOpenHooked(t, cfg, h)
	defer mustClose(t, s)
	tables := readAheadDisabled(t, cfg.Dir, disk.TableSuffix)
	if len(tables) < lsm.Level0Tables || slices.Contains(slices.Collect(maps.Values(tables)), !Patched()) {
		t.Errorf("read-ahead is disabled: %v", tables)
	}
}

// readAheadDisabled reports, for each mapped file in dir with the given suffix, whether read-ahead
// is disabled.
func readAheadDisabled(t *testing.T, dir, suffix string) map[string]bool {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Skip("the kernel does not show its mappings: ", err)
	}
	advice, path := map[string]bool{}, ""
	for line := range strings.Lines(string(maps)) {
		if at := strings.Index(line, dir+"/"); at >= 0 {
			if path = strings.TrimSpace(line[at:]); filepath.Ext(path) != suffix {
				path = ""
			}
			continue
		}
		if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && path != "" {
			advice[path], path = slices.Contains(strings.Fields(flags), "rr"), ""
		}
	}
	return advice
}

// A scan of a table that is not in memory waits for only a few of its pages.
func TestScansReadAhead(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "scan-read-ahead")
	const values, valueBytes = 4000, 1 << 10
	cfg := Config{Dir: t.TempDir(), Durability: OS}
	s := mustOpen(t, cfg)
	for i := range values {
		mustPut(t, s, key(fmt.Sprint(i)), blindWrite(strings.Repeat("v", valueBytes)))
	}
	mustClose(t, s)
	s = mustOpen(t, cfg)
	defer mustClose(t, s)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	waits := func() int64 {
		var used unix.Rusage
		if err := unix.Getrusage(unix.RUSAGE_THREAD, &used); err != nil {
			t.Fatal(err)
		}

		var read, written, readCalls int64
		counters, _ := os.ReadFile("/proc/thread-self/io")
		if _, err := fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d\nsyscr: %d", &read, &written, &readCalls); err != nil {
			t.Skip("the kernel does not count a thread's reads: ", err)
		}
		return int64(used.Majflt) + readCalls // Package diskwait waits in read calls.
	}
	evict(t, tablePath(cfg.Dir, s.hooks.DB.Tables()[0].ID))
	txn := s.hooks.DB.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	entries := txn.NewIterator(badger.IteratorOptions{})
	defer entries.Close()
	before, seen := waits(), 0
	for entries.Rewind(); entries.Valid(); entries.Next() {
		seen++
	}
	switch waited, pages := waits()-before, int64(values*valueBytes/os.Getpagesize()); {
	case seen < values:
		t.Errorf("%d entries", seen)
	case waited <= 2: // Reading the counters takes two calls.
		t.Skip("this file system keeps its files in memory")
	case waited > pages/4:
		t.Errorf("waited for %d of %d pages", waited, pages)
	default:
		t.Logf("waited for %d of %d pages", waited, pages)
	}
}

// adviseMappings calls madvise for each mapping of a file.
func adviseMappings(t testing.TB, path string, advice uintptr) {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Skip("the kernel does not show its mappings: ", err)
	}
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil && strings.HasSuffix(line, path+"\n") {
			if _, _, errno := unix.Syscall(unix.SYS_MADVISE, from, to-from, advice); errno != 0 {
				t.Fatal(errno)
			}
		}
	}
}

// evict removes a mapped file from the page cache.
func evict(t testing.TB, path string) {
	adviseMappings(t, path, unix.MADV_DONTNEED)
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
}
