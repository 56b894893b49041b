package storage

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/lsm"
	"cartwheel/vclock"
)

// readTxn returns a transaction at the newest snapshot. It is safe while the committer is running.
func readTxn(s *Store) engine.Snapshot {
	_, newest := s.db.Snapshots.TimestampRange()
	return s.db.At(newest)
}

// countKeysWithPrefix returns the number of database keys that start with the byte kind.
func countKeysWithPrefix(s *Store, kind byte) int {
	_, newest := s.db.Snapshots.TimestampRange()
	it := s.hooks.DB.NewTransactionAt(newest, false).NewIterator(badger.IteratorOptions{Prefix: []byte{kind}})
	defer it.Close()
	n := 0
	for it.Rewind(); it.Valid(); it.Next() {
		n++
	}
	return n
}

// awaitGarbageDeleted waits until the chunks that the last write has replaced are deleted. It
// submits an empty merge, because the batch writer deletes the chunks before it takes the next
// batch.
func awaitGarbageDeleted(t *testing.T, s *Store) {
	t.Helper()
	mustMerge(t, s, key("settle"), vclock.Object{})
}

func repeated(n int, c string) string { return strings.Repeat(c, n) }

func TestLargeObjects(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	for _, memTable := range []int64{1 * mib, 16 * mib} {
		t.Run(fmt.Sprint("memtable=", memTable), func(t *testing.T) {
			dir := t.TempDir()
			cfg := Config{Dir: dir, MemTableBytes: memTable}
			inline := lsm.NewLimits(memTable).Inline
			s := mustOpen(t, cfg)
			check := func(name, want string, chunked bool) {
				t.Helper()
				if got := values(mustGet(t, s, key(name))); got != want {
					t.Fatalf("%s: %d bytes, want %d", name, len(got), len(want))
				}
				txn := readTxn(s)
				if h := s.readRecord(txn, key(name), readAll).head; (h.Count > 0) != chunked {
					t.Errorf("%s: %d chunks", name, h.Count)
				}
			}
			rewrite := func(name, value string) {
				t.Helper()
				mustPut(t, s, key(name), vclock.Write{TakeLocal: true, Value: []byte(value)})
			}
			rewrite("under", repeated(inline-200, "a"))
			check("under", repeated(inline-200, "a"), false)
			rewrite("over", repeated(inline, "b"))
			check("over", repeated(inline, "b"), true)
			rewrite("k", repeated(1*mib, "c"))
			check("k", repeated(1*mib, "c"), true)
			rewrite("k", repeated(700_000, "d"))
			check("k", repeated(700_000, "d"), true)
			awaitGarbageDeleted(t, s)
			if n, want := countKeysWithPrefix(s, codec.ChunkKeyspace.Prefix), expectedChunks(inline, inline)+expectedChunks(700_000, inline); n != want {
				t.Errorf("%d chunks, want the %d of two live records", n, want)
			}
			rewrite("k", "small")
			check("k", "small", false)
			rewrite("over", "small")
			awaitGarbageDeleted(t, s)
			if n := countKeysWithPrefix(s, codec.ChunkKeyspace.Prefix) + countKeysWithPrefix(s, codec.GarbageKeyspace.Prefix); n != 0 {
				t.Errorf("%d chunks and garbage entries are left", n)
			}

			// Merge an object that is larger than several transactions.
			var whole vclock.Object
			for i := range longtest.Sample(8, 20) {
				o := vclock.Record{}.Put(blindWrite(repeated(1*mib, fmt.Sprint(i%10))), vclock.NewActors(uint64(i+1))).Object
				whole, _ = vclock.Merge(whole, o)
			}
			mustMerge(t, s, key("whole"), whole)
			mustClose(t, s)
			s = mustOpen(t, cfg)
			if got := mustGet(t, s, key("whole")); !got.Equal(whole) {
				t.Errorf("%d bytes, want %d", got.Size(), whole.Size())
			}
		})
	}
}

// expectedChunks returns how many chunks a value of n bytes needs, including the record's overhead.
func expectedChunks(n, inline int) int {
	return (n + 100 + inline - codec.SealBytes - 1) / (inline - codec.SealBytes)
}

