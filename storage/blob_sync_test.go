package storage

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/blob"
)

// observeDirectorySyncs is like fsync.Observe, but leaves out the syncs of files.
func observeDirectorySyncs(before func(*os.File) error) (stop func()) {
	return fsync.Observe(func(f *os.File) error {
		if info, err := f.Stat(); err != nil || !info.IsDir() {
			return err
		}
		return before(f)
	})
}

// A name survives a power failure only if its directory was synced after the name was created. storagetest.CrashCopy
// keeps all names, so this test tracks the durable names itself.
func TestBlobDirectoriesAreSyncedBeforeCommit(t *testing.T) {
	cfg, h := blobConfig(t.TempDir()), defaultHooks()
	var s *Store
	var uncommitted []string
	durable, checked, commit := map[string]bool{}, 0, h.Commit
	h.writeBlob = func(g *blob.Group, id blob.ID, data ...[]byte) error {
		uncommitted = append(uncommitted, s.blobs.Dir.Path(id))
		return g.Write(id, data...)
	}
	h.Commit = func(txn *badger.Txn, at uint64) error {
		for _, path := range uncommitted {
			for checked++; path != cfg.Dir; path = filepath.Dir(path) {
				if !durable[path] {
					t.Errorf("reference %d is committed before the name %s is durable", checked, path)
				}
			}
		}
		uncommitted = nil
		return commit(txn, at)
	}
	s = mustOpenHooked(t, cfg, h)
	defer observeDirectorySyncs(func(dir *os.File) error {
		names, err := dir.Readdirnames(0)
		for _, name := range names {
			durable[filepath.Join(dir.Name(), name)] = true
		}
		return err
	})()
	write := func(name string) { mustPut(t, s, key(name), blindWrite(largeValue(""))) }
	write("first")
	write("in the same subdirectory")

	subdirectory := filepath.Dir(blobPathOf(s, key("first")))
	if err := os.RemoveAll(subdirectory); err != nil {
		t.Fatal(err)
	}
	delete(durable, subdirectory)
	write("in a deleted subdirectory")

	full, err := s.blobs.Dir.NewGroup(blob.MaxGroup)
	if err == nil {
		err = full.Commit()
	}
	if err != nil {
		t.Fatal(err)
	}
	write("in a new subdirectory")
	if checked != 4 {
		t.Errorf("%d references were checked, want 4", checked)
	}
}

// The first blob file needs syncs of three directories. If any of them fails, the reference must not be committed.
func TestFailedBlobDirectorySyncCommitsNothing(t *testing.T) {
	for failAt := 1; failAt <= 3; failAt++ {
		s, syncs := mustOpen(t, blobConfig(t.TempDir())), 0
		t.Cleanup(observeDirectorySyncs(func(*os.File) error {
			if syncs++; syncs == failAt {
				return syscall.EIO
			}
			return nil
		}))
		if _, err := put(s, key("k"), blindWrite(largeValue(""))); !errors.Is(err, ErrFenced) {
			t.Errorf("sync %d failed, and the put returned %v", failAt, err)
		}
		mustClose(t, s)
		mustHaveValue(t, mustOpen(t, blobConfig(s.cfg.Dir)), key("k"), "")
	}
}
