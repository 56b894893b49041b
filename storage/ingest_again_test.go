package storage

import (
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
)

// In these tests, a node gets back a partition that it has handed over.

const (
	ownedKeys       = 160
	ownedValueBytes = 10_000 // A partition is then larger than a memtable, which is enough for a reclaim round.
	untilReclaimed  = 2 * time.Minute
)

// formerOwner has three partitions in the last level, and hands over the one in the middle.
type formerOwner struct {
	*Store
	t      *testing.T
	copies []Copy
}

func newFormerOwner(t *testing.T, h hooks) formerOwner {
	cfg := ingestConfig(t.TempDir())
	cfg.MinIngestBytes = 0 // the default

	o := formerOwner{Store: mustOpenHooked(t, cfg, h), t: t}
	o.copies = numberedCopies(0, ownedKeys-1, repeated(ownedValueBytes, "n"))
	for offset := range uint16(3) {
		for _, c := range o.copies {
			k := Key{Partition: copiedPartition - 1 + offset, Name: c.Name}
			mustPut(t, o.Store, k, blindWrite(repeated(ownedValueBytes, "o")))
		}
	}
	compactEverything(t, o.Store)
	return o
}

// dropPartition also makes another commit, so that the markers can become older than a copy.
func (o formerOwner) dropPartition() {
	for _, c := range o.copies {
		dropIfPresent(o.t, o.Store, key(c.Name))
	}
	mustPut(o.t, o.Store, Key{Partition: copiedPartition + 1, Name: "later"}, blindWrite("v"))
}

// ingest returns the size of the new tables in the last level.
func (o formerOwner) ingest(copies []Copy) (written int64) {
	before := tableIDs(o.t, o.cfg.Dir)
	mustIngest(o.t, o.Store, copies)

	for _, table := range o.hooks.DB.Tables() {
		if table.Level == lastLevel && !slices.Contains(before, table.ID) {
			written += int64(table.OnDiskSize)
		}
	}
	return written
}

// awaitRounds returns the number of reclaim rounds that the idle store runs.
func (o formerOwner) awaitRounds() int64 {
	before := o.db.Reclaims.Load()
	time.Sleep(untilReclaimed)
	return o.db.Reclaims.Load() - before
}

// expectOnly checks that the partition has only the given leading copies, and that its neighbours are intact.
func (o formerOwner) expectOnly(ingested []Copy) {
	o.t.Helper()
	o.cache.clear()
	expectCopies(o.t, o.Store, ingested)

	for i, c := range o.copies {
		if i >= len(ingested) && !mustGet(o.t, o.Store, key(c.Name)).Missing() {
			o.t.Fatalf("the dropped record %s is back", c.Name)
		}
		for _, partition := range []uint16{copiedPartition - 1, copiedPartition + 1} {
			mustHaveValue(o.t, o.Store, Key{Partition: partition, Name: c.Name}, repeated(ownedValueBytes, "o"))
		}
	}
}

// expectNoGarbage checks that the tables hold little more than the neighbours and the ingested copies.
func (o formerOwner) expectNoGarbage(ingested []Copy) {
	o.t.Helper()
	live := int64(2*ownedKeys+len(ingested)) * ownedValueBytes
	if stored := o.db.TableBytes.Load(); stored > live*11/10 {
		o.t.Errorf("the tables have %d bytes for %d bytes of values", stored, live)
	}
}

func TestIngestRewritesNoOtherPartition(t *testing.T) {
	for name, isReclaimed := range map[string]bool{"before the reclaim round": false, "after it": true} {
		t.Run(name, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				o := newFormerOwner(t, defaultHooks())
				o.dropPartition()
				o.db.FlushMemTable()
				if isReclaimed {
					compactEverything(t, o.Store)
				}

				if written := o.ingest(o.copies); written > ownedKeys*ownedValueBytes*11/10 {
					t.Errorf("the ingestion wrote %d bytes for %d bytes of values", written, ownedKeys*ownedValueBytes)
				}
				o.expectOnly(o.copies)
			})
		})
	}
}

func TestOnlyLargePartitionsOfTheLastLevelGetTablesOfTheirOwn(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		cfg := ingestConfig(t.TempDir())
		cfg.MinIngestBytes = 25_000
		h := defaultHooks()
		h.Options = func(o *badger.Options) { o.BaseLevelSize = 100_000 }
		s := mustOpenHooked(t, cfg, h)

		writePartitions := func() {
			for partition := range uint16(12) {
				mustPut(t, s, Key{Partition: partition, Name: "k"}, blindWrite(repeated(10_000, "v")))
			}
		}
		writePartitions()
		compactEverything(t, s)

		writePartitions()
		s.db.FlushMemTable()
		s.db.RunCompaction(t.Context(), 0, 0)

		levels := s.hooks.DB.Levels()
		if upper, last := levels[lastLevel-1].NumTables, levels[lastLevel].NumTables; upper != 1 || last != 4 {
			t.Errorf("the last two levels have %d and %d tables, want 1 and 4", upper, last)
		}
	})
}

func TestIngestFlushesTheMarkersOfAnEarlierOwnership(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		o := newFormerOwner(t, defaultHooks())
		o.dropPartition()
		first, second := o.copies[:ownedKeys/2], o.copies[ownedKeys/2:]

		mustIngest(t, o.Store, first, namesOf(first)...)
		mustMerge(t, o.Store, key(first[0].Name), first[0].Object)
		synctest.Wait()

		o.ingest(second)
		mustPut(t, o.Store, key("unflushed"), blindWrite("v"))
		synctest.Wait()

		if tables := o.hooks.DB.Levels()[0].NumTables; tables != 1 {
			t.Errorf("the store has flushed %d times, want once", tables)
		}
	})
}

