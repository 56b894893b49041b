package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/disk"
	"cartwheel/vclock"
)

// Badger replays a log into one memtable, and exits the process ("Arena too small") if that
// memtable is smaller than the one that wrote the log. The records are as small as possible,
// because a memtable is then largest relative to its log.
func TestLogsOfLargerMemTables(t *testing.T) {
	longtest.LeaveToCheck(t, "it needs 30,000 writes, and the power-cut tests also replay logs")
	longtest.Heavy(t)
	const writes, atOnce = 30000, 1000
	name := func(i int) Key { return key(fmt.Sprint(i)) }
	dir := t.TempDir()
	cfg := smallConfig(dir)
	cfg.MemTableBytes = 16 * mib
	s := mustOpen(t, cfg)
	done := make(chan error, atOnce)
	for i := 0; i < writes; i += atOnce {
		for j := range atOnce {
			s.Put(Put{Key: name(i + j), Write: blindWrite(""), Done: func(_ vclock.Object, err error) { done <- err }})
		}
		for range atOnce {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
	}
	killed := copyDir(t, dir)
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprint("cut by a former replay=", cut), func(t *testing.T) {
			dir := copyDir(t, killed)
			if cut {
				truncateLogs(t, dir)
			}
			s := mustOpen(t, smallConfig(dir))
			for i := range writes {
				if o := mustGet(t, s, name(i)); len(o.Siblings) != 1 {
					t.Fatalf("%d has %d siblings", i, len(o.Siblings))
				}
			}
			if sizes, err := disk.FileSizes(dir, disk.LogSuffix); err != nil || slices.ContainsFunc(sizes, func(n int64) bool { return n != 0 && n != 2*mib }) {
				t.Errorf("logs of the sizes %v are left: %v", sizes, err)
			}
		})
	}
}

// truncateLogs truncates each log to its content, as Badger does after replaying it.
func truncateLogs(t *testing.T, dir string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "*"+disk.LogSuffix))
	if err != nil || len(logs) == 0 {
		t.Fatal("no logs: ", err)
	}
	for _, path := range logs {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, int64(len(bytes.TrimRight(content, "\x00")))); err != nil {
			t.Fatal(err)
		}
	}
}
