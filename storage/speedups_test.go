package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/lsm"
)

// The patched Badger skips tables in gets. Every open snapshot
// must still see its original values.
func TestSnapshotsOutliveFlushesAndCompactions(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openLayoutStore(t, quickConfig(t.TempDir()))
		type view struct {
			at     uint64
			values [8]string
		}
		var now view
		var open []view
		defer func() { // Close waits for them, also after a failure
			for _, v := range open {
				s.db.Snapshots.Release(v.at)
			}
		}()
		check := func(step int, v view) {
			txn := s.db.At(v.at)
			for i, want := range v.values {
				if st := s.readRecord(txn, key(fmt.Sprint(i)), readAll); st.err != nil || values(st.record.Object) != want {
					t.Fatalf("step %d: key %d has %q at %d, want %q: %v", step, i, values(st.record.Object), v.at, want, st.err)
				}
			}
		}
		random := rand.New(rand.NewPCG(1, 2))
		for step := range 600 {
			switch i, dice := random.IntN(len(now.values)), random.IntN(40); {
			case dice < 4 && now.values[i] != "":
				s.remove(fmt.Sprint(i))
				now.values[i] = ""
			case dice == 4, dice == 5:
				now.at, _ = s.db.Snapshots.Acquire()
				open = append(open, now)
			case dice >= 6 && dice <= 8 && len(open) > 0:
				s.db.Snapshots.Release(open[0].at)
				open = open[1:]
			case dice == 9, dice == 10:
				s.db.FlushMemTable()
			case dice == 11 && s.hooks.DB.Levels()[0].NumTables > 1:
				s.mustCompact(0, 0)
			default:
				k := key(fmt.Sprint(i))
				w := blindWrite(fmt.Sprint("v", step))
				w.Context = mustGet(t, s.Store, k).Clock
				now.values[i] = values(mustPut(t, s.Store, k, w))
			}
			_, now.at = s.db.Snapshots.TimestampRange()
			for _, v := range append(slices.Clone(open), now) {
				check(step, v)
			}
		}
	})
}

// Even when level 0 is full, at most one read in ten searches a table because of a false positive.
func TestBloomFiltersHaveFewFalsePositives(t *testing.T) {
	longtest.Heavy(t)
	const keys, others = 8000, 100_000
	errs := func(o badger.Options) (n int) {
		hash := func(i int) uint32 {
			return y.Hash(codec.RecordKey(Key{Partition: uint16(i % 256), Name: fmt.Sprint("key-", i)}))
		}
		var hashes []uint32
		for i := range keys {
			hashes = append(hashes, hash(i))
		}
		filter := y.NewFilter(hashes, y.BloomBitsPerKey(keys, o.BloomFalsePositive))
		for i := range others {
			if filter.MayContain(hash(keys + i)) {
				n++
			}
		}
		return n
	}
	ours := errs(optionsFor(smallConfig("").WithDefaults()))
	t.Logf("wrong for %d of %d keys; with Badger's default for %d", ours, others, errs(badger.DefaultOptions("")))
	if ours*lsm.Level0Stall > others/10 {
		t.Error("the filters are too small")
	}
}
