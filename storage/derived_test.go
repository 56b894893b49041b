package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/derived"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"
)

const (
	wordIndex IndexID = 9
	testScope         = "all"
)

// wordRules indexes the words of each value, and logs all changes.
type wordRules struct{}

func (wordRules) Indexes() []IndexID    { return []IndexID{wordIndex} }
func (wordRules) Scopes() []string      { return []string{testScope} }
func (wordRules) ScopeOf(string) string { return testScope }
func (wordRules) Entries(name string, o vclock.Object) IndexEntries {
	var entries []IndexEntry
	for _, word := range slices.Compact(slices.Sorted(strings.FieldsSeq(values(o)))) {
		entries = append(entries, IndexEntry{Index: wordIndex, Key: word + "=" + name})
	}
	return slices.Values(entries)
}

func maintainDerived(t *testing.T, s *Store) *Store {
	t.Helper()
	s.SetIndexer(wordRules{})
	s.SetChangeLogs(wordRules{})
	if err := s.SyncDerived(); err != nil {
		t.Fatal(err)
	}
	return s
}

func replaceValue(t *testing.T, s *Store, name, value string) vclock.Object {
	t.Helper()
	return mustPut(t, s, key(name), vclock.Write{TakeLocal: true, Value: []byte(value)})
}

func indexedWords(s *Store) (map[string]bool, error) {
	found := map[string]bool{}
	return found, s.ScanIndex(wordIndex, "", "", func(key []byte, _ IndexReader) bool { found[string(key)] = true; return true })
}

func loggedChanges(t *testing.T, s *Store) (log ChangeLog, changes []LoggedChange) {
	t.Helper()
	log, _, _ = s.ChangeLog(testScope)
	if err := s.ReadChanges(testScope, log, 0, func(c LoggedChange) bool { changes = append(changes, c); return true }); err != nil {
		t.Fatal(err)
	}
	return log, changes
}

// wantEntries checks that the index has all entries of the named records.
func wantEntries(t *testing.T, s *Store, names ...string) {
	t.Helper()
	found, err := indexedWords(s)
	for _, name := range names {
		for e := range (wordRules{}).Entries(name, mustGet(t, s, key(name))) {
			if !found[e.Key] {
				t.Fatalf("the entry %.40q is missing (%v)", e.Key, err)
			}
		}
	}
}

// Writes, drops and restarts come between the steps of a build, and also between a step's read and its write.
func TestDerivedIndexAgainstAMap(t *testing.T) {
	cfg, random := smallConfig(t.TempDir()), rand.New(rand.NewPCG(1, 2))
	cfg.Durability = OS
	s, model := mustOpen(t, cfg), map[string]vclock.Object{}
	write := func(n int) {
		for range n {
			if name := fmt.Sprint("k", random.IntN(10)); random.IntN(5) == 0 {
				mustDrop(t, s, key(name), objectDigest(model[name]), true)
				delete(model, name)
			} else {
				model[name] = replaceValue(t, s, name, fmt.Sprint(random.IntN(3), random.IntN(3)))
			}
		}
	}
	write(30)
	maintainDerived(t, s)
	for i := range 10 {
		from, _ := s.IndexState(wordIndex)
		if _, err := indexedWords(s); !errors.Is(err, ErrIndexNotReady) || int(from.Partition) != i {
			t.Fatalf("step %d: state %+v, error %v", i, from, err)
		}
		var keys []string
		name := fmt.Sprint("k", i)
		for e := range (wordRules{}).Entries(name, model[name]) {
			keys = append(keys, e.Key)
		}
		write(2)
		if err := s.AddIndexEntries(wordIndex, from, keys, IndexState{Ready: i == 9, Partition: uint16(i + 1)}); err != nil {
			t.Fatal(err)
		}
		if i%5 == 4 {
			mustClose(t, s)
			s = maintainDerived(t, mustOpen(t, cfg))
		}
	}
	for range 50 {
		wantEntries(t, s, slices.Collect(maps.Keys(model))...)
		write(1)
	}
}

