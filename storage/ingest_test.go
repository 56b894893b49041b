package storage

import (
	"errors"
	"math"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/lsm"
	"cartwheel/vclock"
)

// ingestTest runs a test of ingestions in a synctest bubble.
func ingestTest(t *testing.T, test func(*testing.T)) {
	t.Helper()
	skipUnlessPatched(t, "ingest")
	synctest.Test(t, test)
}

// openFlushed opens a store that has a table in level 0, so that an ingestion needs no flush.
func openFlushed(t *testing.T, cfg Config, h hooks) *Store {
	t.Helper()
	s := mustOpenHooked(t, cfg, h)
	if !s.db.FlushMemTable() {
		t.Fatal("no flush: ", s.Fenced())
	}
	return s
}

func TestIngestWritesRecordsOnce(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		cfg := ingestConfig(t.TempDir())
		s := mustOpen(t, cfg)
		copies := numberedCopies(0, 199, repeated(1000, "v"))
		mustIngest(t, s, copies)

		levels := s.hooks.DB.Levels()
		logged := levels[0].Size + any(s.hooks.DB).(lsm.PatchedDB).MemTableBytes()
		if stored := levels[lastLevel].Size; stored < 200_000 || stored > 250_000 || logged > 10_000 {
			t.Errorf("the last level has %d bytes, and %d bytes went through the log", stored, logged)
		}
		if st := s.Stats(); st.Ingested != 200 || st.Merges != 200 {
			t.Errorf("the store counts %d ingested records and %d merges", st.Ingested, st.Merges)
		}

		expectNothingHeld(t, s)
		expectCopies(t, s, copies)
		expectCopies(t, restart(t, s, cfg), copies)
	})
}

func TestGuardedBuildReturnsAllCopies(t *testing.T) {
	skipIfPatched(t)
	s := mustOpen(t, ingestConfig(t.TempDir()))
	copies := numberedCopies(0, 9, "v")

	mustIngest(t, s, copies, namesOf(copies)...)
	if s.CanIngest() || !mustGet(t, s, key(copyName(0))).Missing() {
		t.Error("a store without the patches offers to ingest, or has ingested")
	}
}

func TestIngestReturnsCopiesThatNeedAMerge(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		cfg := ingestConfig(t.TempDir())
		cfg.Run = 5
		cfg.MinBlobBytes = 10_000
		cfg.MinIngestBytes = 1000
		s := mustOpen(t, cfg)
		mustPut(t, s, key("present"), blindWrite("local"))

		ordinary := writtenBy(99, repeated(1000, "v"))
		conflict := mergedObject(ordinary, writtenBy(99, "the same dot"))
		mustIngest(t, s, []Copy{
			{Name: "", Object: ordinary},
			{Name: "blob", Object: writtenBy(99, largeValue(""))},
			{Name: "conflict", Object: conflict},
			{Name: "missing"},
			{Name: "ordinary", Object: ordinary},
			{Name: "present", Object: ordinary},
			{Name: "register", Object: proposal(ballot(1, 1), "v")},
		}, "", "blob", "conflict", "missing", "present", "register")

		mustIngest(t, s, []Copy{{Name: "too few", Object: writtenBy(99, "v")}}, "too few")

		// This store has not allocated that actor, so a merge has to report a rollback.
		future := vclock.ContinueActors(vclock.Actor{Run: cfg.Run, Epoch: 100})
		proof := vclock.Record{}.Put(blindWrite(repeated(1000, "v")), future).Object
		mustIngest(t, s, []Copy{{Name: "rollback", Object: proof}}, "rollback")

		cfg.Run = 6
		cfg.MinBlobBytes = 0
		s = restart(t, s, cfg)
		chunked := writtenBy(99, repeated(s.db.Limits.Inline, "v"))
		mustIngest(t, s, []Copy{{Name: "chunked", Object: chunked}}, "chunked")

		tooLong := repeated(codec.MaxNameBytes+1, "n")
		mustIngest(t, s, []Copy{{Name: tooLong, Object: ordinary}}, tooLong)

		if _, err := s.Ingest(t.Context(), copiedPartition, []Copy{{Name: "a"}, {Name: "a"}}); err == nil {
			t.Error("Ingest accepts a name twice")
		}
	})
}

