package index

import (
	"fmt"
	"slices"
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

func wordCatalog(t *testing.T) (c *catalog, name string) {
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

	// The declared index has a, b and c, and the index of headers has a under each field.
	if got := listEntries(c, name, o); len(got) != 5 {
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
