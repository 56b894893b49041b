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

// No limit applies to the terms of a value that was stored before its index was declared.
func TestBuildWritesTheEntriesOfALargeRecordInPieces(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := storage.Open(storage.Config{Dir: t.TempDir(), Durability: storage.OS})
	must(err)
	defer func() { must(store.Close()) }()

	c, name := wordCatalog(t)
	const keyBytes = 4000
	var want []string
	for i, count := range []int{3, 1000, 0, 200, 200} {
		words := make([]string, count)
		for j := range words {
			words[j] = fmt.Sprint(j)
		}
		key := storage.Key{Name: fmt.Sprint(name, i, strings.Repeat("k", keyBytes))}
		write := vclock.Write{Value: objectOfWords(t, words).Siblings[0].Value}

		done := make(chan error)
		store.Put(storage.Put{Key: key, Write: write, Done: func(_ vclock.Object, err error) { done <- err }})
		must(<-done)
		for _, e := range listEntries(c, key.Name, objectOfWords(t, words)) {
			want = append(want, e.Key)
		}
	}
	store.SetIndexer(c)
	must(store.SyncDerived())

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
		must(store.Names(false, step.read))
		largestPiece = max(largestPiece, len(step.entries.keys))
		must(s.writeStep(t.Context(), &step, from))
	}

	var got []string
	must(store.ScanIndex(d.id, "", "", func(key []byte, _ storage.IndexReader) bool {
		got = append(got, string(key))
		return true
	}))
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the index has %d entries, want %d", len(got), len(want))
	}
	if largestPiece > stepEntryBytes/keyBytes+2 {
		t.Errorf("the build has held %d entries at once", largestPiece)
	}
}
