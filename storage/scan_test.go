package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// collectScan runs a scan and returns its items.
func collectScan(t testing.TB, s *Store, r Scan) (items []Item) {
	t.Helper()
	r.Visit = func(i Item) bool { items = append(items, i); return true }
	if err := s.Scan(r); err != nil {
		t.Fatal(err)
	}
	return items
}

func scanKeys(items []Item) []Key {
	var keys []Key
	for _, i := range items {
		keys = append(keys, i.Key)
	}
	return keys
}

func TestScanRanges(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	dir := t.TempDir()
	s := mustOpen(t, quickConfig(dir))
	// Use owners that are prefixes of each other, and partitions whose bytes look like names.
	owners := []string{"", "a", "aa", "b", strings.Repeat("o", codec.MaxHintOwnerBytes)}
	partitions := []uint16{0, 1, 7, 0x0161, 65535}
	names := []string{"\x00", "a", "a\x00", "aa", "b", "\xff\xff"}
	for _, owner := range owners {
		for _, p := range partitions {
			for _, name := range names {
				value := fmt.Sprint(owner, p, name)
				if name == "aa" {
					value += repeated(100_000, "x") // in chunks
				}
				mustPut(t, s, Key{Partition: p, Name: name, Hint: owner}, blindWrite(value))
			}
		}
	}
	keys := func(owner string, ps []uint16, after Key) (want []Key) {
		for _, p := range ps {
			for _, name := range names {
				if k := (Key{Partition: p, Name: name, Hint: owner}); after == (Key{}) ||
					p > after.Partition || p == after.Partition && name > after.Name {
					want = append(want, k)
				}
			}
		}
		return want
	}
	check := func(r Scan, ps []uint16) {
		t.Helper()
		items := collectScan(t, s, r)
		if got, want := scanKeys(items), keys(r.Hint, ps, r.After); !slices.Equal(got, want) {
			t.Errorf("%q partition %d after %v:\n got %v\nwant %v", r.Hint, r.Partition, r.After, got, want)
		}
		for _, i := range items {
			if want := mustGet(t, s, i.Key); i.Err != nil || !i.Object.Equal(want) {
				t.Errorf("%v: %d bytes, %v", i.Key, i.Object.Size(), i.Err)
			}
		}
	}
	for range 2 {
		for _, owner := range owners {
			for _, p := range partitions {
				check(Scan{Hint: owner, Partition: p}, []uint16{p})
				check(Scan{Hint: owner, Partition: p, After: Key{Partition: p, Name: "a", Hint: owner}}, []uint16{p})
				check(Scan{Hint: owner, Partition: p, After: Key{Partition: p, Name: "aaa", Hint: owner}}, []uint16{p})
				if owner != "" {
					check(Scan{Hint: owner, AllPartitions: true, After: Key{Partition: p, Name: "b", Hint: owner}},
						partitions)
				}
			}
			check(Scan{Hint: owner, Partition: 2}, nil)
			if owner != "" {
				check(Scan{Hint: owner, AllPartitions: true}, partitions)
			}
		}
		check(Scan{Hint: "nobody", AllPartitions: true}, nil)
		mustClose(t, s)
		s = mustOpen(t, quickConfig(dir)) // The second round reads from tables.
	}
	for prefix, want := range map[string]bool{"a": true, "zz": false} {
		if got, err := s.HasPrefix(prefix); err != nil || got != want {
			t.Errorf("own name with prefix %q: %t, %v", prefix, got, err)
		}
	}
}

func TestHasPrefixIgnoresHints(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, hint("owner", "bucket/k"), blindWrite("v"))
	if got, err := s.HasPrefix("bucket/"); got || err != nil {
		t.Errorf("a hint counts as the node's own: %t, %v", got, err)
	}
}