// The entries of each write need several transactions, and the power fails before each of them.
func TestDerivedDataSurvivesPowerCuts(t *testing.T) {
	cfg, h := smallConfig(t.TempDir()), defaultHooks()
	var cuts []string
	var copyErr error
	commit, isCutting := h.Commit, false
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if isCutting {
			cuts = append(cuts, filepath.Join(t.TempDir(), "cut"))
			copyErr = errors.Join(copyErr, storagetest.CrashCopy(cfg.Dir, cuts[len(cuts)-1], at))
		}
		return commit(txn, at)
	}
	s := maintainDerived(t, mustOpenHooked(t, cfg, h))
	words := func(prefix string) (text string) {
		for i := range 500 {
			text += fmt.Sprint(prefix, i, " ")
		}
		return text
	}
	name := strings.Repeat("k", 400)
	replaceValue(t, s, name, words("a"))
	isCutting = true
	replaceValue(t, s, name, words("b"))
	if found, err := indexedWords(s); len(found) != 500 || err != nil {
		t.Errorf("the index has %d entries, error %v", len(found), err)
	}
	mustClose(t, s)
	if errors.Is(copyErr, errors.ErrUnsupported) {
		t.Skip(copyErr)
	}
	if copyErr != nil || len(cuts) < 3 {
		t.Fatalf("%d copies, error %v", len(cuts), copyErr)
	}
	for _, dir := range cuts {
		s := maintainDerived(t, mustOpen(t, smallConfig(dir)))
		wantEntries(t, s, name)
		version := LoggedVersion(mustGet(t, s, key(name)))
		if _, changes := loggedChanges(t, s); !slices.ContainsFunc(changes, func(c LoggedChange) bool { return c.Version == version }) {
			t.Error("the record's version is not in the log")
		}
		mustClose(t, s)
	}
}

func TestDerivedDataIsDiscardedUnlessComplete(t *testing.T) {
	reopen := func(t *testing.T, s *Store, cfg Config) *Store { mustClose(t, s); return mustOpen(t, cfg) }
	for name, event := range map[string]func(*testing.T, *Store, Config) *Store{
		"restart": reopen,
		"older version": func(t *testing.T, s *Store, cfg Config) *Store {
			s.commitBetweenBatches(func(w *engine.Batch) error { return w.PutMetadata("run", 77) })
			return reopen(t, s, cfg)
		},
		"both run ids lost": func(t *testing.T, s *Store, cfg Config) *Store {
			flipBit(t, s, codec.MetadataKey("run"))
			flipBit(t, s, codec.MetadataKey(derived.RunKey))
			return reopen(t, s, cfg)
		},
		"write without rules": func(t *testing.T, s *Store, cfg Config) *Store {
			s = reopen(t, s, cfg)
			replaceValue(t, s, "k", "b")
			return reopen(t, s, cfg)
		},
		"reset before a restart": func(t *testing.T, s *Store, cfg Config) *Store { s.ResetDerived(); return reopen(t, s, cfg) },
		"corrupt entry": func(t *testing.T, s *Store, _ Config) *Store {
			flipBit(t, s, append(binary.BigEndian.AppendUint64(codec.IndexKeyspace.LocalPrefix(), uint64(wordIndex)), "a=k"...))
			if _, err := indexedWords(s); !errors.Is(err, ErrIndexNotReady) {
				t.Errorf("the scan returned %v", err)
			}
			return s
		},
		// The records of the block come back, although they were missing when the index was built.
		"block readable again": func(t *testing.T, s *Store, _ Config) *Store {
			s.corruptBlocks.add(engine.BlockID{Table: 1, Block: 1}, ErrCorrupt)
			s.reportCorruptBlock(engine.BlockID{Table: 1, Block: 1}, nil, nil, nil)
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := smallConfig(t.TempDir())
			s := maintainDerived(t, mustOpen(t, cfg))
			replaceValue(t, s, "k", "a")
			before, _ := loggedChanges(t, s)
			s = maintainDerived(t, event(t, s, cfg))
			state, _ := s.IndexState(wordIndex)
			after, _ := loggedChanges(t, s)
			if isKept := name == "restart"; state.Ready != isKept || (after.ID == before.ID) != isKept || (after.Horizon == 0) != isKept {
				t.Errorf("the index is %+v, and the log %+v became %+v", state, before, after)
			}
			if _, err := os.Stat(filepath.Join(cfg.Dir, derived.ResetMarkerFile)); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the marker file remains: %v", err)
			}
		})
	}
}