// A delete marker would hide a record whose version is not higher than the marker's.
func TestIngestAfterAnEarlierOwnership(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := mustOpen(t, ingestConfig(t.TempDir()))
		copies := numberedCopies(0, 2, "copy")
		for _, c := range copies {
			mustPut(t, s, key(c.Name), blindWrite("old"))
		}
		compactEverything(t, s)

		dropIfPresent(t, s, key(copyName(0)))
		dropIfPresent(t, s, key(copyName(1))) // This marker gets the highest flushed version.
		s.db.FlushMemTable()
		dropIfPresent(t, s, key(copyName(2)))

		mustIngest(t, s, copies, copyName(1), copyName(2))
		expectNothingHeld(t, s)
		expectCopies(t, s, copies[:1])
		compactEverything(t, s)
		expectCopies(t, s, copies[:1])
	})
}

// A start deletes the logs that have no commit above the highest version in the tables.
func TestCrashAfterAnInstallationKeepsTheLog(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		f := newPipelineDriver(t, ingestConfig(t.TempDir()))
		f.s.db.FlushMemTable()
		mustPut(t, f.s, key("unflushed"), blindWrite("v"))
		copies := numberedCopies(0, 9, "v")

		lastCommit := setBreakpoint(f.before)
		f.inFlight.Go(func() { mustIngest(t, f.s, copies) })
		<-lastCommit.reached
		killed := copyDir(t, f.s.cfg.Dir)
		lastCommit.resume <- nil
		f.inFlight.Wait()

		s := mustOpen(t, ingestConfig(killed))
		expectCopies(t, s, copies)
		mustHaveValue(t, s, key("unflushed"), "v")
	})
}

// Until the table is installed, only the ingestion's snapshot makes a compaction keep the marker.
func TestRecordThatIsDroppedDuringAnIngestionStaysDropped(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		h := defaultHooks()
		h.Options = func(o *badger.Options) { o.BaseLevelSize = 10_000 }
		s := newLayoutStore(t, mustOpenHooked(t, ingestConfig(t.TempDir()), h))

		// With this table, level 0 is compacted into the level above, and overlaps nothing below.
		mustIngest(t, s.Store, []Copy{{Name: "z", Object: writtenBy(99, repeated(20_000, "v"))}})

		// The first sync follows the table's write, and the second one starts its installation.
		var synced trigger
		defer fsync.Observe(synced.fireOutsideFlush)()
		var hasCompacted bool
		synced.set(func() {
			s.write(copyName(0))
			s.remove(copyName(0))
			s.db.FlushMemTable()
			synced.set(func() { hasCompacted = s.db.RunCompaction(t.Context(), 0, 0) })
		})
		mustIngest(t, s.Store, numberedCopies(0, 1, "v"), copyName(0))

		if !hasCompacted {
			t.Error("no compaction")
		}
		s.expect(copyName(0), false)
	})
}

// The entries on both sides of the copies get tables of their own.
func TestIngestLeavesAGapForTheNextCopies(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := mustOpenHooked(t, ingestConfig(t.TempDir()), withWideTables(defaultHooks()))
		mustPut(t, s, Key{Partition: copiedPartition + 1, Name: "k"}, blindWrite("v"))
		compactEverything(t, s)

		mustIngest(t, s, numberedCopies(0, 9, "v"))
		before := tableIDs(t, s.cfg.Dir)
		mustIngest(t, s, numberedCopies(10, 19, "v"))

		if after := tableIDs(t, s.cfg.Dir); len(after) != 4 || !slices.Equal(after[:3], before) {
			t.Errorf("the second ingestion has changed the tables from %v to %v", before, after)
		}
	})
}

// A write must neither be in flight when the table is installed, nor read its record before that.
func TestIngestHasABatchOfItsOwn(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		f := newPipelineDriver(t, ingestConfig(t.TempDir()))
		f.s.db.FlushMemTable()
		copies := numberedCopies(0, 1, "copy")

		earlier := setBreakpoint(f.before)
		f.put("earlier", key(copyName(0)), blindWrite("earlier"))
		<-earlier.reached
		f.inFlight.Go(func() { mustIngest(t, f.s, copies, copyName(0)) })
		synctest.Wait()
		f.putAsync("later", key(copyName(1)))
		synctest.Wait()

		earlier.resume <- nil
		f.inFlight.Wait()
		f.expectEvents("changed k0000", "durable", "earlier", "changed k0001", "durable",
			"minted", "changed k0001", "durable", "later")
		mustHaveValue(t, f.s, key(copyName(1)), "copy,sent")
	})
}