// The process crashes before the n-th transaction of a large write, for every n. After the restart,
// the store has the complete old object or the complete new one, and no orphaned chunks.
func TestCrashBetweenChunkTransactions(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	const size = 600_000 // about 15 chunks, 3 in a transaction
	old, replacement := repeated(size, "o"), repeated(size+1, "n")
	sawOld, sawNew := false, false
	for _, first := range longtest.SampleOf([]string{"small", old}, "") {
		for crashAt := 1; ; crashAt++ {
			dir := t.TempDir()
			h := defaultHooks()
			commit := h.Commit
			var crashed string
			countdown := 0
			h.Commit = func(txn *badger.Txn, at uint64) error {
				if countdown--; countdown == 0 {
					crashed = copyDir(t, dir)
					return errors.New("crashed here")
				}
				return commit(txn, at)
			}
			s := mustOpenHooked(t, smallConfig(dir), h)
			if first != "" {
				mustPut(t, s, key("k"), blindWrite(first))
				awaitGarbageDeleted(t, s)
			}
			countdown = crashAt
			_, err := put(s, key("k"), vclock.Write{TakeLocal: true, Value: []byte(replacement)})
			if err == nil {
				awaitGarbageDeletedOrFailure(s)
			}
			mustClose(t, s)
			if crashed == "" {
				if crashAt < 6 {
					t.Errorf("only %d transactions", crashAt-1)
				}
				break
			}
			s = mustOpen(t, smallConfig(crashed))
			got := values(mustGet(t, s, key("k")))
			switch {
			case got == replacement:
				sawNew = true
			case got == first && err != nil:
				sawOld = true
			default:
				t.Errorf("crash at %d after %d bytes: %d bytes, put answered %v", crashAt, len(first), len(got), err)
			}
			want := 0
			if len(got) > 1000 {
				want = expectedChunks(len(got), s.db.Limits.Inline)
			}
			if n := countKeysWithPrefix(s, codec.ChunkKeyspace.Prefix); n != want || countKeysWithPrefix(s, codec.GarbageKeyspace.Prefix) != 0 {
				t.Errorf("crash at %d after %d bytes: %d chunks, want %d; %d garbage entries", crashAt, len(first),
					n, want, countKeysWithPrefix(s, codec.GarbageKeyspace.Prefix))
			}
			mustPut(t, s, key("k"), vclock.Write{TakeLocal: true, Value: []byte(old)})
			if got := values(mustGet(t, s, key("k"))); got != old {
				t.Errorf("crash at %d: the next write reads %d bytes", crashAt, len(got))
			}
			mustClose(t, s)
		}
	}
	if !sawOld || !sawNew {
		t.Errorf("saw the old object: %t, the new one: %t", sawOld, sawNew)
	}
}

func awaitGarbageDeletedOrFailure(s *Store) { merge(s, key("settle"), vclock.Object{}) }

// While a large object is being overwritten, readers always see one complete version of it.
func TestReadersSeeOneVersionOfALargeObject(t *testing.T) {
	t.Parallel()
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("k"), blindWrite(repeated(300_000, "0")))
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				o, err := s.Get(key("k"))
				if err != nil {
					t.Error(err)
					return
				}
				v := o.Siblings[0].Value
				if len(v) != 300_000 || strings.Trim(string(v), string(v[:1])) != "" {
					t.Errorf("%d bytes, mixed", len(v))
					return
				}
			}
		})
	}
	for i := range 15 {
		mustPut(t, s, key("k"), vclock.Write{TakeLocal: true, Value: []byte(repeated(300_000, fmt.Sprint(i%10)))})
	}
	close(stop)
	wg.Wait()
}

// A reader still sees its snapshot after a compaction.
func TestSnapshotsOutliveCompaction(t *testing.T) {
	s := mustOpen(t, quickConfig(t.TempDir()))
	mustPut(t, s, key("k"), blindWrite("first"))
	at, _ := s.db.Snapshots.Acquire()
	for i := range 60 {
		mustPut(t, s, key("k"), vclock.Write{TakeLocal: true, Value: []byte("later")})
		mustPut(t, s, key(fmt.Sprint("fill", i)), blindWrite(repeated(200_000, "f")))
	}
	if err := s.hooks.DB.Flatten(2); err != nil {
		t.Fatal(err)
	}
	txn := s.db.At(at)
	if got := values(s.readRecord(txn, key("k"), readAll).record.Object); got != "first" {
		t.Errorf("the old snapshot reads %q", got)
	}
	s.db.Snapshots.Release(at)
}

// A failed batch leaves the old records and their chunks intact.
func TestFailedBatchDeletesNoChunks(t *testing.T) {
	dir := t.TempDir()
	f := newPipelineDriver(t, smallConfig(dir))
	o := mustPut(t, f.s, key("k"), blindWrite(repeated(200_000, "v")))
	awaitGarbageDeleted(t, f.s)
	held := setBreakpoint(f.before)
	f.put("replaced", key("k"), vclock.Write{TakeLocal: true})
	held.resume <- syscall.EIO
	f.inFlight.Wait()
	for range 2 {
		if got := mustGet(t, f.s, key("k")); !got.Equal(o) {
			t.Errorf("reads %d bytes, want %d", got.Size(), o.Size())
		}
		mustClose(t, f.s)
		f.s = mustOpen(t, smallConfig(dir))
	}
}

// Only a few large objects are read at once, because each takes its size in memory. Small reads and
// writes do not wait.
func TestConcurrentLargeReadsAreLimited(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, smallConfig(dir))
		defer mustClose(t, s)
		value := repeated(2*s.db.Limits.Inline, "v")
		mustPut(t, s, key("large"), blindWrite(value))
		mustPut(t, s, key("small"), blindWrite("v"))
		for range defaultLargeReads {
			s.largeReadSem <- struct{}{}
		}
		read := make(chan string, 1)
		go func() {
			o, err := s.Get(key("large"))
			if err != nil {
				t.Error(err)
			}
			read <- values(o)
		}()
		synctest.Wait()
		if len(read) > 0 {
			t.Error("a large object was read out of turn")
		}
		mustGet(t, s, key("small"))
		mustPut(t, s, key("large"), blindWrite("w")) // This write reads the large object.
		for range defaultLargeReads {
			<-s.largeReadSem
		}
		if got := <-read; got != value {
			t.Errorf("%d bytes, want %d", len(got), len(value))
		}
	})
}
