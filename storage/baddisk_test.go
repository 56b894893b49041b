package storage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/salvage"
)

// twoTablesFirstCorrupt creates two single-block tables in the last level, with the records "a" and
// "m", and applies damage to the first table.
func twoTablesFirstCorrupt(t *testing.T, damage func(table []byte)) Config {
	cfg := smallConfig(t.TempDir())
	source := openLayoutStore(t, smallConfig(t.TempDir()))
	db := openBareDB(t, cfg, nil) // The store's own tables all start with the anchor, and would overlap.
	for _, name := range []string{"a", "m"} {
		source.write(name)
		k := codec.RecordKey(key(name))
		db.set(rawValue(t, source.Store, k), k)
		db.reopen(nil)
	}
	db.must(db.Close())
	db.must(os.WriteFile(filepath.Join(cfg.Dir, badger.ManifestFilename), salvage.NewManifest(map[uint64]uint8{1: 6, 2: 6}), 0o600))
	path := tablePath(cfg.Dir, 1)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	damage(data)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestUnreadableTableDoesNotAffectOthers(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	synctest.Test(t, func(t *testing.T) {
		s := openLayoutStore(t, twoTablesFirstCorrupt(t, func(table []byte) { clear(table[:32]) }))
		s.write("zz")
		s.db.FlushMemTable()
		s.mustCompact(0, 0)
		s.expect("m", true)
	})
}

// Badger's first Open fails and leaks a goroutine, so this test cannot use synctest.
func TestCorruptLastKeyDoesNotAffectOtherTables(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	s := openLayoutStore(t, twoTablesFirstCorrupt(t, func(table []byte) {
		table[bytes.Index(table, codec.RecordKeyspace.AppendKey(nil, key("a")))+1] ^= 1
	}))
	s.write("zz")
	mustCompact(t, s.Store, 0)
	s.expect("m", true)
	s.expect("zz", true)
}

func TestReadersWaitForCorruptBlockReport(t *testing.T) {
	var reported atomic.Bool
	cfg := smallConfig(t.TempDir())
	observerOf(&cfg).Reverted = func([]uint16, bool) {
		time.Sleep(50 * time.Millisecond) // real time, because synctest does not treat waiting for a mutex as blocked
		reported.Store(true)
	}
	s := mustOpen(t, cfg)
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			if s.reportCorruptBlock(engine.BlockID{Table: 1, Block: 1}, nil, nil, ErrCorrupt); !reported.Load() {
				t.Error("a reader goes on before the report")
			}
		})
	}
	readers.Wait()
}

func TestVerifyReturnsWhenCommitHangs(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	synctest.Test(t, func(t *testing.T) {
		var hangs, ended atomic.Bool
		cfg, h, disk := smallConfig(t.TempDir()), defaultHooks(), make(chan struct{})
		h.Commit = func(txn *badger.Txn, at uint64) error {
			if hangs.Load() {
				<-disk
			}
			return txn.CommitAt(at, nil)
		}
		s := mustOpenHooked(t, cfg, h)
		hangs.Store(true)
		var verify sync.WaitGroup
		verify.Go(func() {
			_, _, err := s.Verify(t.Context(), Verify{Parts: 1, Wait: func(int) error { return nil }})
			ended.Store(errors.Is(err, ErrFenced))
		})
		if time.Sleep(2 * s.cfg.CommitTimeout); !ended.Load() {
			t.Error("Verify has not ended with read-only mode")
		}
		close(disk)
		verify.Wait()
	})
}
