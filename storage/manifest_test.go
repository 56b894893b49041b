package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "unsafe" // for go:linkname

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/lsm"
	"cartwheel/storage/internal/salvage"
)

// syncManifest is Badger's own test hook. It is needed because no real file can be made to accept a
// write and then fail its sync.
//
//go:linkname syncManifest github.com/dgraph-io/badger/v4.syncFunc
var syncManifest func(*os.File) error

// failingManifest returns a flag that makes the next sync of a manifest fail. The calling test must
// not be parallel.
func failingManifest(t *testing.T) *atomic.Bool {
	var fail atomic.Bool
	sync := syncManifest
	t.Cleanup(func() { syncManifest = sync })
	syncManifest = func(f *os.File) error {
		if fail.Swap(false) {
			return errors.New("input/output error")
		}
		return sync(f)
	}
	return &fail
}

// closeFailedStore checks that s has failed, and closes it. Close may report an unclean shutdown.
func closeFailedStore(t *testing.T, s *Store) {
	t.Helper()
	if s.Fenced() == nil {
		t.Error("the store is not fenced")
	}
	if err := s.Close(); err != nil && !strings.Contains(err.Error(), "not closed cleanly") {
		t.Error(err)
	}
}

// Close wakes the compactor, which may try the same tables again. The manifest would then list
// their records twice.
func TestNoCompactionFollowsAFailedManifest(t *testing.T) {
	skipUnlessPatched(t, "manifest-failure")
	fail := failingManifest(t)
	for range 8 { // Whether it tries is a matter of chance.
		synctest.Test(t, func(t *testing.T) {
			cfg, h := smallConfig(t.TempDir()), defaultHooks()
			h.Options = func(o *badger.Options) { o.NumLevelZeroTables = 2 }
			s := newLayoutStore(t, mustOpenHooked(t, cfg, h))
			for range 2 {
				s.write("k")
				s.FlushSoon()
			}
			s.write("z")
			synctest.Wait()
			fail.Store(true)
			time.Sleep(5 * time.Second)
			closeFailedStore(t, s.Store)
			if ids := tableIDs(t, cfg.Dir); len(ids) > 3 { // two flushes and one compaction
				t.Errorf("the tables are %v", ids)
			}
			s = openLayoutStore(t, cfg)
			s.expect("k", true)
			s.expect("z", true)
		})
	}
}

func TestFailedManifestKeepsTheFlushedTable(t *testing.T) {
	skipUnlessPatched(t, "manifest-failure")
	fail := failingManifest(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		s := openLayoutStore(t, cfg)
		s.write("k")
		fail.Store(true)
		s.FlushSoon()
		_, _ = put(s.Store, key("z"), blindWrite("v")) // The store may fail before this put.
		time.Sleep(5 * time.Second)
		closeFailedStore(t, s.Store)
		if ids := tableIDs(t, cfg.Dir); len(ids) != 1 || ids[0] != 1 {
			t.Errorf("the tables are %v", ids)
		}
		var told corruptionReports
		told.observe(&cfg)
		openLayoutStore(t, cfg).expect("k", true)
		if told.has(key("k").Partition) {
			t.Error("the start has found damage")
		}
	})
}

const testStallTables = 4

// openStalledStore returns a store whose level 0 is full and whose memtables all wait to be
// flushed, until slow is closed.
func openStalledStore(t *testing.T, cfg Config) (s layoutStore, slow chan struct{}) {
	h := defaultHooks()
	h.Options = func(o *badger.Options) {
		o.NumLevelZeroTables, o.NumLevelZeroTablesStall = testStallTables-1, testStallTables
	}
	s = newLayoutStore(t, mustOpenHooked(t, cfg, h))
	s.write("k")
	s.db.FlushMemTable()
	slow = make(chan struct{})
	s.CompactSoon(0, 0, 1<<40, func(int) { <-slow })
	time.Sleep(2 * time.Second)
	for range testStallTables + lsm.MemTables {
		s.FlushSoon()
		s.write("k")
		synctest.Wait()
	}
	return s, slow
}

// A crash has left more logs than the flush queue holds, and the first flush fails.
func TestOpenAfterAStallDoesNotWaitForAFailedFlush(t *testing.T) {
	skipUnlessPatched(t, "flush-failure")
	fail := failingManifest(t)
	var dir string
	keep := t
	synctest.Test(t, func(t *testing.T) {
		s, slow := openStalledStore(t, smallConfig(t.TempDir()))
		dir = copyDir(keep, s.cfg.Dir)
		// The crash comes before the stalled flush has listed its table, so its log is needed too.
		levels := map[uint64]uint8{}
		for _, info := range s.hooks.DB.Tables() {
			levels[info.ID] = 0
		}
		if err := os.WriteFile(filepath.Join(dir, badger.ManifestFilename), salvage.NewManifest(levels), 0o600); err != nil {
			t.Error(err)
		}
		close(slow)
	})
	fail.Store(true)
	hangs := time.AfterFunc(2*time.Minute, func() { panic("Open waits for ever") })
	defer hangs.Stop()
	if s, err := Open(smallConfig(dir)); err == nil {
		t.Fatalf("it has opened, and closes with %v", s.Close())
	} else if !strings.Contains(err.Error(), "input/output error") {
		t.Error(err)
	}
	if o := mustGet(t, mustOpen(t, smallConfig(dir)), key("k")); len(o.Siblings) != 1+testStallTables+lsm.MemTables {
		t.Errorf("%d values", len(o.Siblings))
	}
}

// The compaction that would end a stall fails.
func TestCloseAfterAStallThatCannotEnd(t *testing.T) {
	skipUnlessPatched(t, "compaction-retry")
	fail := failingManifest(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		s, slow := openStalledStore(t, cfg)
		fail.Store(true)
		close(slow)
		time.Sleep(2 * time.Second)
		hangs := time.AfterFunc(time.Minute, func() { panic("Close waits for ever") })
		closeFailedStore(t, s.Store)
		hangs.Stop()
		if o := mustGet(t, mustOpen(t, cfg), key("k")); len(o.Siblings) != 1+testStallTables+lsm.MemTables {
			t.Errorf("%d values", len(o.Siblings))
		}
	})
}

// If the log of a larger memtable cannot be flushed, Open must fail instead of replaying that log
// into a small memtable.
func TestMismatchedLogThatCannotBeFlushed(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	cfg.MemTableBytes *= 4
	mustPut(t, mustOpen(t, cfg), key("k"), blindWrite("v"))
	cfg = smallConfig(copyDir(t, cfg.Dir))
	broken := cfg
	broken.Logger = loggerWithTrigger("tables opened in", func() {
		for id := range uint64(100) {
			if err := os.WriteFile(tablePath(cfg.Dir, id+1), nil, 0o600); err != nil {
				t.Error(err)
			}
		}
	})
	if s, err := Open(broken); err == nil {
		t.Fatalf("it has opened, and closes with %v", s.Close())
	} else if !strings.Contains(err.Error(), "replay old logs") {
		t.Error(err)
	}
	if mustGet(t, mustOpen(t, smallConfig(copyDir(t, cfg.Dir))), key("k")).Missing() {
		t.Error("the record is gone")
	}
}
