package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
)

// tearFiles closes s, and leaves torn files to which no record refers. It also leaves the marker of
// version 0.10.0, which has kept such files. It returns their number.
func tearFiles(t *testing.T, s *Store) int {
	t.Helper()
	torn := map[string][]byte{}
	for _, length := range []int{1, codec.SealBytes + 18, 4096, 20_000} {
		mustPut(t, s, key("torn"), replacingWrite(largeValue("")))
		path := blobPathOf(s, key("torn"))
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		torn[path] = data[:length]
	}
	mustPut(t, s, key("torn"), replacingWrite("small"))
	mustClose(t, s)

	err := os.WriteFile(filepath.Join(s.cfg.Dir, engine.SweptMarkerFile), fmt.Append(nil, s.Run()), 0o600)
	for path, data := range torn {
		err = errors.Join(err, os.WriteFile(path, data, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return len(torn)
}

func filesAfterSweep(t *testing.T, cfg Config) []string {
	t.Helper()
	s := mustOpen(t, cfg)
	s.blobs.Sweeping.Wait()
	mustClose(t, s)
	return blobFiles(t, cfg.Dir)
}

func TestSweepDeletesTornFilesButKeepsDamagedFilesInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := blobConfig(t.TempDir())
		s := mustOpen(t, cfg)
		for i := range 500 { // The references come after the first step of the search.
			mustPut(t, s, key(fmt.Sprint("a", i)), blindWrite(repeated(9000, "v")))
		}
		for _, length := range []int64{1, 4096} {
			k := key(fmt.Sprint("used", length))
			mustPut(t, s, k, blindWrite(largeValue("")))
			if err := os.Truncate(blobPathOf(s, k), length); err != nil {
				t.Fatal(err)
			}
		}
		used := blobFiles(t, cfg.Dir)
		tearFiles(t, s)

		if files := filesAfterSweep(t, cfg); len(used) != 2 || !slices.Equal(files, used) {
			t.Errorf("the files are %v, want %v", files, used)
		}
	})
}

func TestSweepKeepsDamagedFilesIfAReferenceIsUnreadable(t *testing.T) {
	for _, keyspace := range []*codec.Keyspace{codec.RecordKeyspace, codec.QuarantineKeyspace} {
		cfg := blobConfig(t.TempDir())
		s := mustOpen(t, cfg)
		s.commitBetweenBatches(func(b *engine.Batch) error {
			return b.Add(engine.Entry{Key: keyspace.AppendKey(nil, key("k")), Value: []byte("a corrupt reference")})
		})
		want := tearFiles(t, s)

		if files := filesAfterSweep(t, cfg); len(files) != want {
			t.Errorf("with a corrupt %s entry, %d of %d files are left", keyspace.Name, len(files), want)
		}
	}
}