// The staged write has found its key missing, so it would overwrite an ingested record.
func TestIngestWaitsForAStagedRecord(t *testing.T) {
	skipUnlessPatched(t, "ingest")
	withBlockedFiles(t, func(t *testing.T, f *blockedFiles) {
		f.s.cfg.MinIngestBytes = 1
		f.s.db.FlushMemTable()
		copies := numberedCopies(0, 1, "copy")

		f.stage(copyName(0))
		f.inFlight.Go(func() { mustIngest(t, f.s, copies, copyName(0)) })
		f.expect()

		f.release(nil)
		f.inFlight.Wait()
		expectCopies(t, f.s, copies[1:])
	})
}

func TestIngestReturnsTheCopiesOfARangeThatStaysReserved(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := openFlushed(t, ingestConfig(t.TempDir()), defaultHooks())
		copies := numberedCopies(0, 9, "v")
		s.cfg.BeforeInstall = func() { mustIngest(t, s, copies[:2], namesOf(copies[:2])...) }

		mustIngest(t, s, copies)
		expectCopies(t, s, copies)
		expectNothingHeld(t, s)
	})
}

func TestFailedStoreLeavesAllCopiesToMerges(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := openFlushed(t, ingestConfig(t.TempDir()), defaultHooks())
		s.markFailed(errors.New("a sync has failed"))

		copies := numberedCopies(0, 1, "v")
		mustIngest(t, s, copies, namesOf(copies)...)
		if s.CanIngest() {
			t.Error("the store still offers to ingest")
		}
	})
}

// The records have an old version, so they would appear in an iterator that is created later.
func TestScanOmitsRecordsThatAreIngestedAfterBegan(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := openFlushed(t, ingestConfig(t.TempDir()), defaultHooks())
		in := ingestion{partition: copiedPartition}
		s.takeCopies(&in, numberedCopies(0, 0, "v"))
		keys, values := in.encode()
		tables, err := s.db.Ingest(t.Context(), codec.RecordKeyspace.LocalPrefix(), keys, values)
		if err != nil {
			t.Fatal(err)
		}

		w := s.db.NewBatch(0)
		items := collectScan(t, s, Scan{Partition: copiedPartition, Began: func() { err = tables.Install(&w) }})
		if err := errors.Join(err, tables.Close()); err != nil || len(items) != 0 {
			t.Errorf("the scan has found %d records; error: %v", len(items), err)
		}
	})
}

func TestIngestEndsThePristineStateAndCommits(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := openFlushed(t, ingestConfig(t.TempDir()), defaultHooks())
		mustIngest(t, s, numberedCopies(0, 0, "v"))

		_, before := s.db.Snapshots.TimestampRange()
		mustIngest(t, s, numberedCopies(1, 1, "v"))
		if _, after := s.db.Snapshots.TimestampRange(); after == before {
			t.Error("the content has changed without a commit")
		}

		maintainDerived(t, s)
		index, _ := s.IndexState(wordIndex)
		if log, _ := loggedChanges(t, s); index.Ready || log.Horizon == 0 {
			t.Errorf("the new index %+v or the new log %+v claims to have the ingested records", index, log)
		}
	})
}

func TestIngestFollowsRulesThatChangeMeanwhile(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		var reserved trigger
		h := defaultHooks()
		h.Read = reserved.fire
		s := mustOpenHooked(t, ingestConfig(t.TempDir()), h)
		copies := numberedCopies(0, 1, "word")
		copies[0].Unlogged = true

		reserved.set(func() { maintainDerived(t, s) })
		mustIngest(t, s, copies)

		wantEntries(t, s, namesOf(copies)...)
		if _, changes := loggedChanges(t, s); len(changes) != 1 || changes[0].Name != copyName(1) {
			t.Errorf("the log has %+v", changes)
		}
	})
}

// twoIndexRules is wordRules with a second index, which has the name of each record.
type twoIndexRules struct{ wordRules }

