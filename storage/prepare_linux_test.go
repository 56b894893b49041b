package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/storagetest"
)

// A killed process's unsynced log must be synced before it is replayed. Otherwise a merge could be
// acknowledged based on bytes that a power failure can still lose.
func TestLogsOfAKilledProcessAreSyncedBeforeReplay(t *testing.T) {
	dir := t.TempDir()
	cfg := smallConfig(dir)
	cfg.Durability = OS
	s := mustOpen(t, cfg)
	mustPut(t, s, key("k"), blindWrite(repeated(10_000, "v")))
	killed := copyDir(t, dir) // The copy is only in the page cache.
	entries, err := os.ReadDir(killed)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), disk.LogSuffix) {
			mapAndRead(t, filepath.Join(killed, e.Name()))
		}
	}
	unsynced := func() int64 {
		n, err := storagetest.Unsynced(killed)
		if errors.Is(err, errors.ErrUnsupported) {
			t.Skip(err)
		}
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if unsynced() == 0 {
		t.Skip("the system has synced the logs by itself already")
	}
	if err := engine.PrepareDir(killed); err != nil {
		t.Fatal(err)
	}
	if n := unsynced(); n != 0 {
		t.Errorf("%d bytes are still not synced", n)
	}
}

// mapAndRead maps a file and reads it, so that the kernel reports on its pages.
func mapAndRead(t *testing.T, path string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	data, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Munmap(data) })
	sum := byte(0)
	for at := 0; at < len(data); at += os.Getpagesize() {
		sum ^= data[at]
	}
	t.Logf("%s sums to %d", path, sum) // Use the sum, so that the compiler keeps the reads.
}
