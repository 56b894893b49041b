package storage

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"golang.org/x/sys/unix"
)

// createTable writes a table with the first n numbered keys and values of 1 KiB.
func createTable(t *testing.T, n int) *table.Table {
	builder := table.NewTableBuilder(plainTable())
	defer builder.Close()
	for i := range n {
		builder.Add(y.KeyWithTs(numberedKey(i), 1), y.ValueStruct{Value: make([]byte, 1<<10)}, 0)
	}
	created, err := table.CreateTable(tablePath(t.TempDir(), 1), builder)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = created.DecrRef() })
	return created
}

// On a full disk, a system call returns an error, whereas a write to a mapping raises SIGBUS.
func TestTablesAreWrittenThroughADescriptor(t *testing.T) {
	skipUnlessPatched(t, "table-write")
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	writtenBySystemCalls := func() (written int64) {
		var read int64
		counters, _ := os.ReadFile("/proc/thread-self/io")
		if _, err := fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d", &read, &written); err != nil {
			t.Skip("the kernel does not count a thread's writes: ", err)
		}
		return written
	}
	before := writtenBySystemCalls()
	size := createTable(t, 100).Size()
	if written := writtenBySystemCalls() - before; written < size {
		t.Errorf("system calls wrote %d of the table's %d bytes", written, size)
	}
}

// BenchmarkPatches has the workloads on which docs/design/badger-patches.md measures the speedups. Values have 1 KiB.
func BenchmarkPatches(b *testing.B) {
	const keys, valueBytes = 10_000, 1 << 10
	random := rand.New(rand.NewPCG(1, 2))
	randomKey := func() []byte { return numberedKey(random.IntN(keys)) }
	// run times op on a database that has every key in the given number of tables.
	run := func(name string, tables int, op func(*bareDB)) {
		b.Run(name, func(b *testing.B) {
			db := openBareDB(b, Config{Dir: b.TempDir()}, nil)
			for range tables {
				db.fill(keys, valueBytes)
				db.reopen(nil)
			}
			b.ReportAllocs()
			cpu := cpuTime(b)
			for b.Loop() {
				op(db)
			}
			b.ReportMetric(float64(cpuTime(b)-cpu)/float64(b.N), "cpu-ns/op")
		})
	}
	evictAll := func(db *bareDB) {
		for _, info := range db.Tables() {
			path := tablePath(db.options.Dir, info.ID)
			evict(db.t, path)
			adviseMappings(db.t, path, unix.MADV_RANDOM) // as the store does
		}
	}
	run("skip-older-tables", 4, func(db *bareDB) { db.get(randomKey()) })
	run("scan-read-ahead", 1, func(db *bareDB) {
		evictAll(db)
		txn := db.NewTransactionAt(math.MaxUint64, false)
		defer txn.Discard()
		entries := txn.NewIterator(badger.IteratorOptions{})
		defer entries.Close()
		for entries.Rewind(); entries.Valid(); {
			entries.Next()
		}
	})
	b.Run("narrow-iterator", benchmarkListSeeks)
	b.Run("memtable-filter", benchmarkMissingKeys)
}

// benchmarkMissingKeys looks for keys that fall between the 20,000 keys of a memtable.
func benchmarkMissingKeys(b *testing.B) {
	const keys = 20_000
	db := openBareDB(b, Config{Dir: b.TempDir(), Durability: OS}, nil)
	db.fill(keys, 100)
	txn := db.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()

	random := rand.New(rand.NewPCG(1, 2))
	cpu := cpuTime(b)
	for b.Loop() {
		if _, err := txn.Get(append(numberedKey(random.IntN(keys)), 0)); !errors.Is(err, badger.ErrKeyNotFound) {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(cpuTime(b)-cpu)/float64(b.N), "cpu-ns/op")
}

// benchmarkListSeeks seeks once in every partition of a store with four tables, as a short list does.
func benchmarkListSeeks(b *testing.B) {
	const tables, partitions = 4, 256
	cfg := Config{Dir: b.TempDir(), Durability: OS}

	for table := range tables {
		s := mustOpen(b, cfg)
		for p := range uint16(partitions) {
			mustPut(b, s, Key{Partition: p, Name: fmt.Sprint(table)}, blindWrite(repeated(1<<10, "v")))
		}
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
	}

	seekAll := func(names *Cursor) error {
		for p := range uint16(partitions) {
			if !names.Seek(p, "") {
				b.Errorf("partition %d is empty", p)
			}
		}
		return names.Err()
	}

	s := mustOpen(b, cfg)
	cpu := cpuTime(b)
	for b.Loop() {
		if err := s.Range("", seekAll); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(cpuTime(b)-cpu)/float64(b.N), "cpu-ns/op")
}