const nameIndex = wordIndex + 1

func (twoIndexRules) Indexes() []IndexID { return []IndexID{wordIndex, nameIndex} }

func (r twoIndexRules) Entries(name string, o vclock.Object) IndexEntries {
	return slices.Values(append(slices.Collect(r.wordRules.Entries(name, o)), IndexEntry{Index: nameIndex, Key: name}))
}

// The build of the second index ends before the records are installed, so it cannot add their entries.
func TestIndexThatIsAddedDuringAnIngestionHasItsRecords(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := maintainDerived(t, mustOpen(t, ingestConfig(t.TempDir())))
		mustPut(t, s, key("earlier"), blindWrite("v"))
		s.cfg.BeforeInstall = func() {
			s.SetIndexer(twoIndexRules{})
			err := s.SyncDerived()
			from, _ := s.IndexState(nameIndex)
			if err := errors.Join(err, s.AddIndexEntries(nameIndex, from, nil, IndexState{Ready: true})); err != nil {
				t.Error(err)
			}
		}

		copies := numberedCopies(0, 1, "word")
		mustIngest(t, s, copies)

		var indexed []string
		err := s.ScanIndex(nameIndex, "", "", func(key []byte, _ IndexReader) bool {
			indexed = append(indexed, string(key))
			return true
		})
		if err != nil || !slices.Equal(indexed, namesOf(copies)) {
			t.Errorf("the second index has %q; error: %v", indexed, err)
		}
		wantEntries(t, s, namesOf(copies)...)
	})
}

func TestLastIndexCanBeRemovedDuringAnIngestion(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := maintainDerived(t, mustOpen(t, ingestConfig(t.TempDir())))
		s.cfg.BeforeInstall = func() {
			s.SetIndexer(nil)
			if err := s.SyncDerived(); err != nil {
				t.Error(err)
			}
		}

		copies := numberedCopies(0, 1, "word")
		mustIngest(t, s, copies)
		expectCopies(t, s, copies)
	})
}

func TestCloseWaitsForAnIngestion(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		var reserved trigger
		h := defaultHooks()
		h.Read = reserved.fire
		s := openFlushed(t, ingestConfig(t.TempDir()), h)

		closed := make(chan error, 1)
		reserved.set(func() {
			go func() { closed <- s.Close() }()
			time.Sleep(time.Minute)
			if len(closed) > 0 {
				t.Error("Close has returned during the ingestion")
			}
		})

		for range 2 {
			if _, err := s.Ingest(t.Context(), copiedPartition, numberedCopies(0, 9, "v")); !errors.Is(err, ErrClosed) {
				t.Errorf("Ingest returned %v", err)
			}
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}

// A corrupt block may hold a newer record or a delete marker of any key in its range.
func TestIngestStopsAtACorruptBlock(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := mustOpenHooked(t, ingestConfig(t.TempDir()), withWideTables(defaultHooks()))
		mustPut(t, s, Key{Partition: copiedPartition + 1, Name: "k"}, blindWrite("precious"))
		compactEverything(t, s)
		path := tablePath(s.cfg.Dir, tableIDs(t, s.cfg.Dir)[0])
		flipInPlace(t, path, findInFile(t, path, "precious"), 1)

		copies := numberedCopies(0, 9, "v")
		mustIngest(t, s, copies, namesOf(copies)...)
		expectNothingHeld(t, s)
		if _, err := os.Stat(path); err != nil || s.CanIngest() {
			t.Errorf("the store still offers to ingest, or has replaced the table: %v", err)
		}
	})
}

func TestIngestDoesNotUseTheReserve(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		d := newFakeDisk(t, 1<<40)
		s := d.open(ingestConfig(d.dir))
		s.db.FlushMemTable()
		state, _ := s.db.MeasureDisk()
		d.setFree(state.Reserve() + mib/2)

		copies := numberedCopies(0, 99, repeated(10_000, "v"))
		mustIngest(t, s, copies, namesOf(copies)...)
		expectNothingHeld(t, s)
		mustIngest(t, s, copies[:10])

		// The space can also run out while the table is being written.
		s.cfg.BeforeInstall = func() { d.setFree(state.Reserve() + mib/8) }
		mustIngest(t, s, copies[10:20], namesOf(copies[10:20])...)
		expectNothingHeld(t, s)
	})
}