func TestScanRejectsInvalidRanges(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	visit := func(Item) bool { t.Error("visited"); return true }
	for name, r := range map[string]Scan{
		"all own records":       {AllPartitions: true},
		"another owner's key":   {Hint: "a", After: Key{Name: "k", Hint: "b"}},
		"another partition":     {Partition: 1, After: Key{Partition: 2, Name: "k"}},
		"an owner of 65 bytes":  {Hint: strings.Repeat("o", 65)},
		"own key after a hint":  {After: Key{Name: "k", Hint: "b"}},
		"hint after an own key": {Hint: "a", AllPartitions: true, After: Key{Name: "k"}},
	} {
		r.Visit = visit
		if err := s.Scan(r); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func TestScanStopsAndReadsOneSnapshot(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	for i := range 5 {
		mustPut(t, s, key(fmt.Sprint(i)), blindWrite("old"))
	}
	var got []string
	err := s.Scan(Scan{Partition: 7, Visit: func(i Item) bool {
		got = append(got, i.Key.Name+values(i.Object))
		mustPut(t, s, key("3"), vclock.Write{TakeLocal: true, Value: []byte("new")})
		mustPut(t, s, key("2"+i.Key.Name), blindWrite("between"))
		return i.Key.Name != "3"
	}})
	if err != nil || fmt.Sprint(got) != "[0old 1old 2old 3old]" {
		t.Errorf("got %v, %v", got, err)
	}
	if n := snapshotsInUse(s); n != 0 {
		t.Errorf("%d snapshots are still in use", n)
	}
}

func TestScanDeliversCorruptItems(t *testing.T) {
	var damaged []Key
	cfg := smallConfig(t.TempDir())
	observerOf(&cfg).RecordCorrupt = func(k Key) { damaged = append(damaged, k) }
	s := mustOpen(t, cfg)
	for _, owner := range []string{"", "owner"} {
		for _, name := range []string{"a", "b", "c", "d"} {
			mustPut(t, s, hint(owner, name), blindWrite(repeated(100_000, name)))
		}
		mustPut(t, s, hint(owner, "e"), blindWrite("e"))
		flipBit(t, s, codec.RecordKey(hint(owner, "b"))) // a chunk header
		txn := readTxn(s)
		h := s.readRecord(txn, hint(owner, "c"), readAll).head
		flipBit(t, s, codec.ChunkKey(hint(owner, "c"), h.Generation, 1))
		flipBit(t, s, codec.RecordKey(hint(owner, "e")))
		// The store never writes such a key.
		overwrite(t, s, codec.RecordKey(hint(owner, strings.Repeat("n", codec.MaxNameBytes+1))), []byte("x"))

		before := s.Stats().Corrupt
		var got []string
		for _, i := range collectScan(t, s, Scan{Hint: owner, Partition: 7}) {
			if i.Key.Hint != owner || i.Key.Partition != 7 || (i.Err != nil) != i.Object.Missing() ||
				i.Err != nil && !errors.Is(i.Err, ErrCorrupt) {
				t.Errorf("item %+v", i.Key)
			}
			got = append(got, fmt.Sprint(i.Key.Name, i.Err == nil))
		}
		if want := "[atrue bfalse cfalse dtrue efalse false]"; fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
		if n := s.Stats().Corrupt - before; n != 4 {
			t.Errorf("%d counted", n)
		}
	}
	if want := []Key{key("b"), key("c"), key("e"), {Partition: 7}}; !slices.Equal(damaged, want) {
		t.Errorf("reported %v, want the own ones %v", damaged, want)
	}
}

// Table blocks are corrupted on disk. Open, which looks for garbage and counts hints, Scan and
// HasPrefix all keep working, and any skipped records are reported.
func TestScanSurvivesCorruptBlocks(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "corrupt-block")
	dir := t.TempDir()
	s := mustOpen(t, quickConfig(dir))
	for i := range 200 {
		for _, owner := range []string{"", "owner"} {
			mustPut(t, s, hint(owner, fmt.Sprintf("%s%03d", strings.Repeat("k", i%7), i)), blindWrite(repeated(200, "v")))
		}
	}
	mustClose(t, s)
	random := rand.New(rand.NewPCG(3, 4))
	leftOut, delivered := 0, 0
	for range 15 {
		damaged := copyDir(t, dir)
		corruptTables(t, damaged, random)
		var told atomic.Int64
		cfg := quickConfig(damaged)
		observerOf(&cfg).RecordCorrupt = func(k Key) { told.Add(1) }
		s, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if found, err := s.HasPrefix("none"); err != nil && (found || !errors.Is(err, ErrCorrupt)) {
			t.Errorf("looking for a prefix: %t, %v", found, err)
		}
		for _, owner := range []string{"", "owner"} {
			items := 0
			err := s.Scan(Scan{Partition: 7, Hint: owner, Visit: func(i Item) bool {
				if items++; i.Err != nil {
					delivered++
				}
				return true
			}})
			if err != nil {
				t.Errorf("the scan ended with %v", err)
			}
			if items < 200 {
				leftOut++
				if told.Load() == 0 {
					t.Errorf("no corruption was reported, but the scan found only %d items of 200", items)
				}
			}
			if items > 1000 {
				t.Errorf("%d items of 200", items)
			}
		}
		if n := snapshotsInUse(s); n != 0 {
			t.Errorf("%d snapshots are in use", n)
		}
		s.Close()
	}
	t.Logf("%d scans left something out, %d items were delivered as damaged", leftOut, delivered)
	if leftOut == 0 || delivered == 0 {
		t.Error("the damage is too small")
	}
}

// corruptTables overwrites some bytes in the blocks of each table, but leaves the index intact.
func corruptTables(t *testing.T, dir string, random *rand.Rand) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("tables %v, %v", tables, err)
	}
	for _, path := range tables {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for range 100 {
			b[random.IntN(len(b)*8/10)] = byte(random.Uint32())
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// Began is ordered with the writes. Writes that are queued before it are in the scan and have been
// reported, and later writes are neither. In this test they all wait in the queue together.
func TestBeganIsOrderedWithWrites(t *testing.T) {
	hold := newBatchGate()
	cfg := smallConfig(t.TempDir())
	var events []string
	observerOf(&cfg).Committed = func(c Change, _, _ vclock.Object) { events = append(events, c.Key.Name) }
	s := mustOpenHooked(t, cfg, hold.hooks)
	mustPutHeld(t, s, hold, key("0"), blindWrite("v"))
	var wg sync.WaitGroup
	submit := func(name string) {
		wg.Add(1)
		s.Put(Put{Key: key(name), Write: blindWrite(name), Done: func(vclock.Object, error) { wg.Done() }})
	}
	scans := make([][]string, 3)
	scan := func(n int) {
		wg.Add(1)
		before, _, _ := s.queue.size()
		go func() {
			defer wg.Done()
			r := Scan{Partition: 7, Began: func() { events = append(events, fmt.Sprint("scan", n)) }}
			for _, i := range collectScan(t, s, r) {
				scans[n] = append(scans[n], i.Key.Name)
			}
		}()
		for now := before; now == before; now, _, _ = s.queue.size() {
			time.Sleep(time.Millisecond) // let the scan enter the queue; there is no event to wait for
		}
	}
	scan(0)
	submit("1")
	submit("2")
	scan(1)
	scan(2)
	submit("3")
	hold.release()
	wg.Wait()
	if got, want := fmt.Sprint(events), "[0 scan0 1 2 scan1 scan2 3]"; got != want &&
		got != "[0 scan0 2 1 scan1 scan2 3]" {
		t.Errorf("events %s, want %s", got, want)
	}
	if got, want := fmt.Sprint(scans), "[[0] [0 1 2] [0 1 2]]"; got != want {
		t.Errorf("scans read %s, want %s", got, want)
	}
	if n := snapshotsInUse(s); n != 0 {
		t.Errorf("%d snapshots are still in use", n)
	}
}

func TestScanOfAFailedStore(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("acknowledged"), blindWrite("v"))
	s.markFailed(errors.New("the disk is on fire"))
	if items := collectScan(t, s, Scan{Partition: 7}); len(items) != 1 {
		t.Errorf("%d items", len(items))
	}
	began := false
	err := s.Scan(Scan{Partition: 7, Began: func() { began = true }, Visit: func(Item) bool { return true }})
	if !errors.Is(err, ErrFenced) || began {
		t.Errorf("with Began: %v, began: %t", err, began)
	}
	if dropped, err := drop(s, key("acknowledged"), 1); dropped || !errors.Is(err, ErrFenced) {
		t.Errorf("a drop: %t, %v", dropped, err)
	}
	mustClose(t, s)
	for _, r := range []Scan{{}, {Began: func() { began = true }}} {
		if err := s.Scan(r); !errors.Is(err, ErrClosed) || began {
			t.Errorf("after Close: %v, began: %t", err, began)
		}
	}
}

// A scan with Began waits behind a hung batch. It returns an error when the store fails, and does
// not start when the disk recovers.
func TestScanBehindAHungCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := defaultHooks()
		commit, hang := h.Commit, make(chan struct{})
		var hanging, began atomic.Bool
		h.Commit = func(txn *badger.Txn, at uint64) error {
			if hanging.Load() {
				<-hang
			}
			return commit(txn, at)
		}
		var changes atomic.Int64
		cfg := smallConfig(t.TempDir())
		observerOf(&cfg).Committed = func(Change, vclock.Object, vclock.Object) { changes.Add(1) }
		s := mustOpenHooked(t, cfg, h)
		hanging.Store(true)
		done := make(chan error, 1)
		s.Put(Put{Key: key("k"), Write: blindWrite("v"), Done: func(_ vclock.Object, err error) { done <- err }})
		err := s.Scan(Scan{Partition: 7, Began: func() { began.Store(true) }, Visit: func(Item) bool { return true }})
		if !errors.Is(err, ErrFenced) || !errors.Is(<-done, ErrFenced) || changes.Load() != 0 {
			t.Errorf("got %v, %d changes", err, changes.Load())
		}
		close(hang)
		mustClose(t, s)
		if began.Load() || snapshotsInUse(s) != 0 {
			t.Errorf("began: %t, %d snapshots in use", began.Load(), snapshotsInUse(s))
		}
		// The record has become durable after all, so the observers were notified.
		if changes.Load() != 1 {
			t.Errorf("%d changes reported, want the one that became durable late", changes.Load())
		}
	})
}

