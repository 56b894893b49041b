package index

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/storage"
	"cartwheel/vclock"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openStore(t testing.TB) *storage.Store {
	store, err := storage.Open(storage.Config{Dir: t.TempDir(), Durability: storage.OS})
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	return store
}

func replaceValue(t testing.TB, store *storage.Store, name string, value []byte) (stored vclock.Object) {
	t.Helper()
	done := make(chan error, 1)
	store.Put(storage.Put{Key: storage.Key{Name: name}, Write: vclock.Write{TakeLocal: true, Value: value}, Done: func(o vclock.Object, err error) {
		stored = o
		done <- err
	}})
	must(t, <-done)
	return stored
}

func storedEntries(t *testing.T, store *storage.Store, id ID) (keys []string) {
	t.Helper()
	must(t, store.ScanIndex(id, "", "", func(key []byte, _ storage.IndexReader) bool {
		keys = append(keys, string(key))
		return true
	}))
	return keys
}

// No limit applies to the terms of a value that was stored before its index was declared.
func TestBuildWritesTheEntriesOfALargeRecordInPieces(t *testing.T) {
	store := openStore(t)
	c, name := wordCatalog(t)
	const keyBytes = 4000
	var want []string
	for i, count := range []int{3, 1000, 0, 200, 200} {
		words := make([]string, count)
		for j := range words {
			words[j] = fmt.Sprint(j)
		}
		name := fmt.Sprint(name, i, strings.Repeat("k", keyBytes))
		o := replaceValue(t, store, name, objectOfWords(t, words).Siblings[0].Value)
		for _, e := range listEntries(c, name, o) {
			want = append(want, e.Key)
		}
	}
	store.SetIndexer(c)
	must(t, store.SyncDerived())

	d, largestPiece := c.lookup("t", "b", "word_bin"), 0
	s := &Service{cfg: Config{Store: store}}
	s.cfg.Throttle = func(_ context.Context, cost int) error {
		if state, _ := store.IndexState(d.id); state.Ready {
			t.Error("the index is ready before its last entries are written")
		}
		largestPiece = max(largestPiece, cost)
		return nil
	}
	for from, _ := store.IndexState(d.id); !from.Ready; from, _ = store.IndexState(d.id) {
		step := buildStep{catalog: c, index: d, partitions: 1, next: from}
		must(t, store.Range("", step.read))
		largestPiece = max(largestPiece, len(step.entries.keys))
		must(t, s.writeStep(t.Context(), &step, from))
	}

	got := storedEntries(t, store, d.id)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the index has %d entries, want %d", len(got), len(want))
	}
	if largestPiece > stepEntryBytes/keyBytes+2 {
		t.Errorf("the build has held %d entries at once", largestPiece)
	}
}
