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

// The patched Badger reads the blocks of an uncached table with system calls. Blocks can start and
// end anywhere in a page.
func TestTablesAreReadFromTheDisk(t *testing.T) {
	const records = 300
	value := func(i int) string { return fmt.Sprint(i, strings.Repeat("v", i*i%9000)) }
	cfg := smallConfig(t.TempDir())
	cfg.Durability = OS // Skipping syncs makes the test faster.
	s := mustOpen(t, cfg)
	for i := range records {
		mustPut(t, s, scatteredKey(i), blindWrite(value(i)))
	}
	mustClose(t, s)
	tables, err := filepath.Glob(filepath.Join(cfg.Dir, "*"+disk.TableSuffix))
	if err != nil || len(tables) == 0 {
		t.Fatalf("tables: %v, %v", tables, err)
	}
	s = mustOpen(t, cfg)
	for _, path := range tables { // Evict after Open, which reads ahead.
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for i := range records {
		if got := values(mustGet(t, s, scatteredKey(i))); got != value(i) {
			t.Fatalf("record %d has %d bytes, want %d", i, len(got), len(value(i)))
		}
	}
}
