package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"cartwheel/storage/internal/disk"
)

// A table that is not in memory fetches its blocks by system calls (internal/devtools/badgerpatch). Blocks begin and end anywhere in a page.
func TestTablesAreReadFromTheDisk(t *testing.T) {
	const records = 300
	value := func(i int) string { return fmt.Sprint(i, strings.Repeat("v", i*i%9000)) }
	cfg := small(t.TempDir())
	cfg.Durability = OS // which is faster
	s := mustOpen(t, cfg)
	for i := range records {
		mustPut(t, s, scattered(i), blind(value(i)))
	}
	mustClose(t, s)
	tables, err := filepath.Glob(filepath.Join(cfg.Dir, "*"+disk.TableSuffix))
	if err != nil || len(tables) == 0 {
		t.Fatalf("tables: %v, %v", tables, err)
	}
	s = mustOpen(t, cfg)
	for _, path := range tables { // after the start, which reads ahead
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for i := range records {
		if got := values(mustGet(t, s, scattered(i))); got != value(i) {
			t.Fatalf("record %d has %d bytes, want %d", i, len(got), len(value(i)))
		}
	}
}
