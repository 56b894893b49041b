package index

import (
	"fmt"
	"slices"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestOnlyBucketsWithAFeedIndexTheirExpiryTimes(t *testing.T) {
	ct := newCatalogTest(t)
	name := ring.Key{Type: "t", Bucket: "b", Key: "k"}.Name()
	o := vclock.Object{Siblings: []vclock.Sibling{
		{Expiry: 1001}, {Expiry: 2000}, {Expiry: 2001}, {}, {Expiry: crdt.Never}, {Expiry: 9000, Deleted: true},
	}}
	ofBucket, ofType := ExpiryID(props.Scope{Type: "t", Bucket: "b"}), ExpiryID(props.Scope{Type: "t"})

	for i, step := range []struct {
		bucket, retention string
		index             ID // 0 if the record has no entries
		drops             int
	}{
		{"other", `"1h"`, 0, 0}, {"b", `"1h"`, ofBucket, 0}, {"b", `"2h"`, ofBucket, 0},
		{"", `"1h"`, ofType, 2}, {"", `"default"`, ofBucket, 3}, {"b", `"default"`, 0, 4},
	} {
		ct.change(step.bucket, `"changes":`+step.retention)
		ct.update()

		var got, want []string
		for _, e := range listEntries(ct.catalog, name, o) {
			second, entryName := ParseExpiryEntry(e.Key)
			got = append(got, fmt.Sprint(e.Index, second, entryName))
		}
		if step.index != 0 {
			want = []string{fmt.Sprint(step.index, 2, name), fmt.Sprint(step.index, 3, name)}
		}
		if !slices.Equal(got, want) || ct.catalog.drops != step.drops {
			t.Errorf("step %d: got the entries %q and %d drops, want %q and %d", i, got, ct.catalog.drops, want, step.drops)
		}
		if slices.Contains(ct.catalog.Indexes(), ofBucket) != (step.index == ofBucket) || ct.catalog.ReadsValues(name) {
			t.Errorf("step %d: the store has the indexes %v, or must read the values that it replaces", i, ct.catalog.Indexes())
		}
	}

	if n := testing.AllocsPerRun(10, func() { ct.catalog.Entries(name, o) }); n > 0 {
		t.Errorf("a write to a bucket without a feed allocates %v times", n)
	}
}
