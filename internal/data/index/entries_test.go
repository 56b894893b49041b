package index

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func listEntries(c *catalog, name string, o vclock.Object) []storage.IndexEntry {
	if entries := c.Entries(name, o); entries != nil {
		return slices.Collect(entries)
	}
	return nil
}

func wordCatalog(t testing.TB) (c *catalog, name string) {
	c = emptyCatalog.clone()
	if err := c.declare(props.Scope{Type: "t", Bucket: "b"}, `{"word_bin":""}`); err != nil {
		t.Fatal(err)
	}
	return c, ring.Key{Type: "t", Bucket: "b", Key: "k"}.Name()
}

func TestRepeatedTermsGiveOneEntry(t *testing.T) {
	c, name := wordCatalog(t)
	o := objectOfWords(t, []string{"a", "b", "a"}, []string{"b", "c"})
	o.Siblings[0].Meta = []vclock.Pair{{Name: headerPrefix + "other_bin", Value: "a"}, {Name: headerPrefix + "word_bin", Value: "a"}}
	o.Siblings[1].Meta = []vclock.Pair{{Name: headerPrefix + "word_bin", Value: "d"}}

	// The declared index has a, b, c and d, and the index of headers has one entry for each header.
	if got := listEntries(c, name, o); len(got) != 7 {
		t.Errorf("got the entries %v", got)
	}
}

func TestEntriesOfManyTermsAreCompleteAndCanBeStopped(t *testing.T) {
	c, name := wordCatalog(t)
	words := make([]string, 3*maxSeenTerms)
	for i := range words {
		words[i] = fmt.Sprint(i)
	}
	o := objectOfWords(t, words[:5000], words[5000:])

	if got := listEntries(c, name, o); len(got) != len(words) {
		t.Errorf("got %d entries, want %d", len(got), len(words))
	}
	for range c.Entries(name, o) {
		break // A stream that continues makes the loop panic.
	}
}

// withoutEntries maintains the indexes of a catalog as 0.14.0 did for very deeply nested values.
type withoutEntries struct{ storage.Indexer }

func (withoutEntries) Entries(string, vclock.Object) storage.IndexEntries { return nil }

func TestWriteAddsTheEntriesThatAnOldDeepValueLacks(t *testing.T) {
	store := openStore(t)
	c, name := wordCatalog(t)
	deep := strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000)

	store.SetIndexer(withoutEntries{c})
	replaceValue(t, store, name, []byte("\ufeff"+`["kept","removed",`+deep+`]`))
	store.SetIndexer(c)

	for _, value := range []string{`["kept"]`, `["kept","removed",` + deep + `]`, `["kept","added"]`} {
		o := replaceValue(t, store, name, []byte(value))

		var want []string
		for e := range c.Entries(name, o) {
			want = append(want, e.Key)
		}
		slices.Sort(want)
		if got := storedEntries(t, store, c.lookup("t", "b", "word_bin").id); !slices.Equal(got, want) {
			t.Errorf("after the write of %.20s, the index has %q, want %q", value, got, want)
		}
	}
}

func BenchmarkOverwriteOf1000Terms(b *testing.B) {
	store := openStore(b)
	c, name := wordCatalog(b)
	store.SetIndexer(c)

	words := make([]string, 1500)
	for i := range words {
		words[i] = fmt.Sprint(i)
	}
	o := objectOfWords(b, words[:1000], words[500:])

	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		replaceValue(b, store, name, o.Siblings[i%2].Value)
	}
}
