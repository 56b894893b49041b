package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

// checkHints compares the store's incremental hint counts with a full recount, as Open makes it.
func checkHints(t *testing.T, s *Store) {
	t.Helper()
	awaitGarbageDeleted(t, s) // the committer is idle after this
	got := s.Hints()
	again := &Store{cfg: s.cfg, log: s.log, db: s.db}
	again.countHints()
	if want := again.Hints(); !slices.Equal(got, want) {
		t.Errorf("counted %+v\n    there is %+v", got, want)
	}
	st := s.Stats()
	var count, bytes int64
	for _, h := range got {
		count, bytes = count+h.Count, bytes+h.Bytes
	}
	if st.HintCount != count || st.HintBytes != bytes || s.hints.used != bytes {
		t.Errorf("stats %d and %d, space used %d, of owners %d and %d", st.HintCount, st.HintBytes, s.hints.used,
			count, bytes)
	}
}

func TestHintsAreCounted(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, smallConfig(dir))
	if n := len(s.Hints()); n != 0 {
		t.Errorf("%d owners in an empty store", n)
	}
	mustPut(t, s, key("own"), blindWrite("does not count"))
	steps := []func(){
		func() { mustPut(t, s, hint("b", "k"), blindWrite("v")) },
		func() { mustPut(t, s, hint("a", "k"), blindWrite(repeated(200_000, "v"))) }, // in chunks
		func() { mustPut(t, s, hint("a", "k2"), blindWrite("v")) },
		func() { mustPut(t, s, hint("a", "k2"), blindWrite("sibling")) },
		func() { mustMerge(t, s, hint("a", "k2"), mustGet(t, s, hint("b", "k"))) },
		func() { mustMerge(t, s, hint("a", "k2"), mustGet(t, s, hint("b", "k"))) }, // unchanged
		func() {
			mustPut(t, s, hint("a", "k"), vclock.Write{TakeLocal: true, Value: []byte(repeated(90_000, "v"))})
		},
		func() { mustDrop(t, s, hint("b", "k"), 1, false) },
		func() { mustDrop(t, s, hint("b", "k"), mustGet(t, s, hint("b", "k")).Digest(), true) },
		func() { mustDrop(t, s, hint("b", "k"), 1, true) },
		// Replace a corrupt inline hint, and drop a corrupt chunked hint.
		func() {
			flipBit(t, s, codec.RecordKey(hint("a", "k2")))
			mustPut(t, s, hint("a", "k2"), blindWrite("new"))
		},
		func() {
			txn := readTxn(s)
			flipBit(t, s, codec.ChunkKey(hint("a", "k"), s.readRecord(txn, hint("a", "k"), readAll).head.Generation, 0))
			mustDrop(t, s, hint("a", "k"), 0, true)
		},
		func() { mustPut(t, s, hint("a", "k"), vclock.Write{TakeLocal: true, Value: []byte("v")}) },
	}
	for i, step := range steps {
		step()
		if checkHints(t, s); t.Failed() {
			t.Fatalf("after step %d", i)
		}
	}
	if h := s.Hints(); len(h) != 1 || h[0].Owner != "a" || h[0].Count != 2 {
		t.Errorf("hints %+v", h)
	}
	// If a hint's chunk header is corrupt, its chunks are orphaned. They stay counted until a
	// restart.
	mustPut(t, s, hint("a", "k"), vclock.Write{TakeLocal: true, Value: []byte(repeated(100_000, "w"))})
	flipBit(t, s, codec.RecordKey(hint("a", "k")))
	mustPut(t, s, hint("a", "k"), blindWrite("v"))
	if n := s.Stats().HintBytes; n < 100_000 || n > 101_000 {
		t.Errorf("%d bytes counted, want the orphaned chunks to be included", n)
	}
	mustClose(t, s)
	s = mustOpen(t, smallConfig(dir))
	checkHints(t, s)
	want := s.Hints()
	mustClose(t, s)
	s = mustOpen(t, smallConfig(dir))
	if got := s.Hints(); !slices.Equal(got, want) {
		t.Errorf("after reopening %+v, want %+v", got, want)
	}
	checkHints(t, s)
}

func TestHintSpaceIsBounded(t *testing.T) {
	dir := t.TempDir()
	cfg := smallConfig(dir)
	cfg.MaxHintBytes = 300_000
	s := mustOpen(t, cfg)
	objects := map[Key]vclock.Object{}
	refused := 0
	try := func(n int, owner string, size int) {
		t.Helper()
		k := hint(owner, fmt.Sprint(n))
		minted := false
		done := make(chan error, 1)
		if n%2 == 0 {
			s.Put(Put{
				Key: k, Write: blindWrite(repeated(size, "v")), Minted: func(vclock.Object) { minted = true },
				Done: func(_ vclock.Object, err error) { done <- err },
			})
		} else {
			o := vclock.Record{}.Put(blindWrite(repeated(size, "v")), vclock.NewActors(uint64(n)+1)).Object
			s.Merge(Merge{Key: k, Object: o, Done: func(err error) { done <- err }})
		}
		err := <-done
		switch {
		case errors.Is(err, ErrHintsFull):
			refused++
			if minted || !mustGet(t, s, k).Equal(objects[k]) {
				t.Errorf("refused, but minted %t or stored", minted)
			}
		case err != nil:
			t.Error(err)
		default:
			objects[k] = mustGet(t, s, k)
		}
		if st := s.Stats(); st.HintBytes > cfg.MaxHintBytes || st.HintsRefused != int64(refused) {
			t.Errorf("%d bytes of at most %d, %d refusals counted of %d", st.HintBytes, cfg.MaxHintBytes,
				st.HintsRefused, refused)
		}
	}
	for n := range 20 {
		try(n, []string{"a", "b"}[n/2%2], 20_000)
	}
	if refused < 4 || refused > 8 {
		t.Fatalf("%d of 20 refused", refused)
	}
	checkHints(t, s)
	try(40, "a", 200_000) // in chunks
	if n := s.Stats().HintCount; n != int64(len(objects)) {
		t.Errorf("%d hints counted, %d stored", n, len(objects))
	}
	// The hint space is full, but existing hints can be rewritten if they do not grow, and local
	// records can always be written.
	before := refused
	for k, o := range objects {
		mustMerge(t, s, k, o)
		mustPut(t, s, k, vclock.Write{TakeLocal: true, Value: []byte(repeated(10_000, "v"))})
		objects[k] = mustGet(t, s, k)
		break
	}
	mustPut(t, s, key("own"), blindWrite(repeated(400_000, "v")))
	mustMerge(t, s, key("own2"), mustGet(t, s, key("own")))
	if refused != before {
		t.Errorf("%d refused", refused-before)
	}
	// The limit still applies after a restart, and drops free space.
	mustClose(t, s)
	s = mustOpen(t, cfg)
	refused = 0
	try(100, "c", 30_000)
	if refused != 1 {
		t.Error("after a restart there is room")
	}
	for k, o := range objects {
		mustDrop(t, s, k, o.Digest(), true)
	}
	if st := s.Stats(); st.HintCount != 0 || st.HintBytes != 0 {
		t.Errorf("%d hints, %d bytes after the last drop", st.HintCount, st.HintBytes)
	}
	if try(100, "c", 200_000); refused != 1 {
		t.Error("no room after everything was dropped")
	}
	checkHints(t, s)
}

