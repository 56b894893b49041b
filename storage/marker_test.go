package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/lsm"
	"cartwheel/storage/internal/salvage"
)

// layoutStore is a store whose tables a test arranges with manual flushes and compactions. It must
// run in a synctest bubble.
type layoutStore struct {
	*Store
	lsm.PatchedDB
	t *testing.T
}

func openLayoutStore(t *testing.T, cfg Config) layoutStore {
	return newLayoutStore(t, mustOpen(t, cfg))
}

func newLayoutStore(t *testing.T, s *Store) layoutStore {
	return layoutStore{s, any(s.hooks.DB).(lsm.PatchedDB), t}
}

func (s layoutStore) write(name string) { mustPut(s.t, s.Store, key(name), blindWrite("v")) }

func (s layoutStore) remove(name string) {
	done := make(chan error, 1)
	s.Drop(Drop{Key: key(name), Digest: mustGet(s.t, s.Store, key(name)).Digest(), Done: func(_ bool, err error) { done <- err }})
	if err := <-done; err != nil {
		s.t.Fatal(err)
	}
}

func (s layoutStore) mustCompact(level int, table uint64) {
	s.t.Helper()
	if synctest.Wait(); !s.db.RunCompaction(s.t.Context(), level, table) {
		s.t.Fatal("no compaction")
	}
}

func (s layoutStore) expect(name string, there bool) {
	s.t.Helper()
	s.cache.clear()
	if mustGet(s.t, s.Store, key(name)).Missing() == there {
		s.t.Errorf("%s is there: %t", name, !there)
	}
}

// While a slow compaction is using the table with the value, the unpatched Badger would merge the
// rest of level 0 in memory.
func TestLevel0IsNotMergedInItself(t *testing.T) {
	skipUnlessPatched(t, "level0-merge")
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(200 * 365 * 24 * time.Hour) // Badger merges only old files, and file times come from the real clock.
		s := openLayoutStore(t, smallConfig(t.TempDir()))
		s.write("k")
		s.db.FlushMemTable()
		slow := make(chan struct{})
		done := s.CompactSoon(0, 0, 1<<40, func(int) { <-slow })
		time.Sleep(2 * time.Second)
		s.remove("k")
		for range lsm.Level0Tables {
			s.db.FlushMemTable()
		}
		if time.Sleep(time.Second); s.hooks.DB.Levels()[0].NumTables <= lsm.Level0Tables {
			t.Error("level 0 was merged")
		}
		close(slow)
		<-done
		s.expect("k", false)
	})
}

// In an older release, a merge within level 0 could put old values in a table with a high id.
func TestMarkerDoesNotOvertakeValue(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		s := openLayoutStore(t, cfg)
		s.write("k")
		s.FlushSoon()
		s.remove("k")
		s.FlushSoon()
		s.write("z")
		mustClose(t, s.Store)
		if err := errors.Join(os.Rename(tablePath(cfg.Dir, 1), tablePath(cfg.Dir, 4)),
			os.WriteFile(filepath.Join(cfg.Dir, badger.ManifestFilename), salvage.NewManifest(map[uint64]uint8{2: 0, 3: 0, 4: 0}), 0o600)); err != nil {
			t.Fatal(err)
		}
		s = openLayoutStore(t, cfg)
		s.expect("k", false)
		s.mustCompact(0, 0)
		s.expect("k", false)
	})
}

// dropUnderReader leaves a value and its delete marker in the last level, and returns the directory
// as a crash would leave it while a reader is open. inTable says whether the value was in a table
// or in the memtable when the reader started.
func dropUnderReader(t *testing.T, inTable bool) string {
	s := openLayoutStore(t, smallConfig(t.TempDir()))
	if s.write("k"); inTable {
		s.db.FlushMemTable()
	}
	at, _ := s.db.Snapshots.Acquire()
	defer s.db.Snapshots.Release(at)
	txn := s.hooks.DB.NewTransactionAt(at, false)
	defer txn.Discard()
	defer txn.NewIterator(badger.IteratorOptions{}).Close()
	s.db.FlushMemTable()
	s.remove("k")
	s.db.FlushMemTable()
	s.mustCompact(0, 0)
	return copyDir(t, s.cfg.Dir)
}

func staysDropped(t *testing.T, dir string) {
	s := openLayoutStore(t, smallConfig(dir))
	s.expect("k", false)
	tables := s.hooks.DB.Tables()
	last := tables[len(tables)-1]
	s.mustCompact(last.Level, last.ID)
	s.expect("k", false)
}

func TestMarkerOutlivesOldLog(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	synctest.Test(t, func(t *testing.T) { staysDropped(t, dropUnderReader(t, false)) })
}

func TestMarkerOutlivesTornManifest(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	synctest.Test(t, func(t *testing.T) {
		dir := dropUnderReader(t, true)
		path := filepath.Join(dir, badger.ManifestFilename)
		data, err := os.ReadFile(path)
		if err := errors.Join(err, os.WriteFile(path, append(data, 0, 0, 1), 0o600)); err != nil {
			t.Fatal(err)
		}
		staysDropped(t, dir)
	})
}
