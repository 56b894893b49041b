package storage

// This file tests those Badger patches (internal/devtools/badgerpatch) whose effect no test of the store shows. Most of the tests count
// allocations, so they must not run in parallel.

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/skl"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/lsm"
)

// skipUnlessPatched skips a test that needs the named patch, if Badger is unpatched.
func skipUnlessPatched(t testing.TB, patch string) {
	t.Helper()
	if !Patched() {
		t.Skipf("this test needs the Badger patch %s; make test runs it with the patches", patch)
	}
}

// measureAllocs returns how many bytes and objects the process allocates during f.
func measureAllocs(f func()) (bytes, objects uint64) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, after.Mallocs - before.Mallocs
}

// bareDB is a Badger database with the store's options, but without a store.
type bareDB struct {
	*badger.DB
	t       testing.TB
	options badger.Options
	version uint64
}

func openBareDB(t testing.TB, cfg Config, change func(*badger.Options)) *bareDB {
	cfg.Durability = OS
	db := &bareDB{t: t, options: optionsFor(cfg.WithDefaults()).WithBaseLevelSize(smallBaseLevel)}
	db.reopen(change)
	t.Cleanup(func() { db.must(db.Close()) })
	return db
}

func (db *bareDB) must(err error) {
	if err != nil {
		db.t.Helper()
		db.t.Fatal(err)
	}
}

// reopen flushes the memtable to a table. change may be nil.
func (db *bareDB) reopen(change func(*badger.Options)) {
	if db.DB != nil {
		db.must(db.Close())
	}
	if change != nil {
		change(&db.options)
	}
	opened, err := badger.OpenManaged(db.options)
	db.must(err)
	db.DB = opened
}

func numberedKey(i int) []byte { return fmt.Appendf(nil, "key-%08d", i) }

// set writes the value to the keys in one commit.
func (db *bareDB) set(value []byte, keys ...[]byte) {
	txn := db.NewTransactionAt(db.version, true)
	for _, k := range keys {
		db.must(txn.Set(k, value))
	}
	db.version++
	db.must(txn.CommitAt(db.version, nil))
}

// fill writes the first n numbered keys.
func (db *bareDB) fill(n, valueBytes int) {
	value := make([]byte, valueBytes)
	for i := range n {
		db.set(value, numberedKey(i))
	}
}

func (db *bareDB) get(k []byte) {
	txn := db.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	_, err := getBare(txn, k)
	db.must(err)
}

func plainTable() table.Options {
	return table.Options{BlockSize: 4 << 10, TableSize: 2 * mib, Compression: options.None}
}

func TestRequestedCompactionDropsDeletedRecords(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	synctest.Test(t, func(t *testing.T) {
		s := openLayoutStore(t, smallConfig(t.TempDir()))
		entries := func() (n uint32) {
			for _, info := range s.hooks.DB.Tables() {
				n += info.KeyCount
			}
			return n
		}
		for i := range 50 {
			s.write(fmt.Sprint(i))
		}
		s.db.FlushMemTable()
		for i := range 50 {
			s.remove(fmt.Sprint(i))
		}
		s.db.FlushMemTable()
		before := entries()
		if s.mustCompact(0, 0); entries() > before-50 {
			t.Errorf("the tables have %d entries after the compaction, and had %d before", entries(), before)
		}
	})
}

func TestVersionKeptForAReaderCountsAsStale(t *testing.T) {
	skipUnlessPatched(t, "stale-versions")
	synctest.Test(t, func(t *testing.T) {
		const valueBytes = 20 << 10
		s := openLayoutStore(t, smallConfig(t.TempDir()))
		mustPut(t, s.Store, key("k"), blindWrite(strings.Repeat("v", valueBytes)))
		at, _ := s.db.Snapshots.Acquire()
		defer s.db.Snapshots.Release(at)
		s.write("k")
		s.db.FlushMemTable()
		s.mustCompact(0, 0)
		if tables := s.hooks.DB.Tables(); len(tables) != 1 || tables[0].StaleDataSize < valueBytes {
			t.Errorf("want one table with at least %d stale bytes, got %+v", valueBytes, tables)
		}
	})
}

