package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/ristretto/v2/z"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
)

// storeWithTwoVersions returns a closed store. Its table 1 has an old version of each key, and table 2 a new one.
func storeWithTwoVersions(t *testing.T) (cfg Config, keys []Key) {
	for i := range uint16(40) {
		keys = append(keys, Key{Partition: i + 1, Name: "k"})
	}
	cfg = smallConfig(t.TempDir())
	cfg.Durability = OS // Skipping syncs makes the test faster.
	for _, version := range []string{"old", "new"} {
		s := mustOpen(t, cfg)
		for _, k := range keys {
			w := blindWrite(version + strings.Repeat(".", 1000))
			w.TakeLocal = true
			mustPut(t, s, k, w)
		}
		mustClose(t, s)
	}
	return cfg, keys
}

// Badger verifies a table's index when it opens the table, but keeps reading the index from disk
// afterwards. If a corrupt index silently hid a record, a put would find an older version and reuse
// the hidden version's dot. A compaction would drop the record, and nothing would repair it.
func TestCorruptIndexHidesNoRecordSilently(t *testing.T) {
	longtest.LeaveToCheck(t, "it flips every bit of an index, and TestFlippedBitIsNoticed flips a sample")
	skipUnlessPatched(t, "corrupt-index")
	flipEachBitOfAnIndex(t)
}

func TestGuardLetsNoCorruptIndexHideARecord(t *testing.T) {
	skipIfPatched(t)
	flipEachBitOfAnIndex(t)
}

func flipEachBitOfAnIndex(t *testing.T) {
	longtest.Heavy(t)
	cfg, keys := storeWithTwoVersions(t)
	var doubted []uint16
	var reportedAll bool
	observerOf(&cfg).Reverted = func(partitions []uint16, all bool) {
		doubted, reportedAll = append(doubted, partitions...), reportedAll || all
	}
	s := mustOpen(t, cfg)
	path := tablePath(cfg.Dir, 2)
	begin, end := indexOf(t, path)
	index := mapIndex(t, path)

	outcomes := map[string]int{}
	for bit := 8 * begin; bit < 8*end; bit++ {
		flipInPlace(t, path, bit/8, 1<<(bit%8))
		for how, read := range map[string]func(engine.Snapshot, []Key) []storedRecord{"gets": getEach, "a walk": walkAll} {
			if !Patched() && endsUnpatchedProcess(index) {
				outcomes["fatal"]++
				continue
			}
			doubted, reportedAll, s.corruptBlocks.errors = nil, false, nil
			txn := s.db.At(math.MaxUint64)
			for i, st := range read(txn, keys) {
				switch got := values(st.record.Object); {
				case strings.HasPrefix(got, "new"):
					outcomes["found"]++
				case st.err != nil, reportedAll, slices.Contains(doubted, keys[i].Partition):
					outcomes["reported"]++
				default:
					if outcomes["hidden"]++; outcomes["hidden"] < 5 {
						t.Errorf("with bit %d of the index flipped, record %d is %.3q by %s", bit-8*begin, i, got, how)
					}
				}
			}
		}
		flipInPlace(t, path, bit/8, 1<<(bit%8))
	}
	if t.Log(outcomes); outcomes["found"] < outcomes["reported"] || outcomes["reported"] == 0 {
		t.Error("most damage should cost no record, and some should be reported")
	}
}

// To list its tables, an unpatched Badger follows the offset that this test corrupts.
func TestGuardKeepsAnIdleStoreWithACorruptIndexRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := storeWithTwoVersions(t)
		s := mustOpen(t, cfg)
		defer mustClose(t, s)
		time.Sleep(3 * engine.MonitorInterval)

		path := tablePath(cfg.Dir, 2)
		begin, _ := indexOf(t, path)
		vtableOffset := begin + int(mapIndex(t, path).Table().Pos)
		flipInPlace(t, path, vtableOffset+3, 1<<6)
		defer flipInPlace(t, path, vtableOffset+3, 1<<6)

		time.Sleep(3 * engine.MonitorInterval)
		corrupt, _, err := s.db.Verify(t.Context(), 0, 1, false, func(int) error { return nil })
		if corrupt != 1 || err != nil {
			t.Errorf("the scrub has found %d corrupt tables, and its error is %v", corrupt, err)
		}
	})
}