// The limit also holds within one batch, where each operation sees the space that earlier
// operations have taken.
func TestHintSpaceIsBoundedWithinABatch(t *testing.T) {
	hold := newBatchGate()
	cfg := smallConfig(t.TempDir())
	cfg.MaxHintBytes = 10_000
	s := mustOpenHooked(t, cfg, hold.hooks)
	mustPutHeld(t, s, hold, key("k"), blindWrite("v"))
	o := vclock.Record{}.Put(blindWrite(repeated(3000, "v")), vclock.NewActors(1)).Object
	answers := make(chan error, 10)
	for i := range 6 {
		s.Merge(Merge{Key: hint("a", fmt.Sprint(i)), Object: o, Done: func(err error) { answers <- err }})
	}
	s.Drop(Drop{Key: hint("a", "0"), Digest: o.Digest(), Done: func(_ bool, err error) { answers <- err }})
	s.Merge(Merge{Key: hint("a", "6"), Object: o, Done: func(err error) { answers <- err }})
	hold.release()
	var got []bool
	for range 8 {
		err := <-answers
		if err != nil && !errors.Is(err, ErrHintsFull) {
			t.Error(err)
		}
		got = append(got, err == nil)
	}
	if want := "[true true true false false false true true]"; fmt.Sprint(got) != want {
		t.Errorf("admitted %v, want %s", got, want)
	}
	checkHints(t, s)
}

// The process crashes between the transactions of a large hint, and Open finds the chunks through
// the hint's garbage marker. TestCrashBetweenChunkTransactions covers local records.
func TestCrashedHintLeavesNoChunks(t *testing.T) {
	dir := t.TempDir()
	h := defaultHooks()
	commit, left, crashed := h.Commit, -1, ""
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if left--; left == 0 {
			crashed = copyDir(t, dir)
			return errors.New("crashed here")
		}
		return commit(txn, at)
	}
	s := mustOpenHooked(t, smallConfig(dir), h)
	left = 3
	if err := merge(s, hint("a", "k"), vclock.Record{}.Put(blindWrite(repeated(600_000, "v")),
		vclock.NewActors(1)).Object); !errors.Is(err, ErrFenced) {
		t.Fatal(err)
	}
	mustClose(t, s)
	s = mustOpen(t, smallConfig(crashed))
	if n := countKeysWithPrefix(s, codec.ChunkKeyspace.Prefix|codec.HintFlag) + countKeysWithPrefix(s, codec.GarbageKeyspace.Prefix|codec.HintFlag); n != 0 || len(s.Hints()) != 0 {
		t.Errorf("%d chunks and garbage entries are left, hints %+v", n, s.Hints())
	}
}

func TestOwnersOfHints(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	if _, err := put(s, hint(repeated(codec.MaxHintOwnerBytes+1, "o"), "k"), blindWrite("v")); err == nil {
		t.Error("an owner of 65 bytes was accepted")
	}
	mustPut(t, s, hint(repeated(codec.MaxHintOwnerBytes, "o"), repeated(codec.MaxNameBytes, "n")), blindWrite(repeated(100_000, "v")))
	if got := mustGet(t, s, hint(repeated(codec.MaxHintOwnerBytes, "o"), repeated(codec.MaxNameBytes, "n"))); len(got.Siblings) != 1 {
		t.Errorf("the longest key has %d siblings", len(got.Siblings))
	}
	checkHints(t, s)
}

func TestRunIDsAreRecorded(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	former := uint64(0)
	for i := range 3 {
		s := mustOpen(t, cfg)
		if s.FormerRun() != former || s.Run() == former || s.Run() == 0 {
			t.Errorf("start %d: run %x after %x, want after %x", i, s.Run(), s.FormerRun(), former)
		}
		former = s.Run()
		mustClose(t, s)
	}
	// A corrupt entry counts as missing.
	s := mustOpen(t, cfg)
	overwrite(t, s, codec.MetadataKey("run"), []byte("damaged"))
	mustClose(t, s)
	s = mustOpen(t, cfg)
	if s.FormerRun() != 0 {
		t.Errorf("run %x from a corrupt metadata entry", s.FormerRun())
	}
}