func TestTableBuildersAllocateOnDemand(t *testing.T) {
	skipUnlessPatched(t, "builder-pool")
	large := plainTable()
	large.TableSize = 16 * mib
	if bytes, _ := measureAllocs(func() { table.NewTableBuilder(large).Close() }); bytes > mib {
		t.Errorf("an empty builder allocated %d bytes", bytes)
	}
}

// Each part of a compaction writes its own tables. The data fits into one table, so the tables count the parts.
func TestCompactionHasOnePartPerFourCPUs(t *testing.T) {
	skipUnlessPatched(t, "compaction-goroutines")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for cpus, parts := range map[int]int{2: 1, 8: 2} {
		runtime.GOMAXPROCS(cpus)
		synctest.Test(t, func(t *testing.T) {
			db := openBareDB(t, Config{Dir: t.TempDir(), MemTableBytes: 16 * mib}, nil)
			compactInto := func(tableSize int64) int {
				db.fill(100, 1<<10)
				db.reopen(func(o *badger.Options) { compactAll(o); o.BaseTableSize = tableSize })
				await(t, "the compaction", func() bool { return db.Levels()[0].NumTables == 0 })
				return len(db.Tables())
			}
			if tables := compactInto(8 << 10); tables < 10 {
				t.Fatalf("%d tables are too few to be split into parts", tables)
			}
			if tables := compactInto(mib); tables != parts {
				t.Errorf("with %d CPUs the compaction had %d parts, want %d", cpus, tables, parts)
			}
		})
	}
}

// Searching a table allocates an iterator, so the allocations count the tables that were searched.
func TestGetSkipsOlderTables(t *testing.T) {
	skipUnlessPatched(t, "skip-older-tables")
	db, k := openBareDB(t, smallConfig(t.TempDir()), nil), numberedKey(0)
	var allocations []float64
	for range 4 {
		db.set(nil, k)
		db.reopen(nil)
		allocations = append(allocations, testing.AllocsPerRun(100, func() { db.get(k) }))
	}
	if allocations[3] > allocations[0]+2 {
		t.Errorf("allocations of a get with the key in 1 to 4 tables: %v", allocations)
	}
}

func TestMemTableFilterRulesOutOnlyMissingKeys(t *testing.T) {
	skipUnlessPatched(t, "memtable-filter")
	const keys, valueBytes = 10_000, 100
	memTable := skl.NewSkiplist(keys * (valueBytes + 100))
	filter, hasFilter := any(memTable).(interface{ MayContain(key []byte) bool })
	if !hasFilter {
		t.Fatal("the memtable has no filter")
	}

	for i := range keys {
		memTable.Put(y.KeyWithTs(numberedKey(i), 1), y.ValueStruct{Value: make([]byte, valueBytes)})
	}

	needlessSearches := 0
	for i := range keys {
		if found := memTable.Get(y.KeyWithTs(numberedKey(i), 2)); found.Version != 1 {
			t.Fatalf("key %d has the version %d", i, found.Version)
		}
		if filter.MayContain(y.KeyWithTs(numberedKey(keys+i), 2)) {
			needlessSearches++
		}
	}
	if needlessSearches > keys/20 { // The hash has a random seed. The usual share is 1.5%.
		t.Errorf("%d of %d missing keys pass the filter", needlessSearches, keys)
	}
}

func optionsFor(cfg Config) badger.Options {
	o := lsm.Options(cfg.Dir, cfg.MemTableBytes, cfg.Durability == Fsync)
	return o.WithMemTableSize(lsm.JitteredMemTableSize(cfg.MemTableBytes, cfg.Owner))
}

// getBare returns a copy of a value, without the engine.
func getBare(txn *badger.Txn, key []byte) ([]byte, error) {
	item, err := txn.Get(key)
	if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}