// A round follows exactly if the ingestion has left enough dropped records on the disk.
func TestReclaimRoundAfterAnIngestion(t *testing.T) {
	for name, c := range map[string]struct {
		keys       int
		hasReader  bool // an older reader makes the ingestion keep the dropped records
		wantRounds int64
	}{
		"all keys return":  {keys: ownedKeys},
		"few keys return":  {keys: ownedKeys / 8, wantRounds: 1},
		"reader is active": {keys: ownedKeys, hasReader: true, wantRounds: 1},
	} {
		t.Run(name, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				o := newFormerOwner(t, defaultHooks())
				release := func() {}
				if c.hasReader {
					release = o.holdSnapshot()
				}
				o.dropPartition()
				o.db.FlushMemTable()

				o.ingest(o.copies[:c.keys])
				release()

				if rounds := o.awaitRounds(); rounds != c.wantRounds {
					t.Errorf("%d reclaim rounds, want %d", rounds, c.wantRounds)
				}
				o.expectNoGarbage(o.copies[:c.keys])
				o.expectOnly(o.copies[:c.keys])
			})
		})
	}
}

func (o formerOwner) holdSnapshot() (release func()) {
	at, err := o.db.Snapshots.Acquire()
	if err != nil {
		o.t.Fatal(err)
	}
	return func() { o.db.Snapshots.Release(at) }
}

func TestReclaimRoundWaitsWhileIngestionsFreeSpace(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		o := newFormerOwner(t, defaultHooks())
		o.dropPartition()
		o.db.FlushMemTable()
		before := o.db.Reclaims.Load()

		for part := range slices.Chunk(o.copies, ownedKeys/10) {
			o.ingest(part)
			time.Sleep(8 * time.Second)
		}
		time.Sleep(untilReclaimed)

		if rounds := o.db.Reclaims.Load() - before; rounds != 0 {
			t.Errorf("%d reclaim rounds, want none", rounds)
		}
		o.expectNoGarbage(o.copies)
	})
}

// Counters below 0 would delay the reclaiming of later deletes.
func TestFreedBytesAreSubtractedOnce(t *testing.T) {
	for name, isDuringRound := range map[string]bool{"during a round": true, "with lost counters": false} {
		t.Run(name, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				o := newFormerOwner(t, defaultHooks())
				o.dropPartition()
				o.db.FlushMemTable()

				if isDuringRound {
					// The round waits for this reader, whose snapshot is older than the next commit.
					release := o.holdSnapshot()
					mustPut(t, o.Store, key("other"), blindWrite("v"))
					var round sync.WaitGroup
					round.Go(o.db.ReclaimSpace)
					synctest.Wait()

					o.ingest(o.copies)
					release()
					round.Wait()
				} else {
					o.db.DeletedBytes.Store(0)
					o.db.ObsoleteBytes.Store(0)
					o.ingest(o.copies)
				}

				if deleted, obsolete := o.db.DeletedBytes.Load(), o.db.ObsoleteBytes.Load(); deleted != 0 || obsolete != 0 {
					t.Errorf("the store counts %d deleted and %d obsolete bytes", deleted, obsolete)
				}
			})
		})
	}
}

// The process is killed at each table, change of the MANIFEST and commit, first of an ingestion and
// then of the reclaim round that follows it.
func TestKillWhileAPartitionReturns(t *testing.T) {
	longtest.Heavy(t)
	ingestTest(t, func(t *testing.T) {
		var (
			mu       sync.Mutex
			dir      string // set while the test takes copies
			killedAt []string
		)
		kill := func() {
			mu.Lock()
			defer mu.Unlock()
			if dir != "" {
				killedAt = append(killedAt, copyDir(t, dir))
			}
		}
		copyFrom := func(from string) (taken int) {
			mu.Lock()
			defer mu.Unlock()
			dir = from
			return len(killedAt)
		}

		h := defaultHooks()
		commit := h.Commit
		h.Commit = func(txn *badger.Txn, at uint64) error { kill(); return commit(txn, at) }
		h.Options = onTableWrite(func(*os.File) error { kill(); return nil })
		syncFile := syncManifest
		t.Cleanup(func() { syncManifest = syncFile })
		syncManifest = func(f *os.File) error { kill(); return syncFile(f) }

		o := newFormerOwner(t, h)
		o.dropPartition()
		o.db.FlushMemTable()
		returned := o.copies[:ownedKeys/8]

		copyFrom(o.cfg.Dir)
		o.ingest(returned)
		duringIngestion := copyFrom(o.cfg.Dir)
		compactEverything(t, o.Store)
		copyFrom("")

		for i, killed := range killedAt {
			cfg := ingestConfig(killed)
			observerOf(&cfg).StoreCorrupt = func(string) { t.Error("the start reports a loss") }
			restarted := formerOwner{Store: mustOpen(t, cfg), t: t, copies: o.copies}

			want := returned
			if i < duringIngestion && mustGet(t, restarted.Store, key(returned[0].Name)).Missing() {
				want = nil
			}
			restarted.expectOnly(want)

			restarted.awaitRounds()
			restarted.expectNoGarbage(want)
			restarted.expectOnly(want)
			mustClose(t, restarted.Store)
		}
		t.Attr("kills", strconv.Itoa(len(killedAt)))
	})
}
