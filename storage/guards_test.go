package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/storagetest"
)

// These are parts of Badger's debug messages.
const (
	tableBuilt     = "LOG Compact. Added"
	compactionDone = "Compaction for level"
)

// debugHook calls do before the store sees a debug message of Badger that contains text.
type debugHook struct {
	badger.Logger
	text string
	do   func(args []any)
}

func (h debugHook) Debugf(format string, args ...any) {
	if strings.Contains(format, h.text) {
		h.do(args)
	}
	h.Logger.Debugf(format, args...)
}

// openPlainLayout returns a layoutStore without the methods that need patches.
func openPlainLayout(t *testing.T, cfg Config, options func(*badger.Options)) layoutStore {
	t.Helper()
	cfg.Durability = OS
	h := defaultHooks()
	h.Options = options
	return layoutStore{Store: mustOpenHooked(t, cfg, h), t: t}
}

// fillMemTables writes enough new keys, in ascending order, to flush n memtables of smallConfig.
func (s layoutStore) fillMemTables(prefix string, n int) (names []string) {
	for i := range n*35 + 1 {
		names = append(names, fmt.Sprintf("%s%04d", prefix, i))
		mustPut(s.t, s.Store, key(names[i]), blindWrite(strings.Repeat("v", 30<<10)))
	}
	return names
}

// compactLevel0 opens and closes the store in dir until all its entries are in the last level, and the delete markers are
// gone. It must run in a synctest bubble.
func compactLevel0(t *testing.T, dir string) {
	for range 2 { // The first compaction of an unpatched Badger keeps all versions.
		s := openPlainLayout(t, smallConfig(dir), compactAll)
		s.write("zz")
		time.Sleep(2 * time.Second)
		mustClose(t, s.Store)
	}
}

func TestGuardCompactsAllOfLevel0Together(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openPlainLayout(t, smallConfig(t.TempDir()), func(o *badger.Options) { o.NumLevelZeroTables = 3 })
		s.fillMemTables("k", 3)
		time.Sleep(2 * time.Second)
		if n := s.hooks.DB.Levels()[0].NumTables; n > 0 || len(s.hooks.DB.Tables()) == 0 {
			t.Errorf("%d of %d tables have stayed in level 0", n, len(s.hooks.DB.Tables()))
		}
	})
}

// While a slow compaction is using the table with a value, Badger merges the tables with its delete marker.
func TestGuardKeepsMarkersInAMergeOfLevel0(t *testing.T) {
	skipIfPatched(t)
	for _, hasLowerLevel := range []bool{false, true} {
		// Only compactor 0 merges, and chance decides whether that compactor is free.
		for attempt, hasMerged := 0, false; !hasMerged; attempt++ {
			if attempt == 50 {
				t.Fatal("Badger never merged level 0")
			}
			synctest.Test(t, func(t *testing.T) { hasMerged = mergeDuringCompaction(t, hasLowerLevel) })
		}
	}
}

func mergeDuringCompaction(t *testing.T, hasLowerLevel bool) (hasMerged bool) {
	time.Sleep(200 * 365 * 24 * time.Hour) // Badger merges only old files, and file times come from the real clock.
	cfg := smallConfig(t.TempDir())
	if hasLowerLevel {
		compactLevel0(t, cfg.Dir)
	}
	var isBlocked atomic.Bool
	slow := make(chan struct{})
	s := openPlainLayout(t, cfg, func(o *badger.Options) {
		compactAll(o)
		o.Logger = debugHook{o.Logger, tableBuilt, func(args []any) {
			if args[0] == 1 {
				isBlocked.Store(true)
				<-slow
			}
		}}
	})
	s.write("zzz")
	s.fillMemTables("a", 1)
	time.Sleep(2 * time.Second)
	if isBlocked.Load() {
		s.remove("zzz")
		s.fillMemTables("b", 4)
		time.Sleep(time.Second)
		hasMerged = s.hooks.DB.Levels()[0].NumTables < 5
		s.expect("zzz", false)
	}
	close(slow)
	return hasMerged
}

// A release without the anchor wrote the store. Its merge within level 0 has put a value in a table with a higher id than
// the value's delete marker.
func TestGuardBridgesTablesOfEarlierReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		db := openBareDB(t, cfg, nil)
		txn := db.NewTransactionAt(0, true)
		db.must(errors.Join(txn.Delete(codec.RecordKey(key("k"))), txn.CommitAt(9, nil)))
		for _, name := range []string{"z", "k"} {
			db.reopen(nil)
			db.set([]byte("v"), codec.RecordKey(key(name)))
		}
		db.must(db.Close())
		s := openPlainLayout(t, cfg, func(o *badger.Options) { o.NumLevelZeroTables = 3 })
		time.Sleep(2 * time.Second)
		if n := s.hooks.DB.Levels()[0].NumTables; n > 0 {
			t.Errorf("%d tables have stayed in level 0, above the delete marker", n)
		}
		s.expect("k", false)
	})
}

func TestGuardBridgesLogsOfEarlierReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		openBareDB(t, cfg, nil).fill(1, 1)
		s := openPlainLayout(t, smallConfig(copyDir(t, cfg.Dir)), func(o *badger.Options) { o.NumLevelZeroTables = 2 })
		s.fillMemTables("k", 1)
		time.Sleep(2 * time.Second)
		if n := s.hooks.DB.Levels()[0].NumTables; n > 0 {
			t.Errorf("%d tables have stayed in level 0", n)
		}
	})
}

// A directory is copied while the store is open, and again after a key was deleted. The copy keeps the first pass's files.
func TestGuardRemovesFlushedLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		s := openPlainLayout(t, cfg, nil)
		s.write("k")
		s.write("kept")
		copied := copyDir(t, cfg.Dir)
		s.remove("k")
		mustClose(t, s.Store)
		compactLevel0(t, cfg.Dir)
		marker := filepath.Join(copied, engine.SweptMarkerFile)
		if err := errors.Join(storagetest.KillCopy(cfg.Dir, copied), os.WriteFile(marker, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		s = openPlainLayout(t, smallConfig(copied), nil)
		s.expect("k", false)
		s.expect("kept", true)
		if _, err := os.Stat(marker); err == nil {
			t.Error("the blob files of the first pass will not be swept")
		}
	})
}

// The power fails during a flush. The table's index has reached the disk, but a block has not.
func TestGuardPrefersALogToItsUnlistedTable(t *testing.T) {
	s := openPlainLayout(t, smallConfig(t.TempDir()), nil)
	s.write("k")
	crashed := copyDir(t, s.cfg.Dir)
	mustClose(t, s.Store)
	if err := os.Rename(tablePath(s.cfg.Dir, 1), tablePath(crashed, 1)); err != nil {
		t.Fatal(err)
	}
	flipInPlace(t, tablePath(crashed, 1), 3, 0x80)
	expectCleanStart(t, crashed, []string{"k"})
}

// expectCleanStart checks that the store in dir has the named records, and finds no corruption.
func expectCleanStart(t *testing.T, dir string, names []string) {
	t.Helper()
	s := openPlainLayout(t, smallConfig(dir), nil)
	for _, name := range names {
		s.expect(name, true)
	}
	if n := s.stats.corrupt.Load(); n > 0 || s.db.HasQuarantinedFiles() {
		t.Errorf("the start has found %d corruptions; it has quarantined files: %t", n, s.db.HasQuarantinedFiles())
	}
	mustClose(t, s.Store)
}