// indexOf returns the offsets of a table's index. The index is followed by its length, a checksum
// and the checksum's length.
func indexOf(t *testing.T, path string) (begin, end int) {
	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	end = len(table) - 8 - int(binary.BigEndian.Uint32(table[len(table)-4:]))
	return end - int(binary.BigEndian.Uint32(table[end:])), end
}

// mapIndex returns a view of a table's index that shows later changes of the file, as Badger's view does.
func mapIndex(t *testing.T, path string) *fb.TableIndex {
	file, err := z.OpenMmapFile(path, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(z.Munmap(file.Data), file.Fd.Close()); err != nil {
			t.Error(err)
		}
	})

	begin, end := indexOf(t, path)
	return fb.GetRootAsTableIndex(file.Data[begin:end], 0)
}

// endsUnpatchedProcess reports whether an index seems to have no blocks, which fails an assertion in Badger.
func endsUnpatchedProcess(index *fb.TableIndex) bool {
	defer func() { _ = recover() }() // Badger has the same panic, from which the store recovers.
	return !index.Offsets(new(fb.BlockOffset), 0)
}

// The records are intact, so every build must return them, although table 1 has older versions of some.
func TestGuardReadsPastACorruptFilter(t *testing.T) {
	cfg, keys := storeWithTwoVersions(t)
	var told corruptionReports
	told.observe(&cfg)
	s := openPlainLayout(t, cfg, nil)
	mustDrop(t, s.Store, keys[0], objectDigest(mustGet(t, s.Store, keys[0])), true)

	for _, id := range []uint64{2, 1} {
		clearFilter(t, tablePath(cfg.Dir, id))
		s.cache.clear()

		for _, k := range keys[1:] {
			if got := values(mustGet(t, s.Store, k)); !strings.HasPrefix(got, "new") {
				t.Fatalf("without the filter of table %d, partition %d has %.3q", id, k.Partition, got)
			}
		}
		if !mustGet(t, s.Store, keys[0]).Missing() {
			t.Error("the dropped record is back")
		}
	}
	if told.has(keys[1].Partition) {
		t.Error("the store has reported a loss")
	}
}

// clearFilter clears all bits of a table's bloom filter.
func clearFilter(t *testing.T, path string) {
	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	filter := mapIndex(t, path).BloomFilterBytes()
	start := bytes.LastIndex(table, filter)

	for i := range len(filter) - 1 { // The last byte is the number of probes.
		flipInPlace(t, path, start+i, filter[i])
	}
}

func getEach(txn engine.Snapshot, keys []Key) (found []storedRecord) {
	for _, k := range keys {
		found = append(found, new(Store).readRecord(txn, k, readAll))
	}
	return found
}

// walkAll reads the records as a compaction does. A panic counts as reported corruption, because it
// would crash the process before anything is dropped.
func walkAll(txn engine.Snapshot, keys []Key) (found []storedRecord) {
	found = make([]storedRecord, len(keys))
	defer func() {
		if recover() != nil {
			found = slices.Repeat([]storedRecord{{err: ErrCorrupt}}, len(keys))
		}
	}()
	it, err := txn.NewIterator(nil)
	if err != nil {
		return slices.Repeat([]storedRecord{{err: err}}, len(keys))
	}
	defer it.Close()
	for it.Seek(nil); it.Valid(); it.Next() {
		if i := slices.IndexFunc(keys, func(k Key) bool { return bytes.Equal(codec.RecordKey(k), it.Item().Key()) }); i >= 0 {
			found[i] = new(Store).readItem(txn, keys[i], it.Item(), readAll)
		}
	}
	return found
}
