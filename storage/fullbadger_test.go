package storage

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/lsm"
)

// Level 0 is at its limit, the disk has no space to compact it, and all memtables are waiting to be
// flushed.
func TestVetoedCompactionBlocksNeitherCloseNorOpen(t *testing.T) {
	skipUnlessPatched(t, "stalled-flush")
	full := smallConfig(t.TempDir())
	fillLevel0(t, full)
	synctest.Test(t, func(t *testing.T) {
		openOn := func(d *fakeDisk) (*Store, error) {
			h := defaultHooks()
			h.free = func(string) (int64, error) { return d.free(), nil }
			h.Options = func(o *badger.Options) { o.NumLevelZeroTablesStall = lsm.Level0Tables + 1 }
			return open(d.config(), h)
		}
		// finishes frees the disk if the call hangs, so that the test can end.
		finishes := func(what string, d *fakeDisk, call func() error) {
			rescue := time.AfterFunc(time.Minute, func() { d.setFree(1 << 40) })
			if err := call(); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if !rescue.Stop() {
				t.Errorf("%s waited until the disk had room for a compaction", what)
			}
		}
		d := &fakeDisk{t: t, dir: full.Dir}
		d.setFree(5 * mib)
		s, err := openOn(d)
		if err != nil {
			t.Fatal(err)
		}
		// One memtable is stuck in its flush, and the others fill the queue. Level 0 may already exceed its limit.
		for range max(0, lsm.Level0Tables+1-s.hooks.DB.Levels()[0].NumTables) + 1 + lsm.MemTables {
			if !s.commitBetweenBatches(func(w *engine.Batch) error {
				any(s.hooks.DB).(lsm.PatchedDB).FlushSoon()
				return w.AddDeletedBytes(0)
			}) {
				t.Fatal("the commit was refused")
			}
			synctest.Wait()
		}
		if logs, err := filepath.Glob(filepath.Join(d.dir, "*.mem")); err != nil || len(logs) != lsm.MemTables+2 {
			t.Errorf("the memtables have the logs %v (%v), want a stuck one, %d queued ones and the current one", logs, err, lsm.MemTables)
		}
		crashed := &fakeDisk{t: t, dir: copyDir(t, d.dir)}
		finishes("Close", d, s.Close)

		crashed.setFree(5 * mib)
		finishes("Open", crashed, func() (err error) { s, err = openOn(crashed); return err })
		if mustGet(t, s, scatteredKey(0)).Missing() {
			t.Error("a record is missing after the crash")
		}
		finishes("Close after the crash", crashed, s.Close)
	})
}

// A table's index repeats the first key of each block, which matters if keys are long and values
// are short.
func TestTableWithLongKeysFitsItsEstimate(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "long-keys")
	for _, length := range []int{500, 1400, 2100, 4096, codec.MaxNameBytes} {
		cfg := smallConfig(t.TempDir())
		cfg.Durability = OS
		s := mustOpen(t, cfg)
		db, random := any(s.hooks.DB).(lsm.PatchedDB), rand.NewChaCha8([32]byte{})
		for db.MemTableBytes() < cfg.MemTableBytes*3/4 {
			name := make([]byte, length/2)
			random.Read(name)
			mustPut(t, s, key(fmt.Sprintf("%x", name)), blindWrite("v"))
		}
		memTable := db.MemTableBytes()
		mustClose(t, s)
		if table, err := engine.TableFilesSize(cfg.Dir); err != nil || table > memTable*5/4 {
			t.Errorf("keys of %d bytes: a memtable of %d bytes became a table of %d bytes: %v", length, memTable, table, err)
		}
	}
}

// A full XFS reports a few free blocks, but cannot create a file with them, however small the last table is.
func TestCloseReleasesSpaceToCreateAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 1<<40)
		cfg, released := d.config(), int64(0)
		cfg.ReleaseSpace = func(n int64) error { released += n; d.setFree(d.free() + n); return nil }
		s := d.open(cfg)
		d.setFree(20 << 10)
		mustClose(t, s)
		if released < 256<<10 {
			t.Errorf("Close released %d bytes, too little to create a file on XFS", released)
		}
	})
}
