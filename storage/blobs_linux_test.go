package storage

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// The scrub relies on EvictBlobFiles to read what the disk holds.
func TestEvictBlobFiles(t *testing.T) {
	s := mustOpen(t, blobConfig(t.TempDir()))
	var st unix.Statfs_t
	if err := unix.Statfs(s.cfg.Dir, &st); err != nil || st.Type == unix.TMPFS_MAGIC {
		t.Skipf("the temporary directory is not on a disk: %v", err)
	}
	// The small records between the large ones make EvictBlobFiles take several snapshots.
	for i := range 300 {
		value := repeated(9000, "v")
		if i%100 == 99 {
			value = largeValue("")
		}
		mustPut(t, s, key(fmt.Sprintf("%03d", i)), blindWrite(value))
	}
	steps := 0
	if err := s.EvictBlobFiles(7, func(int) error { steps++; return nil }); err != nil || steps < 2 {
		t.Fatalf("%d steps, %v", steps, err)
	}
	for _, path := range blobFiles(t, s.cfg.Dir) {
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		var pages unix.Cachestat_t
		if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0); err != nil {
			t.Skipf("the kernel does not report cached pages: %v", err)
		}
		if pages.Cache > 0 {
			t.Errorf("%s has %d pages in memory", path, pages.Cache)
		}
	}
}