// The watchdog reports a hang just as a scan takes its snapshot. The caller has already received
// an error, so the committer must release the snapshot.
func TestSnapshotOfAnAbandonedScanIsReleased(t *testing.T) {
	s := &Store{queue: newQueue(1, 1, 1), db: &engine.Engine{}}
	s.db.Snapshots = engine.NewSnapshots(5)
	c := committer{commitEnv: commitEnv{queue: s.queue, snapshots: s.db.Snapshots}}
	o := &op{kind: opSnapshot, onSnapshot: func(uint64) {}, doneSnapshot: func(uint64, error) { t.Error("completed twice") }}
	if err := c.takeSnapshot(o); err != nil || o.snapshotTS != 5 {
		t.Fatalf("snapshot %d, %v", o.snapshotTS, err)
	}
	o.claim.release()
	c.completeOps([]*op{o}, nil)
	if n := snapshotsInUse(s); n != 0 {
		t.Errorf("%d snapshots are in use", n)
	}
}

// A scan reads the snapshot that the committer took when it called Began, however late the scan's
// goroutine runs.
func TestScanReadsTheSnapshotOfBegan(t *testing.T) {
	s := &Store{queue: newQueue(1, 1, 1), db: &engine.Engine{}}
	s.db.Snapshots = engine.NewSnapshots(5)
	c := committer{commitEnv: commitEnv{queue: s.queue, snapshots: s.db.Snapshots}}
	got := make(chan uint64, 1)
	go func() {
		at, err := s.acquireSnapshot(func(uint64) {})
		if err != nil {
			t.Error(err)
		}
		got <- at
	}()
	ops, _, _ := s.queue.waitForWork(1, true)
	if err := c.takeSnapshot(ops[0]); err != nil {
		t.Error(err)
	}
	if oldest := s.db.Snapshots.Publish(6); oldest != 5 { // as the next batch would
		t.Errorf("compaction may drop what is older than %d", oldest)
	}
	c.completeOps(ops, nil)
	if at := <-got; at != 5 {
		t.Errorf("reads at %d, Began was called at 5", at)
	}
}