// A new node may restart before it learns of a change feed. Its log is complete unless the store may have had a record.
func TestNewLogIsCompleteOnlyIfStoreNeverHadRecords(t *testing.T) {
	for name, c := range map[string]struct {
		beforeCrash  func(*testing.T, *Store)
		wantComplete bool
	}{
		"no writes":   {func(*testing.T, *Store) {}, true},
		"only a hint": {func(t *testing.T, s *Store) { mustPut(t, s, hint("owner", "k"), vclock.Write{Value: []byte("a")}) }, true},
		"record":      {func(t *testing.T, s *Store) { replaceValue(t, s, "k", "a") }, false},
		"dropped record": {func(t *testing.T, s *Store) {
			mustDrop(t, s, key("k"), replaceValue(t, s, "k", "a").Digest(), true)
		}, false},
		"pending reset": {func(_ *testing.T, s *Store) { s.ResetDerived() }, false},
		"applied reset": {func(t *testing.T, s *Store) {
			s.ResetDerived()
			if err := s.SyncDerived(); err != nil {
				t.Fatal(err)
			}
		}, false},
		"older version": {func(_ *testing.T, s *Store) {
			s.commitBetweenBatches(func(w *engine.Batch) error {
				return errors.Join(w.PutMetadata("run", 77), w.PutMetadata(derived.RunKey, 77))
			})
		}, false},
		"corrupt entry": {func(t *testing.T, s *Store) { flipBit(t, s, codec.MetadataKey(derived.PristineRunKey)) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			original, crashed := smallConfig(t.TempDir()), smallConfig(t.TempDir())
			c.beforeCrash(t, mustOpen(t, original))
			if err := storagetest.CrashCopy(original.Dir, crashed.Dir, 1); errors.Is(err, errors.ErrUnsupported) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
			mustClose(t, mustOpen(t, crashed))
			s := maintainDerived(t, mustOpen(t, crashed))
			index, _ := s.IndexState(wordIndex)
			if log, _ := loggedChanges(t, s); (log.Horizon == 0) != c.wantComplete || index.Ready != c.wantComplete {
				t.Errorf("the log is %+v and the index is %+v, want complete = %t", log, index, c.wantComplete)
			}
		})
	}
}

func TestDerivedBuildStepFromBeforeAResetIsIgnored(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	replaceValue(t, s, "k", "a")
	from, _ := maintainDerived(t, s).IndexState(wordIndex)
	s.ResetDerived()
	err := s.AddIndexEntries(wordIndex, from, nil, IndexState{Ready: true})
	if state, _ := s.IndexState(wordIndex); err != nil || state.Ready {
		t.Errorf("state %+v, error %v", state, err)
	}
}

func TestDropOfAHintIsLoggedOnlyOnRequest(t *testing.T) {
	s := maintainDerived(t, mustOpen(t, smallConfig(t.TempDir())))
	for _, logsHint := range []bool{false, true} {
		k := hint("owner", fmt.Sprint(logsHint))
		stored := mustPut(t, s, k, blindWrite("v"))

		done := make(chan error, 1)
		s.Drop(Drop{Key: k, Digest: stored.Digest(), LogsHint: logsHint, Done: func(_ bool, err error) { done <- err }})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}

	if _, changes := loggedChanges(t, s); len(changes) != 1 || changes[0].Name != "true" || changes[0].Version != 0 {
		t.Errorf("the log has %+v, want only the second hint, with the version 0", changes)
	}
}

func TestDerivedChangeLog(t *testing.T) {
	s := maintainDerived(t, mustOpen(t, smallConfig(t.TempDir())))
	_, changed, _ := s.ChangeLog(testScope)
	a := replaceValue(t, s, "a", "1")
	<-changed
	mustMerge(t, s, key("a"), a) // This changes nothing.
	mustMerge(t, s, hint("owner", "h"), a)
	mustMerge(t, s, key("b"), a)
	mustDrop(t, s, key("a"), a.Digest(), true)
	log, changes := loggedChanges(t, s)
	if len(changes) != 3 || changes[0].Version != a.Digest() || changes[1].Name != "b" || changes[2] != (LoggedChange{Sequence: log.End, Name: "a", Version: 0}) {
		t.Fatalf("the log has %+v", changes)
	}
	if _, err := s.TrimChangeLog(testScope, time.UnixMicro(int64(changes[1].Sequence)), math.MaxInt64); err != nil {
		t.Fatal(err)
	}
	if trimmed, rest := loggedChanges(t, s); !slices.Equal(rest, changes[1:]) || trimmed.Horizon != changes[0].Sequence || trimmed.Bytes >= log.Bytes {
		t.Errorf("the trimmed log %+v has %+v", trimmed, rest)
	}
	read := func(from uint64) error {
		return s.ReadChanges(testScope, log, from, func(LoggedChange) bool { return true })
	}
	if err := read(0); !errors.Is(err, ErrNoChangeLog) {
		t.Errorf("a read across the gap returned %v", err)
	}
	s.ResetDerived()
	replaceValue(t, s, "c", "1")
	if err := read(log.End); !errors.Is(err, ErrNoChangeLog) {
		t.Errorf("a read of the replaced log returned %v", err)
	}
	deleted := 0
	err := s.DeleteUnusedChangeLogs(func(n int) error { deleted += n; return nil })
	if _, kept := loggedChanges(t, s); err != nil || deleted != 2 || len(kept) != 1 {
		t.Errorf("%d entries were deleted and %d kept, error %v", deleted, len(kept), err)
	}
}