// A compaction also writes the keys of its upper tables that lie beyond its lower tables. A table
// that is ingested there would overlap the compaction's output.
func TestIngestWaitsForACompactionIntoItsGap(t *testing.T) {
	for name, level := range map[string]int{"from level 0": 0, "from the level above": lastLevel - 1} {
		t.Run(name, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				h := defaultHooks()
				if level > 0 {
					h.Options = func(o *badger.Options) { o.BaseLevelSize = 10_000 }
				}
				s := newLayoutStore(t, mustOpenHooked(t, ingestConfig(t.TempDir()), h))
				mustPut(t, s.Store, key("a"), blindWrite(repeated(20_000, "v")))
				compactEverything(t, s.Store)
				s.write("z")
				s.db.FlushMemTable()
				if level > 0 {
					s.mustCompact(0, 0)
				}

				slow := make(chan struct{})
				done := s.CompactSoon(level, 0, math.MaxInt64, func(int) { <-slow })
				time.Sleep(2 * time.Second)
				time.AfterFunc(time.Second, func() { close(slow) })

				copies := numberedCopies(0, 9, "v")
				mustIngest(t, s.Store, copies)
				if len(done) == 0 {
					t.Error("the ingestion has overtaken the compaction")
				}
				if !<-done {
					t.Fatal("no compaction")
				}

				expectCopies(t, s.Store, copies)
				s.expect("z", true)
			})
		})
	}
}

// That compaction needs the whole last level, so overlapping ingestions could block it forever.
func TestIngestionYieldsToAFullLevel0(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		db := openBareDB(t, smallConfig(t.TempDir()), func(o *badger.Options) { o.NumCompactors = 0 })
		db.fill(1, 1)
		db.reopen(compactAll)

		if any(db.DB).(lsm.IngestingDB).StartIngestion(numberedKey(1), numberedKey(2)) != nil {
			t.Error("the ingestion has started")
		}
	})
}

// A compaction starts just as an ingestion installs a record that a delete marker hides, and releases
// its snapshot. The test stops the compaction with the lock that guards the discard timestamp.
func TestCompactionKeepsTheMarkerOfARecordThatIsBeingIngested(t *testing.T) {
	skipUnlessPatched(t, "ingest")
	db := openBareDB(t, smallConfig(t.TempDir()), func(o *badger.Options) { o.BaseLevelSize = 10_000 })
	ingesting := any(db.DB).(lsm.IngestingDB)
	write := func(key []byte, valueBytes int) lsm.Ingestion {
		in := ingesting.StartIngestion(key, key)
		_, err := in.Write([][]byte{key}, [][]byte{make([]byte, valueBytes)}, 1, func(int64) {})
		db.must(err)
		return in
	}

	// With this table, level 0 is compacted into the level above the last one.
	other := write(numberedKey(0), 20_000)
	_, err := other.Install(nil)
	db.must(errors.Join(err, other.Close()))

	const markerVersion = 2
	deleted := numberedKey(1)
	txn := db.NewTransactionAt(1, true)
	db.must(errors.Join(txn.Delete(deleted), txn.CommitAt(markerVersion, nil)))
	db.reopen(nil)
	ingesting = any(db.DB).(lsm.IngestingDB)
	hidden := write(deleted, 1)

	oracle := reflect.ValueOf(db.DB).Elem().FieldByName("orc").Elem()
	lock := (*sync.Mutex)(oracle.FieldByName("Mutex").Addr().UnsafePointer())
	discardTS := (*uint64)(oracle.FieldByName("discardTs").Addr().UnsafePointer())

	lock.Lock()
	done := any(db.DB).(lsm.PatchedDB).CompactSoon(0, 0, math.MaxInt64, nil)
	stacks := make([]byte, mib)
	await(t, "the compaction", func() bool {
		return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "discardAtOrBelow")
	})
	_, err = hidden.Install(nil)
	err = errors.Join(err, hidden.Close())
	*discardTS = markerVersion
	lock.Unlock()

	if !<-done || err != nil {
		t.Fatal("no compaction, or no ingestion: ", err)
	}
	if _, err := getBare(db.NewTransactionAt(markerVersion, false), deleted); !errors.Is(err, badger.ErrKeyNotFound) {
		t.Errorf("the deleted record is back; error: %v", err)
	}
}

