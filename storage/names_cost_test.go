package storage

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"cartwheel/vclock"
)

const listedPartitions = 16

// listPrefix returns the names with a prefix from the first listedPartitions partitions.
func listPrefix(t *testing.T, s *Store, hint, prefix, from string) (names []string) {
	t.Helper()
	err := s.Range(hint, func(n *Cursor) error {
		n.SetPrefix(prefix)
		for p := range uint16(listedPartitions) {
			for ok := n.Seek(p, from); ok; ok = n.Next() {
				names = append(names, string(n.Name()))
			}
		}
		return n.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestNamesHideOtherPrefixes(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	for _, hint := range []string{"", "owner"} {
		for _, name := range []string{"a", "b", "b1", "b\xff", "c"} {
			mustPut(t, s, Key{Partition: 3, Name: name, Hint: hint}, blindWrite("v"))
		}

		for from, want := range map[string][]string{"a": {"b", "b1", "b\xff"}, "b2": {"b\xff"}, "c": nil} {
			if got := listPrefix(t, s, hint, "b", from); !slices.Equal(got, want) {
				t.Errorf("owner %q, from %q: got %q, want %q", hint, from, got, want)
			}
		}
	}
}

func TestNamesReuseTheirIterator(t *testing.T) {
	skipUnlessPatched(t, "narrow-iterator")
	s := mustOpen(t, smallConfig(t.TempDir()))

	err := s.Range("", func(n *Cursor) error {
		n.Seek(0, "")
		first := n.it
		n.Seek(1, "")
		if n.it != first {
			t.Error("the second partition has its own iterator")
		}
		return n.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
}

// In a plain build, each partition gets a new iterator, which must still read the original snapshot.
func TestNamesKeepTheirSnapshot(t *testing.T) {
	s := layoutStore{Store: mustOpen(t, smallConfig(t.TempDir())), t: t}
	s.write("old")

	err := s.Range("", func(n *Cursor) error {
		n.Seek(0, "")
		s.remove("old")
		s.write("new")
		if !n.Seek(key("").Partition, "") || string(n.Name()) != "old" {
			t.Error("the first name is not that of the snapshot")
		}
		return n.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Badger allocates for each block that it reads, so the allocations show how far a list walks.
func TestNamesSkipForeignDeleteMarkers(t *testing.T) {
	for _, hint := range []string{"", "owner"} {
		synctest.Test(t, func(t *testing.T) {
			cfg := Config{Dir: t.TempDir(), Durability: OS}
			s := mustOpen(t, cfg)
			mustPut(t, s, Key{Name: "a/1", Hint: hint}, blindWrite("v"))

			job := vclock.Record{}.Put(blindWrite(repeated(4000, "v")), vclock.NewActors(1)).Object
			jobKey := func(i int) Key {
				return Key{Partition: uint16(i % listedPartitions), Name: fmt.Sprint("b/", i), Hint: hint}
			}
			measure := func() float64 {
				mustClose(t, s) // This moves the entries into a table.
				s = mustOpen(t, cfg)
				synctest.Wait()
				return testing.AllocsPerRun(20, func() {
					if got := listPrefix(t, s, hint, "a/", ""); len(got) != 1 {
						t.Errorf("got %q, want one name", got)
					}
				})
			}

			jobs := recordSet{t: t, records: 1500}
			jobs.forEach(func(i int, done func(error)) { s.Merge(Merge{Key: jobKey(i), Object: job, Done: done}) })
			before := measure()

			jobs.forEach(func(i int, done func(error)) {
				s.Drop(Drop{Key: jobKey(i), Digest: job.Digest(), Done: func(_ bool, err error) { done(err) }})
			})
			after := measure()

			if left := listPrefix(t, s, hint, "b/", ""); len(left) > 0 {
				t.Fatalf("%d records were not dropped", len(left))
			}
			// The markers add a second table, but each of the dropped records fills a block.
			if after-before > float64(jobs.records)/2 {
				t.Errorf("owner %q: a list makes %.0f allocations before the drops, and %.0f afterwards", hint, before, after)
			}
		})
	}
}
