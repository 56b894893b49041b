package storage

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "unsafe" // for go:linkname

	"github.com/dgraph-io/badger/v4"
)

// syncManifest is Badger's own hook. No file can be made to take a write and fail its sync.
//
//go:linkname syncManifest github.com/dgraph-io/badger/v4.syncFunc
var syncManifest func(*os.File) error

// failingManifest lets the next sync of a manifest fail whenever the result is set. The test must not be a parallel one.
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

// closeFenced closes a store that has met an error, and may tell of it once more.
func closeFenced(t *testing.T, s *Store) {
	t.Helper()
	if s.Fenced() == nil {
		t.Error("the store is not fenced")
	}
	if err := s.Close(); err != nil && !strings.Contains(err.Error(), "not closed cleanly") {
		t.Error(err)
	}
}

// Close wakes the compactor, which may try the same tables again. The manifest would then name their records twice.
func TestNoCompactionFollowsAFailedManifest(t *testing.T) {
	fail := failingManifest(t)
	for range 8 { // chance decides whether it tries
		synctest.Test(t, func(t *testing.T) {
			cfg, h := small(t.TempDir()), defaultHooks()
			h.options = func(o *badger.Options) { o.NumLevelZeroTables = 2 }
			s := markerStoreOf(t, mustOpenHooked(t, cfg, h))
			for range 2 {
				s.write("k")
				s.FlushSoon()
			}
			s.write("z")
			synctest.Wait()
			fail.Store(true)
			time.Sleep(5 * time.Second)
			closeFenced(t, s.Store)
			if ids := tableIDs(t, cfg.Dir); len(ids) > 3 { // two flushes and one compaction
				t.Errorf("the tables are %v", ids)
			}
			s = openMarkerStore(t, cfg)
			s.expect("k", true)
			s.expect("z", true)
		})
	}
}

func TestFailedManifestKeepsTheFlushedTable(t *testing.T) {
	fail := failingManifest(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := small(t.TempDir())
		s := openMarkerStore(t, cfg)
		s.write("k")
		fail.Store(true)
		s.FlushSoon()
		_, _ = put(s.Store, key("z"), blind("v")) // the fence may come first
		time.Sleep(5 * time.Second)
		closeFenced(t, s.Store)
		if ids := tableIDs(t, cfg.Dir); len(ids) != 1 || ids[0] != 1 {
			t.Errorf("the tables are %v", ids)
		}
		var told doubted
		told.watch(&cfg)
		openMarkerStore(t, cfg).expect("k", true)
		if told.has(key("k").Partition) {
			t.Error("the start has found damage")
		}
	})
}

const stall = 4

// stalled returns a store whose level 0 is full, and whose memtables all wait for it, until slow is closed.
func stalled(t *testing.T, cfg Config) (s markerStore, slow chan struct{}) {
	h := defaultHooks()
	h.options = func(o *badger.Options) { o.NumLevelZeroTables, o.NumLevelZeroTablesStall = stall-1, stall }
	s = markerStoreOf(t, mustOpenHooked(t, cfg, h))
	s.write("k")
	s.flushMemTable(s)
	slow = make(chan struct{})
	s.CompactSoon(0, 0, 1<<40, func(int) { <-slow })
	time.Sleep(2 * time.Second)
	for range stall + memTables {
		s.FlushSoon()
		s.write("k")
		synctest.Wait()
	}
	return s, slow
}

// A crash has left more logs than may wait for their flush, and the first flush fails.
func TestOpenAfterAStallDoesNotWaitForAFailedFlush(t *testing.T) {
	fail := failingManifest(t)
	var dir string
	keep := t
	synctest.Test(t, func(t *testing.T) {
		s, slow := stalled(t, small(t.TempDir()))
		dir = copyDir(keep, s.cfg.Dir)
		close(slow)
	})
	fail.Store(true)
	hangs := time.AfterFunc(2*time.Minute, func() { panic("Open waits for ever") })
	defer hangs.Stop()
	if s, err := Open(small(dir)); err == nil {
		t.Fatalf("it has opened, and closes with %v", s.Close())
	} else if !strings.Contains(err.Error(), "input/output error") {
		t.Error(err)
	}
	if o := mustGet(t, mustOpen(t, small(dir)), key("k")); len(o.Siblings) != 1+stall+memTables {
		t.Errorf("%d values", len(o.Siblings))
	}
}

// The compaction that would end a stall fails.
func TestCloseAfterAStallThatCannotEnd(t *testing.T) {
	fail := failingManifest(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := small(t.TempDir())
		s, slow := stalled(t, cfg)
		fail.Store(true)
		close(slow)
		time.Sleep(2 * time.Second)
		hangs := time.AfterFunc(time.Minute, func() { panic("Close waits for ever") })
		closeFenced(t, s.Store)
		hangs.Stop()
		if o := mustGet(t, mustOpen(t, cfg), key("k")); len(o.Siblings) != 1+stall+memTables {
			t.Errorf("%d values", len(o.Siblings))
		}
	})
}

// A log of a larger memtable that could not be written out must not reach the opening with small ones.
func TestOddLogThatCannotBeFlushed(t *testing.T) {
	cfg := small(t.TempDir())
	cfg.MemTableBytes *= 4
	mustPut(t, mustOpen(t, cfg), key("k"), blind("v"))
	cfg = small(copyDir(t, cfg.Dir))
	broken := cfg
	broken.Logger = whenBadgerSays("tables opened in", func() {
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
	if mustGet(t, mustOpen(t, cfg), key("k")).Missing() {
		t.Error("the record is gone")
	}
}