// The wait for the first flush ends early if the disk is full for a moment. Reads would not find a
// record with the version 0.
func TestIngestNeedsAFlushedTable(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		var isFull atomic.Bool
		h := defaultHooks()
		h.Options = onTableWrite(func(*os.File) error {
			time.Sleep(time.Second / 2)
			return nil
		})
		h.free = func(string) (int64, error) {
			if isFull.Swap(false) {
				return 0, nil
			}
			return 1 << 40, nil
		}

		var committed trigger
		commit := h.Commit
		h.Commit = func(txn *badger.Txn, at uint64) error { return errors.Join(commit(txn, at), committed.fire()) }
		s := mustOpenHooked(t, ingestConfig(t.TempDir()), h)

		committed.set(func() { isFull.Store(true) })
		copies := numberedCopies(0, 9, "v")
		mustIngest(t, s, copies, namesOf(copies)...)
	})
}

// compactionVeto refuses Badger's own compactions while isVetoed is set.
type compactionVeto struct {
	badgerEvents
	isVetoed *atomic.Bool
}

func (v compactionVeto) StartCompaction(input int64) (func(int64), func(), bool) {
	if v.isVetoed.Load() {
		return nil, nil, false
	}
	return v.badgerEvents.StartCompaction(input)
}

// Index queries cache records by their version (see IndexReader.Version). Here a compaction removes
// the earlier record and its delete marker while the ingestion waits.
func TestIngestedRecordHasANewVersion(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		var isVetoed atomic.Bool
		isVetoed.Store(true)
		h := defaultHooks()
		h.Options = func(o *badger.Options) {
			compactAll(o)
			o.Logger = compactionVeto{o.Logger.(badgerEvents), &isVetoed}
		}
		s := mustOpenHooked(t, ingestConfig(t.TempDir()), h)

		k := key(copyName(0))
		version := func() uint64 { return IndexReader{s, readTxn(s)}.Version(k) }
		mustPut(t, s, k, blindWrite("old"))
		before := version()
		s.db.FlushMemTable()
		dropIfPresent(t, s, k)

		time.AfterFunc(time.Second, func() {
			s.db.FlushMemTable()
			isVetoed.Store(false)
		})
		mustIngest(t, s, numberedCopies(0, 0, "new"))

		if after := version(); after <= before {
			t.Errorf("the version has changed from %d to %d", before, after)
		}
	})
}

// The next batch may open before the ingestion is closed, and must not spend the same space again.
func TestInstalledTableCountsAsUsedSpace(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		var installed trigger
		d := newFakeDisk(t, 1<<40)
		h := defaultHooks()
		h.free = func(string) (int64, error) { return d.free(), nil }
		h.synced = func() { _ = installed.fire() }
		s := openFlushed(t, ingestConfig(d.dir), h)

		expectExactFigure := func() {
			state, err := s.db.MeasureDisk()
			if excess := state.FreeAfterCompactions() - d.free(); err != nil || max(excess, -excess) > 50_000 {
				t.Errorf("the free space is wrong by %d bytes; error: %v", excess, err)
			}
		}
		installed.set(expectExactFigure)
		mustIngest(t, s, numberedCopies(0, 99, repeated(10_000, "v")))
		expectExactFigure()
	})
}

// The compaction of level 0 waits for the ingestion, so the ingestion's commits must not fill level 0.
func TestIndexEntriesOfAnIngestionDoNotStallWrites(t *testing.T) {
	longtest.Heavy(t)
	ingestTest(t, func(t *testing.T) {
		h := defaultHooks()
		h.Options = func(o *badger.Options) { o.NumLevelZeroTables, o.NumLevelZeroTablesStall = 2, 4 }
		s := maintainDerived(t, mustOpenHooked(t, ingestConfig(t.TempDir()), h))

		// Each record has 40 KB of index entries.
		copies := numberedCopies(0, 299, "0 1 2 3 4 5 6 7 8 9")
		for i := range copies {
			copies[i].Name += repeated(4000, "n")
		}

		mustIngest(t, s, copies)
		wantEntries(t, s, copies[0].Name, copies[299].Name)
	})
}
