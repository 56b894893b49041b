package storage

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"
)

// unreadableManifest returns a function that makes all appends to the open manifest fail, as a disk
// does that cannot read the last page. The calling test must not be parallel.
func unreadableManifest(t *testing.T) (breakManifest func() error) {
	directory, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { directory.Close() })

	var manifest atomic.Pointer[os.File]
	sync := syncManifest
	t.Cleanup(func() { syncManifest = sync })

	syncManifest = func(f *os.File) error {
		manifest.Store(f)
		return sync(f)
	}
	return func() error { return unix.Dup3(int(directory.Fd()), int(manifest.Load().Fd()), unix.O_CLOEXEC) }
}

// expectListedTables reads the manifest while the store is open, because a start would repair it.
func expectListedTables(t *testing.T, s *Store) {
	t.Helper()
	file, err := os.Open(filepath.Join(s.cfg.Dir, badger.ManifestFilename))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	manifest, _, err := badger.ReplayManifestFile(file, 0, badger.DefaultOptions(""))
	if err != nil {
		t.Fatal(err)
	}

	tables := s.hooks.DB.Tables()
	if len(manifest.Tables) != len(tables) {
		t.Errorf("the manifest lists %v, but the store has %d tables", manifest.Tables, len(tables))
	}
	for _, table := range tables {
		listed, isListed := manifest.Tables[table.ID]
		if !isListed || int(listed.Level) != table.Level {
			t.Errorf("the manifest lacks table %d in level %d", table.ID, table.Level)
		}
	}
}

func TestFlushOutlastsAnUnreadableManifest(t *testing.T) {
	skipUnlessPatched(t, "manifest-read")
	breakManifest := unreadableManifest(t)

	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		cfg := smallConfig(t.TempDir())
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s := openLayoutStore(t, cfg)

		flush := func(name string) {
			s.write(name)
			s.FlushSoon()
			s.write("after " + name)
			synctest.Wait()

			if err := s.Failed(); err != nil {
				t.Fatal(err)
			}
			expectListedTables(t, s.Store)
		}

		flush("a")
		if err := breakManifest(); err != nil {
			t.Fatal(err)
		}
		flush("b")
		flush("c")
		mustClose(t, s.Store)

		if rewrites := strings.Count(log.String(), "could not append to the manifest"); rewrites != 1 {
			t.Errorf("the log reports %d rewrites, want one:\n%s", rewrites, &log)
		}

		s = openLayoutStore(t, cfg)
		for _, name := range []string{"a", "b", "c"} {
			s.expect(name, true)
		}
	})
}