// Close stops a scan at its next item, and waits for it.
func TestCloseStopsScans(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, smallConfig(dir))
		for i := range 10 {
			mustPut(t, s, key(fmt.Sprint(i)), blindWrite("v"))
		}
		visits, closed := 0, false
		resume, ended := make(chan struct{}), make(chan error, 1)
		go func() {
			ended <- s.Scan(Scan{Partition: 7, Visit: func(Item) bool {
				visits++
				<-resume
				return true
			}})
		}()
		synctest.Wait()
		go func() { mustClose(t, s); closed = true }()
		synctest.Wait()
		if closed {
			t.Error("Close returned under a scan")
		}
		close(resume)
		if err := <-ended; !errors.Is(err, ErrClosed) || visits != 1 {
			t.Errorf("the scan ended with %v after %d items", err, visits)
		}
		synctest.Wait()
		if !closed {
			t.Error("Close still waits")
		}
	})
}

// If the disk disappears, Badger can be left without a memtable when it needs the next one.
// Creating an iterator then panics, and so does discarding its transaction.
func TestReadsAfterTheDiskIsGone(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "objects")
	cfg := smallConfig(dir)
	cfg.FreeBytes = func() int64 { return 1 << 40 } // Otherwise measuring the free space would fail the store.
	cfg.CommitTimeout = 10 * time.Second            // long enough for the first put
	s := mustOpenUnhooked(t, cfg)
	mustPut(t, s, key("a"), blindWrite("v"))
	if err := os.Rename(dir, filepath.Join(parent, "gone")); err != nil {
		t.Fatal(err)
	}
	for i := 0; s.Fenced() == nil && i < 100; i++ {
		_, _ = put(s, key(fmt.Sprint("b", i)), blindWrite(repeated(200_000, "v"))) // one of them must fail
	}
	if s.Fenced() == nil {
		t.Fatal("the store goes on without its disk")
	}
	err := s.Scan(Scan{Partition: key("a").Partition, Visit: func(Item) bool { return true }})
	if err != nil && !isUnavailable(err) {
		t.Errorf("scan: %v", err)
	}
	if _, err := s.HasPrefix("a"); err != nil && !isUnavailable(err) {
		t.Errorf("looking for a prefix: %v", err)
	}
	if _, err := s.Get(key("a")); err != nil && !isUnavailable(err) {
		t.Errorf("get: %v", err)
	}
	if n := snapshotsInUse(s); n != 0 {
		t.Errorf("%d snapshots are in use", n)
	}
	// Badger's Close waits until it can flush.
	if err := os.Rename(filepath.Join(parent, "gone"), dir); err != nil {
		t.Fatal(err)
	}
	_ = s.Close() // The store has failed, so Close may return an error.
}

// snapshotsInUse returns the number of timestamps that have readers. The engine has no other use for that number.
func snapshotsInUse(s *Store) int {
	return reflect.ValueOf(s.db.Snapshots).Elem().FieldByName("open").Len()
}
