package storage

import (
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

// unreadableManifest returns a flag that makes a manifest's file fail all reads and appends after
// its next sync, as a disk does that cannot read the last page. The calling test must not be parallel.
func unreadableManifest(t *testing.T) *atomic.Bool {
	directory, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { directory.Close() })

	var shouldBreak atomic.Bool
	sync := syncManifest
	t.Cleanup(func() { syncManifest = sync })

	syncManifest = func(f *os.File) error {
		if err := sync(f); err != nil || !shouldBreak.Swap(false) {
			return err
		}
		return unix.Dup3(int(directory.Fd()), int(f.Fd()), unix.O_CLOEXEC)
	}
	return &shouldBreak
}

func TestFlushOutlastsAnUnreadableManifest(t *testing.T) {
	skipUnlessPatched(t, "manifest-read")
	shouldBreak := unreadableManifest(t)

	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		s := openLayoutStore(t, cfg)

		shouldBreak.Store(true)
		names := s.fillMemTables("k", 3)
		synctest.Wait()
		if shouldBreak.Load() {
			t.Fatal("no memtable was flushed")
		}
		if err := s.Failed(); err != nil {
			t.Fatal(err)
		}
		mustClose(t, s.Store)

		s = openLayoutStore(t, cfg)
		for _, name := range names {
			s.expect(name, true)
		}
	})
}
