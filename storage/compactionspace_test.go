package storage

import (
	"crypto/rand"
	"math"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/humanize"
	"cartwheel/storage/internal/lsm"
)

// badgerEvents is the logger through which the patched Badger reports to the engine.
type badgerEvents interface {
	badger.Logger
	StartCompaction(input int64) (grew func(int64), done func(), ok bool)
	CorruptBlock(table uint64, block int, from, to []byte, cause error)
	DiskFull(error) bool
	EndsTable(previous, next []byte, tableBytes, levelBytes int64) bool
	WriteBackTable(*os.File, int64) error
}

func eventsOf(s *Store) badgerEvents { return s.hooks.DB.Opts().Logger.(badgerEvents) }

// compactionSteps calls step after each report of a compaction, and before the compaction ends.
type compactionSteps struct {
	badgerEvents
	step func()
}

func (c compactionSteps) StartCompaction(input int64) (func(int64), func(), bool) {
	grew, done, ok := c.badgerEvents.StartCompaction(input)
	return func(n int64) { grew(n); c.step() }, func() { c.step(); done() }, ok
}

// If a compaction made the disk look fuller, the store would refuse deletes. If it made the disk look emptier, writes would use
// the space that deletes need.
func TestCompactionDoesNotDistortTheFreeSpace(t *testing.T) {
	skipUnlessPatched(t, "compaction-space")
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 1<<40)
		s := d.open(smallConfig(t.TempDir())) // The store only keeps the accounts, so its own files are not on d.
		var before, steps atomic.Int64
		db := openBareDB(t, d.config(), func(o *badger.Options) {
			o.Logger = compactionSteps{eventsOf(s), func() {
				steps.Add(1)
				now, err := s.db.MeasureDisk()
				// The table that is being written or deleted may be missing from the figure.
				if change := now.FreeAfterCompactions() - before.Load(); err != nil || change > mib/2 || change < -3*mib {
					t.Errorf("the free space has changed by %d bytes (error: %v)", change, err)
				}
			}}
		})
		for round := range 2 {
			db.addInterleavedKeys(round, 100)
			synctest.Wait() // The last log is deleted.
			before.Store(d.free())
			if !<-any(db.DB).(lsm.PatchedDB).CompactSoon(0, 0, math.MaxInt64, nil) {
				t.Fatal("level 0 was not compacted")
			}
		}
		if steps.Load() == 0 {
			t.Error("the compactions have reported nothing")
		}
	})
}

// The reserve grows with the levels, so they must never include both the input and the output of a compaction.
func TestLevelsCountCompactedDataOnce(t *testing.T) {
	skipUnlessPatched(t, "compaction-space")
	db := openBareDB(t, smallConfig(t.TempDir()), nil)
	size := func() (n int64) {
		for _, level := range db.Levels() {
			n += level.Size
		}
		return n
	}
	for round := range 8 {
		db.addInterleavedKeys(round, 16)
		before := size()
		done := any(db.DB).(lsm.PatchedDB).CompactSoon(0, 0, math.MaxInt64, nil)
		for len(done) == 0 {
			if now := size(); now > before+mib/4 {
				t.Fatalf("the levels have grown from %s to %s", humanize.Bytes(before), humanize.Bytes(now))
			}
		}
		if !<-done {
			t.Fatal("level 0 was not compacted")
		}
	}
}

// addInterleavedKeys adds n values of 50 KB to level 0, in tables that overlap each other and those of other rounds.
func (db *bareDB) addInterleavedKeys(round, n int) {
	value := make([]byte, 50_000)
	for i := range n {
		rand.Read(value) // The file system must not be able to compress the tables.
		db.set(value, numberedKey(i%10*1_000_000+i*100+round))
	}
	patched := any(db.DB).(lsm.PatchedDB)
	patched.FlushSoon()
	db.set(nil, numberedKey(0))
	for patched.Flushing() {
		time.Sleep(time.Millisecond)
	}
}
