package storage

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/storage/internal/engine"
)

// largeMemTableConfig returns a configuration with memtables of 1 or 4 MiB, and the free space of its disk.
func largeMemTableConfig(t *testing.T) (Config, *atomic.Int64) {
	free := new(atomic.Int64)
	free.Store(1 << 40)
	return Config{Dir: t.TempDir(), MemTableBytes: mib, LargeMemTableBytes: 4 * mib, FreeBytes: free.Load}, free
}

var sixteenthMiB = strings.Repeat("v", mib/16)

// countFlushes writes the given amount of data, and returns the number of memtables that it has completed.
func countFlushes(t *testing.T, s *Store, mebibytes int) int {
	before := s.hooks.Logs.Switches()
	for i := range 16 * mebibytes {
		mustPut(t, s, key(fmt.Sprint(before, "-", i)), blindWrite(sixteenthMiB))
	}
	return s.hooks.Logs.Switches() - before
}

func TestMemTablesFollowTheFreeSpace(t *testing.T) {
	cfg, free := largeMemTableConfig(t)
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)
	// The second disk is just large enough for a store without large memtables.
	for _, bytes := range []int64{1 << 40, engine.ReserveFor(14*mib, mib), 1 << 40} {
		free.Store(bytes)
		wantsLarge := Patched() && bytes == 1<<40
		if flushes := countFlushes(t, s, 5); (flushes <= 2) != wantsLarge {
			t.Errorf("with %d bytes free, 5 MiB caused %d flushes", bytes, flushes)
		}
	}
}

func TestBallastCoversTheReplayOfALargeLog(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	cfg, free := largeMemTableConfig(t)
	crashed, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if flushes := countFlushes(t, crashed, 3); flushes != 0 {
		t.Errorf("%d flushes, want all data in one log", flushes)
	}
	cfg.Dir = t.TempDir()
	if err := os.CopyFS(cfg.Dir, os.DirFS(crashed.cfg.Dir)); err != nil {
		t.Error(err)
	}
	mustClose(t, crashed)

	free.Store(crashed.BallastBytes())
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)
	if size := s.hooks.DB.Opts().MemTableSize; size != mib {
		t.Errorf("on a full disk, a memtable has %d bytes", size)
	}
	for i := range 16 * 3 {
		if o := mustGet(t, s, key(fmt.Sprint("0-", i))); len(o.Siblings) != 1 || string(o.Siblings[0].Value) != sixteenthMiB {
			t.Fatalf("key %d was lost", i)
		}
	}
}
